/** The table of the hottest rows in view. It has the same data as the picture, also for screen readers. */

import { computed, signal } from "@preact/signals";
import type { By, Matrix } from "../data/matrix";
import { idAt, isUncounted, windowMs } from "../data/matrix";
import type { RowStats, SortKey } from "../data/stats";
import { largestTotal, sortRows } from "../data/stats";
import { inspect } from "../state/cause";
import { leaders } from "../state/leaders";
import { isUtc } from "../state/prefs";
import * as store from "../state/store";
import { BOOKKEEPING, unknownText } from "../text/cell";
import { leaderText } from "../text/groups";
import { endText, nameText, rangeText, shorten, startText } from "../text/keys";
import { shortName } from "../text/names";
import { full, plural, rate, unitOf } from "../text/numbers";
import { missingNodes } from "../text/signs";
import { timeAmong, windowText } from "../text/times";
import { Bar, Card, useKeptFocus } from "./parts";

/** Characters shown of a key. With more, the table would not fit next to the panel. */
const KEY_LENGTH = 24;
/** How many rows are listed. */
const limit = signal(20);
const sortBy = signal<SortKey>("total");
const ascending = signal(false);

const sorted = computed(() => {
  const matrix = store.matrix.value;
  const stats = store.stats.value;
  if (!matrix || !stats) return [];
  const busy = stats.all.filter(({ latest, total }) => total > 0 || latest > 0);
  return sortRows(busy, sortBy.value, ascending.value);
});

const largestInView = computed(() => (store.stats.value ? largestTotal(store.stats.value) : 0));

export function HotTable() {
  const box = useKeptFocus<HTMLElement>();
  const matrix = store.matrix.value;
  const stats = store.stats.value;
  if (!matrix || !stats || stats.rows.length === 0) return null;
  const rows = sorted.value.slice(0, limit.value);
  const names = rows.map(({ row }) => startText(matrix.rows[row]));
  const { from, to } = stats.window;
  const utc = isUtc();
  const time = windowText(matrix, from, to - 1, utc);
  const { nodes } = missingNodes(matrix, stats.latestColumn);
  const latest = matrix.before
    ? "Before"
    : `Window ending ${timeAmong(matrix.columns, matrix.columns[stats.latestColumn], utc)}${nodes}`;
  return (
    <Card
      title={matrix.by === "key" ? "Hottest keys" : "Hottest rows"}
      box={box}
      aside={
        <span class="muted">
          {plural(stats.rows.length, "row")} in view · {time}
        </span>
      }
    >
      <div class="table-box">
        <table class="table table-stacked table-sorted">
          <caption class="sr-only">
            Rows in view by traffic, {unitOf(matrix)}, {time}
          </caption>
          <Headings counts={unitOf(matrix)} latest={latest} by={matrix.by} />
          <tbody>
            {rows.map((row) => (
              <Line key={matrix.rows[row.row].id} row={row} latest={latest} names={names} />
            ))}
          </tbody>
        </table>
        {sorted.value.length === 0 && <p class="muted">The rows in view have no {unitOf(matrix)}.</p>}
      </div>
      {sorted.value.length > rows.length && (
        <button
          type="button"
          class="button"
          onClick={() => {
            limit.value += 80;
          }}
        >
          Show more ({full(sorted.value.length - rows.length)} left)
        </button>
      )}
    </Card>
  );
}

function Headings({ counts, latest, by }: { counts: string; latest: string; by: By }) {
  return (
    <thead>
      <tr>
        <Heading by="key" text={{ range: "Key range", key: "Key", pattern: "Pattern" }[by]} />
        <Heading
          by="total"
          text={`Total ${counts}${{ range: "", key: ", at least", pattern: counts.startsWith("estimated") ? "" : ", estimated" }[by]}`}
          kind="number"
        />
        <Heading by="peak" text="Peak window" kind="number" />
        <Heading by="latest" text={latest} kind="number" />
        {by === "range" && <th scope="col">Raft</th>}
      </tr>
    </thead>
  );
}

function Heading({ by, text, kind = "" }: { by: SortKey; text: string; kind?: "number" | "" }) {
  const active = sortBy.value === by;
  const direction = ascending.value ? "ascending" : "descending";
  const sort = () => {
    ascending.value = active ? !ascending.value : by === "key";
    sortBy.value = by;
  };
  return (
    <th scope="col" class={kind} aria-sort={active ? direction : "none"}>
      <button type="button" class="sort" onClick={sort}>
        {text}
        <span class="sort-mark" aria-hidden="true">
          {active ? (ascending.value ? "▲" : "▼") : ""}
        </span>
      </button>
    </th>
  );
}

function Line({ row, latest, names }: { row: RowStats; latest: string; names: string[] }) {
  const matrix = store.matrix.value;
  if (!matrix) return null;
  const described = matrix.rows[row.row];
  const { id } = described;
  const end = endText(described);
  const utc = isUtc();
  const chosen = store.pinned.value?.bucket === id;
  return (
    <tr class={chosen ? "chosen" : ""}>
      <th scope="row">
        <button
          type="button"
          class="row-button"
          title={matrix.by !== "range" ? startText(described) : `${rangeText(described)}\n${nameText(id)}`}
          onClick={() => inspect({ bucket: id, time: matrix.columns[row.peakColumn] })}
        >
          <span class="key">
            {shortName(startText(described), names, matrix.by === "range" ? KEY_LENGTH : 2 * KEY_LENGTH)}
          </span>
          {end && <span class="key muted under">… {shorten(end, KEY_LENGTH)}</span>}
        </button>
        {described.bookkeeping && (
          <span class="tag" title={BOOKKEEPING}>
            bookkeeping
          </span>
        )}
      </th>
      <td class="number" data-label="Total">
        {full(row.total)} <Bar share={row.total / (largestInView.value || 1)} />
      </td>
      <td class="number" data-label="Peak">
        {full(row.peak)}{" "}
        <span class="muted under">at {timeAmong(matrix.columns, matrix.columns[row.peakColumn], utc)}</span>
      </td>
      <td class="number" data-label={latest}>
        <Latest matrix={matrix} row={row} />
      </td>
      {matrix.by === "range" && <RaftCell matrix={matrix} row={row} />}
    </tr>
  );
}

function Latest({ matrix, row }: { matrix: Matrix; row: RowStats }) {
  const column = store.stats.value?.latestColumn ?? 0;
  if (matrix.before) return full(row.latest);
  if (isUncounted(matrix, row.row, column)) return <span class="muted">not counted</span>;
  if (matrix.by !== "range" && !row.latest) return <span class="muted">{unknownText(matrix)}</span>;
  return (
    <>
      {full(row.latest)} <span class="muted under">{rate(matrix.series, row.latest, windowMs(matrix))}</span>
    </>
  );
}

/** The Raft group and term of the row at its peak. */
function RaftCell({ matrix, row }: { matrix: Matrix; row: RowStats }) {
  const cell = row.row * matrix.columns.length + row.peakColumn;
  const [group, term] = [idAt(matrix.groups, cell), idAt(matrix.terms, cell)];
  return (
    <td class="raft" data-label="Raft">
      {group && `group ${group}`}
      {term && `, term ${term}`} <span class="muted under">{leaderText(leaders.value, group, term)}</span>
      {row.conflicts > 0 && <span class="pill pill-conflict">conflict</span>}
    </td>
  );
}
