/** Draws one thin lane for each node, below the total. */

import type { NodeState } from "../data/lanes";
import { isWell } from "../data/lanes";
import { shortNames } from "../text/names";
import { lettersOf, write } from "./axes";
import type { Frame } from "./frame";
import { places } from "./frame";
import { LANE } from "./layout";
import type { Palette } from "./palette";
import { placeOfTime } from "./view";

const COLOURS = {
  follows: "bar",
  leads: "line-strong",
  slow: "hot",
  behind: "amber",
  down: "bad",
} as const satisfies Record<NodeState, keyof Palette>;

export function drawLanes(into: CanvasRenderingContext2D, frame: Frame): void {
  const { lanes, layout, matrix, palette, step } = frame;
  const { x: left, y, w } = layout.lanes;
  const { x } = places(frame);
  const place = (time: number) => Math.min(Math.max(x(placeOfTime(matrix.columns, step, time)), left), left + w);
  const names = shortNames(
    lanes.map(({ node }) => node),
    lettersOf(frame),
  );
  lanes.forEach(({ last, spans }, nth) => {
    const middle = y + (nth + 0.5) * LANE;
    for (const { from, state, to } of spans) {
      const [begin, end] = [place(from), place(to)];
      if (end <= begin) continue;
      const height = state === "follows" ? 2 : state === "leads" ? 6 : LANE - 2;
      into.fillStyle = palette[COLOURS[state]];
      into.fillRect(begin, middle - height / 2, Math.max(end - begin, 2), height);
      // The word, so that nobody needs a legend or has to tell the colours apart.
      into.font = `600 11px ${palette.font}`;
      if (isWell(state) || end - begin < into.measureText(state).width + 8) continue;
      into.fillStyle = palette.surface;
      into.textAlign = "left";
      into.textBaseline = "middle";
      into.fillText(state, begin + 4, middle + 0.5);
    }
    write(into, frame, middle, names[nth], last ?? "", last && !isWell(last) ? palette[COLOURS[last]] : palette.muted);
  });
}
