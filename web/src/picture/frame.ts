/** What one frame of the chart shows, and where its columns and rows are. */

import type { Lane } from "../data/lanes";
import type { Matrix } from "../data/matrix";
import type { Recent, WindowStats } from "../data/stats";
import type { Group } from "../text/names";
import type { Bands } from "./bands";
import type { Layout } from "./layout";
import type { Block } from "./marks";
import type { Palette } from "./palette";
import type { Source } from "./tile";
import type { View } from "./view";

export interface Latency {
  /** For example "SET takes". */
  name: string;
  /** It is the incident. */
  isSlow: boolean;
  /** With the end of their window. */
  values: { time: number; value: number | null }[];
  /** A value with its unit. */
  text(value: number): string;
}

export interface Frame {
  matrix: Matrix;
  shown: Uint32Array;
  /** The milliseconds from one column to the next. */
  step: number;
  bands: Bands;
  /** The cells of each part of `bands`. */
  sources: Source[];
  pixels: Uint32Array;
  /** The colours of cells without traffic, of those that not all nodes have reported, and of a veil over the latter. */
  ground: { none: string; short: string; veil: string };
  conflicts: Block[];
  uncounted: Block[];
  stats: WindowStats | null;
  view: View;
  utc: boolean;
  palette: Palette;
  layout: Layout;
  /** Device pixels per CSS pixel. */
  ratio: number;
  groups: Group[];
  /** What nearly all names begin with. */
  prefix: string;
  lanes: Lane[];
  /** The rate of a count per window. */
  speed(count: number): string;
  /** Rows that need room and a name, because their traffic is unusual, or has changed. */
  unusual: (Group & { rate: string; isLess?: boolean })[];
  /** Where writes fail. */
  failing: Block | null;
  /** The unusual part of the sum of each column. */
  excess: Float64Array;
  /** Whether all warnings about a column have ended, and the page is about one that lasts. */
  isPale(column: number): boolean;
  /** When the incident in the picture began and ended. */
  turns: { time: number; name: string }[];
  /** How long a command took. Null if it is not known. */
  latency: Latency | null;
  recent: Recent;
  /** The sum of the newest columns. */
  totalRate: string;
  /** The picture ends now. */
  isNow: boolean;
}

/**
 * Where columns and rows are, in CSS pixels. `across` and `down` are the width and height of a usual cell. `end` is where a
 * block of rows ends: the gap after a group does not belong to it.
 */
export function places({ bands, layout: { plot }, view }: Pick<Frame, "bands" | "layout" | "view">) {
  const across = plot.w / (view.x1 - view.x0);
  const top = bands.at(view.y0);
  const down = plot.h / (bands.at(view.y1) - top);
  return {
    across,
    down,
    x: (column: number) => plot.x + (column - view.x0) * across,
    y: (row: number) => plot.y + (bands.at(row) - top) * down,
    end: (row: number) => plot.y + (bands.end(row) - top) * down,
  };
}
