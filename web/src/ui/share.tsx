/** The menu "Share": link, PNG, CSV and incident file. */

import { signal } from "@preact/signals";
import type { Finding } from "../data/findings";
import type { Matrix } from "../data/matrix";
import { API, exportUrl, failureOf } from "../data/request";
import { pageState } from "../state/address";
import { linkName, main } from "../state/findings";
import { bounds } from "../state/poll";
import * as store from "../state/store";
import type { PageState } from "../state/url";
import { rangeOf, write } from "../state/url";
import { csv } from "../text/csv";
import { fileMoment } from "../text/times";
import { CopyButton, IconButton, Popover } from "./parts";
import { pictureSheet } from "./sheet";

export function Share() {
  const isEmpty = store.extent.value.columns === 0 || !store.matrix.value?.rows.length;
  return (
    <Popover id="share" text="Share">
      <CopyButton text="Copy link" of={() => linkTo("")} />
      {main.value && !store.saved.value && <CopyButton text="Copy report" of={() => reportOf(main.value as Finding)} />}
      <IconButton
        icon="down"
        label="Save picture (PNG)"
        text="Save picture (PNG)"
        onClick={savePicture}
        disabled={isEmpty}
      />
      <IconButton
        icon="down"
        label="Save numbers (CSV)"
        text="Save numbers (CSV)"
        onClick={saveNumbers}
        disabled={isEmpty}
      />
      <SaveIncident />
    </Popover>
  );
}

/** The story of a finding, for people who were not there. */
const reportOf = async (finding: Finding) => {
  const answer = await fetch(`${API}/report?finding=${encodeURIComponent(linkName(finding))}`);
  if (!answer.ok) throw new Error("No report");
  return answer.text();
};

/** A link to exactly this view, and to the finding at the top of the page. */
export function linkTo(finding: string): string {
  const page = new URL(location.href);
  const state = withFixedRange(pageState.peek(), store.matrix.peek());
  page.hash = write({
    ...state,
    finding: finding || state.finding || (main.peek() ? linkName(main.peek() as Finding) : ""),
  });
  return page.href;
}

/**
 * Replaces a range such as "last hour" by the times that are shown now, and says what the rows are. So the link
 * shows the same data later.
 */
function withFixedRange(state: PageState, matrix: Matrix | null): PageState {
  if (!matrix?.columns.length) return state;
  const by = matrix.history ? matrix.by : state.by;
  const range = state.range.kind === "span" ? state.range : rangeOf(matrix, 0, matrix.columns.length);
  return { ...state, by, range };
}

function savePicture(): void {
  pictureSheet()?.toBlob((blob) => blob && save(blob, nameOf("png")));
}

function saveNumbers(): void {
  if (!store.matrix.value || !store.stats.value) return;
  const rows = store.stats.value.all.map(({ row }) => row);
  const { from, to } = store.stats.value.window;
  save(new Blob(csv(store.matrix.value, rows, from, to), { type: "text/csv" }), nameOf("csv"));
}

/** What happened with the last file. Empty: nothing yet. */
const incidentResult = signal("");
const SAVING = "Saving…";

function SaveIncident() {
  if (store.saved.value) return null;
  return (
    <IconButton
      icon="down"
      label="All series of this time range. “keyviz-fanout open” shows the file"
      text={incidentResult.value || "Save incident"}
      onClick={() => void saveIncident()}
      disabled={!store.matrix.value?.columns.length}
    />
  );
}

async function saveIncident(): Promise<void> {
  const matrix = store.matrix.peek();
  if (!matrix || incidentResult.peek() === SAVING) return;
  incidentResult.value = SAVING;
  // The picture of one node can end earlier than the data of the others.
  const { from, to } = store.nodeShown.peek() ? bounds(store.range.peek()) : rangeOf(matrix, 0, matrix.columns.length);
  try {
    const answer = await fetch(exportUrl(from, to), { cache: "no-store" });
    if (!answer.ok) throw new Error(failureOf(answer.status, await answer.text()).message);
    save(await answer.blob(), `incident-${fileMoment(matrix.columns[matrix.columns.length - 1])}.json`);
    incidentResult.value = "Saved";
  } catch (error) {
    incidentResult.value = `Not saved: ${(error as Error).message}`;
  }
  setTimeout(() => {
    if (incidentResult.peek() !== SAVING) incidentResult.value = "";
  }, 5000);
}

function nameOf(extension: string): string {
  const matrix = store.matrix.peek();
  return `${matrix?.series}-${fileMoment(matrix?.columns.at(-1) ?? Date.now())}.${extension}`;
}

function save(blob: Blob, name: string): void {
  const link = document.createElement("a");
  link.href = URL.createObjectURL(blob);
  link.download = `keyviz-${name}`;
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), 10_000);
}
