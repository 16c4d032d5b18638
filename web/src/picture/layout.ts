/** Where the parts of the chart are, in CSS pixels. */

export interface Rect {
  x: number;
  y: number;
  w: number;
  h: number;
}

export interface Layout {
  /** Size of the text. */
  text: number;
  plot: Rect;
  /** Above the plot: all traffic over time. */
  total: Rect;
  /** Between the total and the plot: the latency of a command. Its height is 0 if there is none. */
  latency: Rect;
  /** Below that: one lane for each node. */
  lanes: Rect;
  /** Left of the plot: what the rows are. */
  names: Rect;
  /** Right of the plot: how much they have. */
  shares: Rect;
  times: Rect;
}

/** Height of the marks below the time axis. */
const EVENTS = 18;

/** Height of the lane of a node. */
export const LANE = 14;
/** Height of a row that has room for its name. */
export const LINE = 14;

/** What needs room besides the cells. */
export interface Extras {
  hasEvents?: boolean;
  hasLatency?: boolean;
  lanes?: number;
  /** Keys and patterns have longer names than ranges, and a line above them for their prefix and their unit. */
  hasKeys?: boolean;
}

export function layout(width: number, height: number, extras: Extras = {}): Layout {
  const { hasEvents, hasKeys, hasLatency, lanes: count = 0 } = extras;
  const narrow = width < 560;
  const text = width < 1800 ? 12 : 14;
  const left = narrow ? (hasKeys ? 140 : 114) : text * (hasKeys ? 17 : 13);
  const right = narrow ? 62 : text * 6 + 8;
  const x = left;
  const w = Math.max(width - left - right, 1);
  const total = { x, y: 16, w, h: height < (count > 0 ? 520 : 400) ? 40 : 66 };
  const latency = { x, y: total.y + total.h + 8, w, h: hasLatency ? 26 : 0 };
  const lanes = { x, y: latency.y + latency.h + (count > 0 ? 4 : 0), w, h: count * LANE };
  const y = lanes.y + lanes.h + (hasKeys ? 24 : 8);
  const h = Math.max(height - y - 26 - (hasEvents ? EVENTS : 0), 1);
  return {
    text,
    plot: { x, y, w, h },
    total,
    latency,
    lanes,
    names: { x: 0, y, w: left - 14, h },
    shares: { x: x + w + 12, y, w: right - 12, h },
    times: { x, y: y + h, w, h: 26 },
  };
}
