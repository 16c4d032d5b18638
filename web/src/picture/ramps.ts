/**
 * The colour ramps. Each step is lighter than the one before, so colour-blind readers can use them, and they work in
 * grey. We keep 9 samples of each ramp and interpolate.
 */

import { SAME } from "../data/changes";
import { FIRST_HOT } from "../data/shades";

export type RampName = "viridis" | "inferno" | "cividis";

const SAMPLES: Record<RampName, string> = {
  viridis: "440154472d7b3b528b2c728e21918c28ae805ec962addc30fde725",
  inferno: "000004210c4a57106e8a226abc3754e45a31f98e09f9cb35fcffa4",
  cividis: "00205111366c3c4d6e62646f7f7c759a9478bbaf71e2cb5cfdea45",
};

export const RAMPS = Object.keys(SAMPLES) as RampName[];

/** Red, green and blue at a place from 0 to 1 between some samples. */
function colourAt(hex: string, place: number): number[] {
  const last = hex.length / 6 - 1;
  const left = Math.min(Math.floor(place * last), last - 1);
  const share = place * last - left;
  return [0, 2, 4].map((channel) => {
    const [a, b] = [left, left + 1].map((at) => Number.parseInt(hex.substr(at * 6 + channel, 2), 16));
    return Math.round(a * (1 - share) + b * share);
  });
}

/** The colour of cells without traffic. It is darker than the colour of the smallest count. */
export const NO_TRAFFIC = [16, 16, 22] as const;

/** The colour of cells that nodes did not count. */
export const NOT_COUNTED = [82, 82, 88] as const;

/** Cells without traffic in incomplete columns, before these are darkened: there may be traffic that is not reported. */
export const NOT_REPORTED = [171, 126, 25] as const;

/** A colour for each shade from 0 to 255, in the byte order of `ImageData`. */
function pixelsOf(colour: (shade: number) => ArrayLike<number>): Uint32Array {
  const bytes = new Uint8ClampedArray(256 * 4).fill(255);
  for (let shade = 0; shade < 256; shade++) bytes.set(colour(shade), shade * 4);
  return new Uint32Array(bytes.buffer);
}

/** The ramp. Step 0 is `NO_TRAFFIC`. */
export const lookup = (name: RampName) =>
  pixelsOf((step) => (step > 0 ? colourAt(SAMPLES[name], step / 255) : NO_TRAFFIC));

/** Usual traffic is grey-blue, from faint to strong. What is unusual is orange. In a comparison, less traffic is blue. */
const SHADES = {
  dark: ["15191f232b383a475c58697f", "703a1ab86224ffa24d", "1c3f632f78bd7cc4ff", "39414f"],
  light: ["f4f6f9e5eaf1c8d1dea4b1c4", "fdcda0f0823cc2410c", "b5d5f24a93d60b4f93", "cbd3de"],
};

/** The colour of each shade, see `shades.ts`. */
export function shadeColours(isDark: boolean): Uint32Array {
  const [quiet, hot] = SHADES[isDark ? "dark" : "light"];
  return pixelsOf((shade) =>
    shade < FIRST_HOT
      ? colourAt(quiet, shade / (FIRST_HOT - 1))
      : colourAt(hot, (shade - FIRST_HOT) / (255 - FIRST_HOT)),
  );
}

/** The same for `changeShades`. */
export function changeColours(isDark: boolean): Uint32Array {
  const [, more, less, same] = SHADES[isDark ? "dark" : "light"];
  return pixelsOf((shade) =>
    shade > SAME ? colourAt(same + (shade % 2 ? less : more), (shade >> 1) / 127) : colourAt(same + same, 0),
  );
}
