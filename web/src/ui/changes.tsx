/** What has changed most since another time: the list beside the picture of a comparison. */

import { batch } from "@preact/signals";
import type { Change, Matrix } from "../data/matrix";
import { compareWith } from "../state/history";
import { isUtc } from "../state/prefs";
import * as store from "../state/store";
import { changes } from "../state/unusual";
import type { CellRef } from "../state/url";
import { withUnit } from "../text/findings";
import { findRows, nameText } from "../text/keys";
import { countOf, gapTexts } from "../text/nodes";
import { isBytes, rate, unitOf } from "../text/numbers";
import { Card, IconButton } from "./parts";

const MOST = 12;

export function Changes({ matrix }: { matrix: Matrix }) {
  const { rate: now, rate_before: before, coverage_before: then } = matrix.comparison ?? {};
  const speed = (value: number) => rate(matrix.series, value, 1000);
  const isKnown = typeof now === "number" && typeof before === "number";
  const gaps = [...gapTexts(matrix.coverage, isUtc()), ...gapTexts(then, isUtc()).map((text) => `Before, ${text}`)];
  return (
    <Card
      title="What has changed"
      aside={<IconButton icon="close" label="End the comparison" onClick={() => compareWith(0)} />}
    >
      <p>
        {isKnown
          ? `All ${unitOf(matrix)}: ${speed(now)}, before ${speed(before)}`
          : "Nothing is recorded at both times, so nobody knows."}
      </p>
      {isKnown && matrix.coverage && then && (
        <p class="muted">
          On {countOf(matrix.coverage)}, before on {countOf(then)}
        </p>
      )}
      {gaps.length > 0 && <p class="cause-older">{gaps.join(". ")}. That can look like a change.</p>}
      {isKnown && changes.value.length === 0 && <p class="muted">Nothing has much more or much less traffic.</p>}
      <ul class="changes">
        {changes.value.slice(0, MOST).map((change) => (
          <Line key={change.of + change.name} matrix={matrix} change={change} />
        ))}
      </ul>
    </Card>
  );
}

function Line({ matrix, change }: { matrix: Matrix; change: Change }) {
  const { at_most, kind, name, of, rate, rate_before } = change;
  const text = nameText(of === "node" ? `led by ${name}` : name);
  const counts =
    of !== "range" && of !== "node" ? "requests" : isBytes(matrix.series) ? "bytes" : `stored ${matrix.series}`;
  const speed = (value: number, other: number) =>
    value ? `${at_most && value < other ? "at most " : ""}${withUnit(value, `${change.unit ?? counts}/s`)}` : "nothing";
  const isLess = kind === "gone" || kind === "shrunk";
  return (
    <li>
      {of === "node" ? (
        <span>{text}</span>
      ) : (
        <button type="button" class="key" title={nameText(name)} onClick={() => show(matrix, change)}>
          {text}
        </button>
      )}
      <strong class={isLess ? "is-less" : "is-hot"}>{kind}</strong>
      <span class="muted">
        {speed(rate, rate_before)}, before {speed(rate_before, rate)}
      </span>
    </li>
  );
}

/** Pins the cell that has changed most. The page finds the rows that may have a key or a table. */
function show({ before, columns, rows, values }: Matrix, { bucket_id, name }: Change): void {
  const own = rows.findIndex(({ id }) => id === bucket_id);
  const among = own < 0 ? findRows(rows, name).rows : [own];
  let largest = 0;
  let cell: CellRef | null = null;
  for (const row of among)
    columns.forEach((time, column) => {
      const at = row * columns.length + column;
      const difference = Math.abs(values[at] - (before?.[at] ?? 0));
      if (difference > largest) [largest, cell] = [difference, { bucket: rows[row].id, time }];
    });
  batch(() => {
    store.showAll();
    store.pinned.value = cell;
  });
}
