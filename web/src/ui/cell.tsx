/** Everything that we know about a cell: in the tooltip, and in the panel if it is pinned. */

import type { Matrix } from "../data/matrix";
import { isGap } from "../data/matrix";
import { showKeysOf } from "../state/history";
import { leaders } from "../state/leaders";
import { isUtc } from "../state/prefs";
import * as store from "../state/store";
import type { CellFacts } from "../text/cell";
import { CONFLICT_TEXT, cellFacts } from "../text/cell";
import { endText, nameText, shorten, startText } from "../text/keys";
import { zoned } from "../text/times";
import { Cause } from "./cause";
import { History } from "./history";
import { Card, CopyButton, IconButton, Pairs, useKeptFocus } from "./parts";
import { linkTo } from "./share";

export function Facts({ facts }: { facts: CellFacts }) {
  return (
    <div class="facts">
      <p class="facts-value">
        <strong>{facts.value}</strong>
        <span>{facts.rate}</span>
      </p>
      <KeyRange start={facts.start} end={facts.end} />
      <Pairs
        pairs={[
          facts.before,
          ["Window", `${facts.window} ${facts.gap}`.trim()],
          [
            "Bucket",
            facts.bucket && (
              <>
                {shorten(facts.bucket, 40)}
                {facts.label && <span class="tag">{shorten(facts.label, 40)}</span>}
              </>
            ),
          ],
          ["Raft", facts.group && facts.group + (facts.term && `, term ${facts.term}`)],
          ["Nodes", facts.nodes && `${facts.nodes} ${facts.incomplete}`.trim()],
        ]}
      />
      {facts.notes.map((note) => (
        <p class="facts-note" key={note}>
          {note}
        </p>
      ))}
      {facts.conflict && (
        <p class="facts-conflict">
          <span class="pill pill-conflict">conflict</span> {CONFLICT_TEXT}
        </p>
      )}
    </div>
  );
}

/** A single key has no `end`. */
export function KeyRange({ start, end }: { start: string; end: string }) {
  return (
    <p class="keyrange">
      <span class="key" title={start}>
        {shorten(start, 64)}
      </span>
      {end && " "}
      {end && (
        <span class="key key-end" title={end}>
          <span class="muted">to </span>
          {shorten(end, 64)}
        </span>
      )}
    </p>
  );
}

export function PinnedCard() {
  const box = useKeptFocus<HTMLDivElement>();
  const matrix = store.matrix.value;
  if (!matrix?.rows.length) return null;
  return (
    <div ref={box} tabIndex={-1}>
      {pinnedOrHint(matrix)}
    </div>
  );
}

function pinnedOrHint(matrix: Matrix) {
  const cell = store.pinned.value;
  const place = store.pinnedCell.value;
  if (!cell) {
    return (
      <p class="hint">
        Click a cell to see its row over time. Press <kbd>?</kbd> for help.
      </p>
    );
  }
  const utc = isUtc();
  return (
    <Card
      title="Pinned cell"
      aside={
        <div class="group">
          <CopyButton text="Copy link" of={() => linkTo("")} />
          <IconButton
            icon="close"
            label="Unpin (Esc)"
            onClick={() => {
              store.pinned.value = null;
            }}
          />
        </div>
      }
    >
      {place && place.column >= 0 && <Facts facts={cellFacts(matrix, place.row, place.column, utc, leaders.value)} />}
      {place && place.column < 0 && (
        <>
          <KeyRange start={startText(matrix.rows[place.row])} end={endText(matrix.rows[place.row])} />
          <p class="muted">{absence(matrix, cell.time, utc)}</p>
        </>
      )}
      {!place && <p class="muted">The bucket {shorten(nameText(cell.bucket), 40)} has no traffic in this range.</p>}
      {place && place.column >= 0 && matrix.by === "range" && !matrix.before && !isGap(matrix, place.column) && (
        <Cause />
      )}
      {place && matrix.by === "pattern" && !cell.bucket.startsWith("key:") && (
        <button type="button" class="link" onClick={() => showKeysOf(matrix.rows[place.row])}>
          Show its keys
        </button>
      )}
      {place && <History matrix={matrix} row={place.row} column={place.column} />}
    </Card>
  );
}

const absence = ({ columns }: Matrix, time: number, utc: boolean) =>
  `This picture does not have the window that ended ${zoned(time, utc)}. Its oldest one ended ${zoned(columns[0], utc)}.`;
