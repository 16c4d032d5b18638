/** Reads the colours of the style sheet, because a canvas can't use CSS variables. */

const NAMES = ["text", "muted", "line", "surface", "line-strong", "amber", "bad", "bar", "hot", "less"] as const;
export type Palette = Record<(typeof NAMES)[number], string> & { font: string; isDark: boolean };

/** The colours and the font of the current theme. */
export function readPalette(host: HTMLElement): Palette {
  const probe = document.createElement("span");
  probe.style.setProperty("forced-color-adjust", "none");
  host.append(probe);
  const palette = {} as Palette;
  for (const name of NAMES) {
    probe.style.color = `var(--${name})`;
    palette[name] = getComputedStyle(probe).color;
  }
  palette.font = getComputedStyle(host).fontFamily;
  const [red] = /\d+/.exec(palette.surface) ?? [];
  palette.isDark = Number(red) < 128;
  probe.remove();
  return palette;
}
