/** The tools above the picture: series, search, rows, time range and node. */

import { batch, computed, signal } from "@preact/signals";
import { useState } from "preact/hooks";
import type { By, Series } from "../data/matrix";
import { stopFollowing } from "../state/findings";
import { askedRows, chooseRowsBy, compareWith, hasHistory, recordedFrom } from "../state/history";
import { isUtc } from "../state/prefs";
import { hidesKeys } from "../state/rows";
import * as store from "../state/store";
import type { Range } from "../state/url";
import { rangeBetween, rangeOf, rangeText, readRange, timesOf } from "../state/url";
import { COUNTED, plural, span } from "../text/numbers";
import { between } from "../text/times";
import { Dialog, Icon, Segmented, Select, TimeField } from "./parts";

const SERIES_CHOICES: { value: Series; text: string; title: string }[] = [
  { value: "writes", text: "Writes", title: COUNTED.writes },
  { value: "reads", text: "Reads", title: COUNTED.reads },
  { value: "write_bytes", text: "Bytes written", title: COUNTED.write_bytes },
  { value: "read_bytes", text: "Bytes read", title: COUNTED.read_bytes },
];

const chosenSeries = {
  get value() {
    return store.series.value;
  },
  set value(series) {
    stopFollowing();
    store.series.value = series;
  },
};

const ROWS_CHOICES: { value: By; text: string; title: string }[] = [
  { value: "range", text: "Ranges", title: "All traffic, by key range" },
  { value: "pattern", text: "Patterns", title: "All writes, by key pattern, table, bucket and queue" },
  { value: "key", text: "Keys", title: "The keys with the most writes" },
];
const rows = {
  get value() {
    return askedRows.value;
  },
  set value(by) {
    chooseRowsBy(by);
  },
};

const RANGES = [
  { value: "15m", text: "Last 15 min" },
  { value: "1h", text: "Last hour" },
  { value: "6h", text: "Last 6 hours" },
  { value: "24h", text: "Last 24 hours" },
];
const DAY_MS = 86_400_000;
/** Only with a history. */
const LONG_RANGES = [
  { value: "7d", text: "Last 7 days", days: 7 },
  { value: "30d", text: "Last 30 days", days: 30 },
];

/** The history offers a range if at most its first day is missing. */
const ranges = computed(() => {
  const from = recordedFrom.value ?? Number.POSITIVE_INFINITY;
  const long = LONG_RANGES.filter(({ days }) => from < Date.now() - (days - 1) * DAY_MS);
  return [...RANGES, ...long, { value: "all", text: "All data" }];
});

/** The dialog that is open. */
const editing = signal<"" | "range" | "compare">("");

export function Controls({ search }: { search: { current: HTMLInputElement | null } }) {
  return (
    <section class="controls" aria-label="What is shown">
      <Segmented name="series" legend="Series" choices={SERIES_CHOICES} chosen={chosenSeries} />
      <Search input={search} />
      {(hasHistory.value || askedRows.value !== "range") && (
        <Segmented name="rows" legend="Rows" choices={ROWS_CHOICES} chosen={rows} />
      )}
      <RangeSelect />
      <NodeSelect />
      <CompareSelect />
      <output class="search-note gone-node">
        {hidesKeys.value && askedRows.value === "range" && "Your access key may not see single keys, so you see ranges"}
        {store.goneNode.value && `${store.goneNode.value} is not in the list of nodes any more, so you see all nodes`}
      </output>
      <OpenPattern />
      {editing.value === "range" && <CustomRange />}
      {editing.value === "compare" && <OtherTime />}
    </section>
  );
}

/** The way back from the keys of a pattern. */
function OpenPattern() {
  if (!store.openPattern.value || store.matrix.value?.by !== "key") return null;
  const [shown, found] = [store.shown.value.length, store.foundCount.value];
  return (
    <p class="open-pattern">
      <button type="button" class="link" onClick={() => chooseRowsBy("pattern")}>
        ← All patterns
      </button>{" "}
      {shown < found && `The busiest ${shown} of `}
      {plural(found, "recorded key")} of <span class="key">{store.openPattern.value}</span>
    </p>
  );
}

function close(): void {
  editing.value = "";
}

function choose(range: Range): void {
  stopFollowing();
  close();
  store.chooseRange(range);
}

function RangeSelect() {
  const current = rangeText(store.range.value);
  const own = ranges.value.some(({ value }) => value === current)
    ? []
    : [{ value: current, text: ownRange(store.range.value) }];
  const choices = [
    ...ranges.value,
    ...own,
    ...(store.timeZoomed.value ? [{ value: "zoom", text: "The time in view" }] : []),
    { value: "custom", text: "Custom…" },
  ];
  return (
    <Select
      label="Range"
      hideLabel
      choices={choices}
      value={current}
      onChange={(value) => {
        if (value === "custom") editing.value = "range";
        else choose((value === "zoom" && store.rangeInView()) || readRange(value));
      }}
    />
  );
}

const EARLIER = [
  { ms: 3_600_000, text: "an hour before" },
  { ms: DAY_MS, text: "yesterday" },
  { ms: 7 * DAY_MS, text: "last week" },
];

/** Chooses an earlier time to compare the picture with. Only with a history. */
function CompareSelect() {
  if ((!hasHistory.value && !store.compare.value) || store.saved.value) return null;
  const known = EARLIER.filter(
    ({ ms }) => ms === store.compare.value || (recordedFrom.value ?? 0) < store.daemonTime.value - ms,
  );
  const own = store.compare.value && !known.some(({ ms }) => ms === store.compare.value);
  const times = own ? [...known, { ms: store.compare.value, text: `${span(store.compare.value)} before` }] : known;
  const choices = times.map(({ ms, text }) => ({
    value: String(ms),
    text: ms === store.compare.value ? `Compared with ${text}` : text,
  }));
  return (
    <div class="compare-select">
      <Select
        label="Compare with"
        hideLabel
        choices={[
          { value: "0", text: store.compare.value ? "No comparison" : "Compare with…" },
          ...choices,
          { value: "custom", text: "another time…" },
        ]}
        value={String(store.compare.value)}
        onChange={(value) => {
          if (value === "custom") editing.value = "compare";
          else compareTo(Number(value));
        }}
      />
    </div>
  );
}

function compareTo(ms: number): void {
  stopFollowing();
  close();
  compareWith(ms);
}

function OtherTime() {
  const [first] = shown();
  const [time, setTime] = useState(first - (store.compare.value || DAY_MS));
  return (
    <Dialog
      title="Compare with another time"
      submit="Compare"
      isValid={time < first}
      onSubmit={() => compareTo(first - time)}
      onClose={close}
    >
      <TimeField label="Begins at" time={time} onInput={setTime} />
    </Dialog>
  );
}

/** Chooses all nodes or one. Hidden if there is only one. */
function NodeSelect() {
  const listed = store.nodes.value.filter(({ role }) => role !== "duplicate");
  if (store.saved.value || store.compare.value || (listed.length < 2 && !store.node.value)) return null;
  const choices = listed.map((one) => ({
    // Another daemon may have other names for the nodes. Ids are the same everywhere.
    value: one.node_id && (store.answeredBy.value || store.node.value === one.node_id) ? one.node_id : one.node,
    text: one.node_id ? `Only ${one.node_id} (${one.node})` : `Only ${one.node}`,
  }));
  if (store.node.value && !choices.some(({ value }) => value === store.node.value)) {
    choices.push({ value: store.node.value, text: `Only ${store.node.value}` });
  }
  return (
    <div class="node-select">
      <Select
        label="Nodes"
        hideLabel
        choices={[{ value: "", text: "All nodes" }, ...choices]}
        value={store.node.value}
        onChange={(value) => {
          batch(() => {
            store.node.value = value;
            store.goneNode.value = "";
          });
        }}
      />
    </div>
  );
}

function ownRange(range: Range): string {
  if (range.kind !== "span") return rangeText(range);
  return between(...timesOf(range), isUtc());
}

function Search({ input }: { input: { current: HTMLInputElement | null } }) {
  const all = store.matrix.value?.rows.length ?? 0;
  const filtered = store.filter.value !== "";
  const around = filtered && store.foundByRange.value;
  return (
    <div class="search">
      <Icon name="search" />
      <input
        ref={input}
        type="search"
        aria-label="Search keys, names, buckets and labels"
        placeholder="Find a key, table, queue or bucket  ( / )"
        value={store.filter.value}
        spellcheck={false}
        onInput={(event) => {
          store.search(event.currentTarget.value);
        }}
        onKeyDown={(event) => {
          if (event.key !== "Escape") return;
          if (store.filter.value) store.search("");
          else event.currentTarget.blur();
          event.stopPropagation();
        }}
      />
      <output class="search-count">{filtered && `${store.shown.value.length} of ${plural(all, "row")}`}</output>
      <output class="search-note">{around && "No row has this name; you see the rows that may count it"}</output>
    </div>
  );
}

function CustomRange() {
  const [first, last] = shown();
  const [from, setFrom] = useState(Math.floor(first / 1000) * 1000);
  // The field has whole seconds. Round up, so that the last window stays in the range.
  const [to, setTo] = useState(Math.ceil(last / 1000) * 1000);
  const isValid = from < to;
  return (
    <Dialog
      title="Custom range"
      submit="Show"
      isValid={isValid}
      onSubmit={() => choose(rangeBetween(from, to))}
      onClose={close}
    >
      <TimeField label="From" time={from} onInput={setFrom} />
      <TimeField label="To" time={to} onInput={setTo} />
      {!isValid && (
        <p class="muted" role="alert">
          The end must be after the start.
        </p>
      )}
    </Dialog>
  );
}

/** The range to begin with: the chosen one, or that of the picture, or the last hour. */
function shown(): [from: number, to: number] {
  if (store.range.value.kind === "span") return timesOf(store.range.value);
  const width = store.matrix.value?.columns.length;
  return store.matrix.value && width
    ? timesOf(rangeOf(store.matrix.value, 0, width))
    : [Date.now() - 3_600_000, Date.now()];
}
