/** The legend: which count each colour means, and the controls of the colour scale. */

import { computed, useSignalEffect } from "@preact/signals";
import { useRef } from "preact/hooks";
import { FIRST_HOT } from "../data/shades";
import type { RampName } from "../picture/ramps";
import { RAMPS } from "../picture/ramps";
import type { ColourBy } from "../picture/scale";
import { legendValues, paintStrip } from "../picture/scale";
import { isUtc } from "../state/prefs";
import * as store from "../state/store";
import { amount, noun } from "../text/numbers";
import type { Sign } from "../text/signs";
import { signsOf } from "../text/signs";
import { minuteAmong, timeAmong } from "../text/times";
import { isUnusual, shades, strip } from "./drawing";
import { AddNote } from "./notes";
import { IconButton, Select } from "./parts";
import { zoomIn, zoomOut } from "./shortcuts";

const COLOUR_CHOICES: { value: ColourBy; text: string }[] = [
  { value: "unusual", text: "unusual traffic" },
  { value: "log", text: "amount, log scale" },
  { value: "linear", text: "amount, linear scale" },
  { value: "quantile", text: "amount, quantiles" },
];
const RAMP_CHOICES = RAMPS.map((value) => ({ value, text: value[0].toUpperCase() + value.slice(1) }));

export function Legend() {
  return (
    <div class="legend">
      {isUnusual.value ? <Shades /> : <Ramp />}
      <Signs />
      <div class="legend-controls">
        {!isUnusual.value && <AmountControls />}
        <AddNote />
        <div class="group">
          <IconButton icon="minus" label="Zoom out (−)" onClick={zoomOut} />
          <IconButton icon="plus" label="Zoom in (+)" onClick={zoomIn} />
          <IconButton
            icon="fit"
            label="Show all (0)"
            text="All"
            onClick={store.resetZoom}
            disabled={!store.zoomed.value}
          />
        </div>
        {!store.matrix.value?.comparison && (
          <Select<ColourBy>
            label="Colour"
            choices={COLOUR_CHOICES}
            value={store.scaleName.value}
            onChange={(value) => {
              store.scaleName.value = value;
            }}
          />
        )}
      </div>
    </div>
  );
}

function AmountControls() {
  return (
    <>
      <label class="field">
        <span class="field-label">Brightness</span>
        <input
          type="range"
          min="-1"
          max="1"
          step="0.1"
          value={store.brightness.value}
          onInput={(event) => {
            store.brightness.value = Number(event.currentTarget.value);
          }}
        />
      </label>
      <Select<RampName>
        label="Colours"
        hideLabel
        choices={RAMP_CHOICES}
        value={store.rampName.value}
        onChange={(value) => {
          store.rampName.value = value;
        }}
      />
    </>
  );
}

/** Grey for usual traffic, orange for what is unusual. In a comparison, blue is less. */
function Shades() {
  if (store.matrix.value?.comparison)
    return (
      <p class="shades">
        Less <Strip colours={() => strip.value} /> More
      </p>
    );
  return (
    <p class="shades">
      Usual <Strip colours={() => shades.value.subarray(1, FIRST_HOT)} />
      <span>Part of a warning</span> <Strip colours={() => shades.value.subarray(FIRST_HOT)} />
    </p>
  );
}

function Strip({ colours }: { colours: () => Uint32Array }) {
  const bar = useRef<HTMLCanvasElement>(null);
  useSignalEffect(() => {
    if (bar.current) paintStrip(bar.current, colours());
  });
  return <canvas ref={bar} />;
}

/** What is odd about the picture. The PNG says it, too. */
export const signs = computed<Sign[]>(() => {
  if (!store.matrix.value || !store.stats.value) return [];
  const utc = isUtc();
  const { columns } = store.matrix.value;
  const [begin, since] = [store.dataBegins.value, store.incompleteSince.value];
  const found = signsOf(store.matrix.value, store.stats.value, utc);
  if (since !== null) {
    const text = `no window of all nodes since ${timeAmong(columns, since, utc)}`;
    found.unshift({ swatch: "warning", text, more: INCOMPLETE });
  }
  if (begin !== null)
    found.unshift({ swatch: "", text: `no data before ${minuteAmong(columns, begin, utc)}`, more: "" });
  return found;
});

const INCOMPLETE =
  "All nodes answer, but at least one has reported no window since then. Does it still run with --keyvizEnabled? Is its clock right?";

function Signs() {
  return (
    <ul class="signs">
      {signs.value.map(({ more, swatch, text }) => (
        <li key={text} class={swatch === "warning" ? "pill-amber" : ""} title={more}>
          {swatch && swatch !== "warning" && <span class={`swatch swatch-${swatch}`} aria-hidden="true" />}
          {text}
        </li>
      ))}
    </ul>
  );
}

/** The colours from dark to light, with the counts that they stand for. */
function Ramp() {
  // While another series loads, the old one is still shown.
  const series = store.matrix.value?.series ?? store.series.value;
  const values = legendValues(store.scale.value).map((value) => amount(series, value));
  return (
    <figure class="ramp" aria-label={`Colours from 0 to ${values.at(-1)} ${noun(series)} per window`}>
      <figcaption>{store.unit.value}</figcaption>
      <Strip colours={() => strip.value} />
      <div class="ramp-values" aria-hidden="true">
        {values.map((text, place) => (
          <span key={place}>{text}</span>
        ))}
      </div>
    </figure>
  );
}
