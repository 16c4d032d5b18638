import { effect } from "@preact/signals";
import { render } from "preact";
import "./style/index.css";
import { keepAddress } from "./state/address";
import { followCommands } from "./state/commands";
import { followConfig } from "./state/config";
import { followFindings } from "./state/findings";
import { followLanes } from "./state/lanes";
import { followLeaders } from "./state/leaders";
import { followNotes } from "./state/notes";
import { startPolling } from "./state/poll";
import { keepPreferences } from "./state/prefs";
import { followScans } from "./state/scans";
import { coverage, fanoutIsOld, lastFanout, matrix, now } from "./state/store";
import { missingNames, nodeCount } from "./text/nodes";
import { App } from "./ui/app";

/**
 * The first picture waits at most this long for the headline, because both need the daemon's processors and the link. At
 * 20 Mbit/s, a day of 1,024 ranges still appears within two seconds.
 */
const HEAD_START_MS = 500;

keepPreferences();
const headline = followFindings();
void Promise.race([headline, new Promise((resolve) => setTimeout(resolve, HEAD_START_MS))]).then(startPolling);
followConfig();
followLeaders();
followCommands();
followLanes();
followScans();
followNotes();
keepAddress();
keepTitle();
setInterval(() => {
  if (!document.hidden) now.value = Date.now();
}, 1000);

const root = document.getElementById("app");
if (root) render(<App />, root);

/** The title of the browser tab shows the host, and whether nodes are missing. */
function keepTitle(): void {
  effect(() => {
    const fanout = lastFanout.value;
    const short =
      fanout && missingNames(fanout, coverage.value).length ? `${nodeCount(fanout, coverage.value)} · ` : "";
    const old = fanoutIsOld.value && matrix.value ? "stale · " : "";
    document.title = `${old}${short}Key Visualizer · ${location.host}`;
  });
}
