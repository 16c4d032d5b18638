/** The top of the page: what is hot, since when, and what helps. */

import { useMemo } from "preact/hooks";
import type { Finding, Findings } from "../data/findings";
import { idOf } from "../data/findings";
import { failedNodes, isDown as isUnreachable, windowMs } from "../data/matrix";
import { recentOf } from "../data/stats";
import { commands, measuredOn } from "../state/commands";
import { lastSuccess } from "../state/config";
import type { TimeEvent } from "../state/events";
import { entryOf, events, happened } from "../state/events";
import {
  chosen,
  closeFinding,
  compareBetween,
  compareFinding,
  findingsFailure,
  isGone,
  known,
  latest,
  linkName,
  main,
  openFinding,
} from "../state/findings";
import { hasHistory } from "../state/history";
import { isUtc } from "../state/prefs";
import * as store from "../state/store";
import { busiest, loads, scanned } from "../state/unusual";
import { ratesOf, timeText, whenText, withClock, withUnit } from "../text/findings";
import { shorten } from "../text/keys";
import { gapTexts, missingNames } from "../text/nodes";
import { isBytes, noun, percent, plural, span, unitOf } from "../text/numbers";
import { timeAmong } from "../text/times";
import { adviceFor } from "./advice";
import { MissingNodes } from "./banners";
import { CopyButton, Icon, IconButton, Popover } from "./parts";
import { linkTo } from "./share";
import { SignIn } from "./signin";

export function Answer() {
  const answer = latest.value;
  const found = main.value;
  // If the daemon's own finding says it, once is enough.
  const isSaid = found?.kind === "node_down" && found.until_unix_ms === null;
  const absent = isSaid ? null : absentNodes();
  const first = useMemo(() => found?.summary, [found && linkName(found)]);
  const isUnknown = findingsFailure.value?.status === 404;
  if ((isUnknown && !absent) || (!answer && !store.matrix.value && store.failure.value)) return null;
  const generatedAt = Date.parse(answer?.generated_at ?? "") || store.daemonTime.value;
  // A node that has stopped is more urgent than what has ended or may be normal.
  const isUrgent = found && (found === chosen.value || toneOf(found) === "warning");
  const shown = isUrgent || !absent?.isDown ? found : undefined;
  const rest = known.value.filter((one) => one !== shown && !one.part_of && idOf(one) !== shown?.part_of);
  const lasting = rest.filter(({ until_unix_ms }) => until_unix_ms === null);
  const story = [
    ...rest.filter(({ until_unix_ms }) => until_unix_ms !== null).map(entryOf),
    ...happened.value.filter(({ finding }) => !finding),
  ].sort((a, b) => b.time - a.time);
  const tone = shown ? toneOf(shown) : absent?.isDown ? "warning" : "";
  const restarted = answer?.restarts && withClock(answer.restarts.summary, answer.restarts, isUtc());
  return (
    <section class={`answer answer-${tone}`} aria-label="What is wrong">
      {/* Read aloud once per finding, not each time its numbers change. */}
      <p class="sr-only" role="status">
        {shown ? first : absent?.text}
      </p>
      <div class="answer-what">
        {shown ? (
          <What finding={shown} generatedAt={generatedAt} />
        ) : absent?.isDown ? (
          <Stopped absent={absent} />
        ) : (
          !isUnknown && <Quiet answer={answer} restarted={restarted} />
        )}
        {restarted && tone && <p class="muted">{restarted}</p>}
        <div class="answer-more">
          <List
            id="findings"
            text={shown ? plural(lasting.length, "more finding") : "Perhaps normal…"}
            entries={lasting.map(entryOf)}
          />
          <List id="story" text={`What happened: ${story.length}`} entries={story} />
          {chosen.value && <IconButton icon="close" label="Back to the whole picture" onClick={closeFinding} />}
        </div>
        {findingsFailure.value && answer && (
          <p class="muted">
            From {timeAmong([generatedAt, store.daemonTime.value], generatedAt, isUtc())}: no newer answer.
          </p>
        )}
        {isGone.value && <p class="muted">This finding is gone.</p>}
        {absent && (shown || !absent.isDown) && (
          <div class="answer-missing">
            <Icon name="warn" />
            <p>
              <strong role="status">
                {absent.isDown && "Also: "}
                {absent.text}
                {absent.since}.
              </strong>{" "}
              Numbers can be too low. <AboutNodes />
            </p>
          </div>
        )}
      </div>
      {(shown?.first_step || shown?.advice.length || absent?.isDown) && (
        <Help finding={shown} absent={absent?.isDown ? absent : null} />
      )}
      {!shown && !absent?.isDown && !isUnknown && answer && store.matrix.value && <IfSlow />}
    </section>
  );
}

/** Nodes whose traffic is not in the picture. */
interface Absent {
  /** For example "n3 does not answer". */
  text: string;
  /** For example " since 02:58 UTC", or empty. */
  since: string;
  /** It may have stopped. Otherwise, it runs, but sends no data. */
  isDown: boolean;
  /** Its host is there, but refuses connections. */
  isRefused: boolean;
  advice: string;
}

function absentNodes(): Absent | null {
  if (!store.matrix.value || store.failure.value) return null;
  const { coverage, fanout } = store.matrix.value;
  const failed = failedNodes(fanout.nodes);
  const missing = missingNames(fanout, coverage).filter(
    (name) => failed.length === 0 || !fanout.unlisted.includes(name),
  );
  const names = failed.length > 0 && !coverage ? failed.map(({ node, node_id }) => node_id ?? node) : missing;
  if (names.length === 0) return null;
  const isOne = names.length === 1;
  const last = isOne && failed.length === 1 && lastSuccess(failed[0].node);
  const since = last
    ? ` ${timeText({ since_unix_ms: last, until_unix_ms: null }, store.daemonTime.value, isUtc())}`
    : "";
  const haveFailed = failed.length > 0 && failed.length >= names.length;
  const isDown = haveFailed && failed.every(isUnreachable);
  const who = names.length > 2 ? `${names.length} nodes` : names.join(" and ");
  const verb = isDown
    ? `${isOne ? "does" : "do"} not answer`
    : haveFailed
      ? `${isOne ? "sends" : "send"} no data`
      : `${isOne ? "is" : "are"} ${names.length === fanout.unlisted.length ? "not asked" : "missing in this picture"}`;
  // After some failures, the daemon tries again only in the background. The error still has the reason.
  const isRefused = failed.every(({ error, reason }) => reason === "refused" || error?.includes("refused"));
  return {
    text: isEmpty() && isDown ? "No node answers" : `${who} ${verb}`,
    since,
    isDown,
    isRefused,
    advice: isRefused ? `Start ${who} again.` : `Check that ${who} ${isOne ? "runs" : "run"} and can be reached.`,
  };
}

/** Whether no node answers. About a recorded time, only those are asked that lack in it. */
function isEmpty(): boolean {
  const { coverage, fanout } = store.matrix.value ?? {};
  return fanout?.responded === 0 && !coverage?.some(({ included, is_member }) => included && is_member);
}

/** Each node with its error. */
function AboutNodes() {
  const fanout = store.matrix.value?.fanout;
  return (
    <Popover id="nodes" text="Details" isLink>
      {fanout && <MissingNodes fanout={fanout} />}
      {gapTexts(
        store.coverage.value?.filter(({ gaps }) => gaps.length),
        isUtc(),
      ).map((text) => (
        <p key={text}>{text}</p>
      ))}
    </Popover>
  );
}

/** Nothing else is wrong, so this is the answer. */
function Stopped({ absent: { isRefused, since, text } }: { absent: Absent }) {
  return (
    <>
      <p class="answer-kind">
        <strong>{isRefused ? "Stopped" : "Stopped or not reachable"}</strong>
        {since}
      </p>
      <h2>{text}</h2>
      <p class="answer-effect">
        {isEmpty()
          ? "The picture is from the history, and ends when the last one answered."
          : "Its traffic is missing in the picture."}
      </p>
    </>
  );
}

/** What has ended needs no attention now. */
const toneOf = (finding: Finding) =>
  finding.until_unix_ms === null || finding.may_still_last ? finding.severity : "ended";

const SEVERITIES = { warning: "Warning", info: "Good to know", ended: "Ended" };

const LONGEST = 52;

/** What somebody did, or what happened to a node, is mentioned if it was up to twice this time before an incident. */
const CAUSE_MS = 600_000;

/** With Redis, one node leads everything. That is nothing to think about. */
const ALL = 0.995;

function What({ finding, generatedAt }: { finding: Finding; generatedAt: number }) {
  const { effect, headline: said, kind, leader, subject, top_keys, top_names = top_keys } = finding;
  const tone = toneOf(finding);
  const [now, usual] = ratesOf(finding);
  const load = leader && tone !== "ended" && finding.series === store.matrix.value?.series;
  const carried = load ? loads.value.find(({ name, share }) => name === leader && share < ALL)?.share : undefined;
  const what = noun(finding.series);
  // Commands wait for the leader first.
  const first = kind === "slow" && !leader && busiest.value;
  const cause = events.value.findLast(
    ({ label, time }) => label && Math.abs(finding.since_unix_ms - CAUSE_MS - time) <= CAUSE_MS,
  );
  const progress = kind === "scan" && scanned.value;
  return (
    <>
      <p class="answer-kind">
        <strong>{tone === "warning" ? (said?.title ?? SEVERITIES[tone]) : SEVERITIES[tone]}</strong>{" "}
        {whenText(finding, generatedAt, isUtc()).replace("Ended ", "")}
      </p>
      <h2 class={said ? "" : "answer-long"}>
        <button type="button" title="Show where and when it began" onClick={() => show(finding)}>
          {said ? (
            <>
              {tone === "ended" && "Over: "}
              {said.before}
              <span class={`answer-subject ${said.subject.includes(" ") ? "" : "key"}`} title={said.subject}>
                {/* On a phone, a key is broken after its punctuation. */}
                {shorten(said.subject, LONGEST)
                  .split(/(?<=[:/|.])/)
                  .map((part) => [part, <wbr key={part} />])}
              </span>
              {said.after}
            </>
          ) : (
            withClock(finding.summary, finding, isUtc())
          )}
        </button>
      </h2>
      {effect && <p class="answer-effect">{withClock(effect, finding, isUtc())}</p>}
      <div class="answer-facts">
        {now && kind !== "node_down" && (
          <p>
            <strong>{now}</strong> <span class="answer-usual">{usual}</span>{" "}
            {hasHistory.value && !store.saved.value && subject?.kind !== "node" && (
              <button type="button" class="link" onClick={() => compareFinding(finding)}>
                Compare with before
              </button>
            )}
          </p>
        )}
        {leader && subject?.kind !== "node" && !["leader_skew", "leaders_apart", "slow"].includes(kind) && (
          <p>
            Leader <strong>{leader}</strong>
            {carried !== undefined && `has ${percent(carried)} of all ${what}`}
          </p>
        )}
        {first && (
          <p>
            Leader <strong>{first.name}</strong> has {percent(first.share)} of all {what}
          </p>
        )}
        {cause && (
          <p>
            {span(Math.max(finding.since_unix_ms - cause.time, 0))} before: <strong>{cause.label}</strong>
          </p>
        )}
        {progress && (
          <p>
            <strong>{percent(progress.part)}</strong> done, about {progress.left} left
          </p>
        )}
        {!["hot_key", "surge", "drop"].includes(kind) && finding.shape !== "one_key" && top_names.length > 0 && (
          <p title={top_names.join("\n")}>
            keys such as <span class="key">{shorten(top_names[0], LONGEST)}</span>
          </p>
        )}
        {kind === "hot_key" && subject?.kind !== "key" && top_keys.length === 0 && (
          <p>To see which key, sign in with full access</p>
        )}
        {kind === "node_down" && tone !== "ended" && (
          <div>
            Numbers can be too low. <AboutNodes />
          </div>
        )}
      </div>
    </>
  );
}

/** On a phone, the picture is below the screen. */
function show(finding: Finding): void {
  openFinding(finding);
  document.querySelector(".hero")?.scrollIntoView({ block: "nearest" });
}

/** What to do, in this order: start a node that has stopped, then look at the incident. */
function Help({ finding, absent }: { finding: Finding | undefined; absent: Absent | null }) {
  const advice = finding?.advice ?? [];
  const left = finding?.kind === "scan" && scanned.value && scanned.value.part > 0.5 && scanned.value.left;
  const what = left ? `Wait: it is over in about ${left}.` : finding?.first_step || advice[0]?.text;
  const lines = advice.filter(({ command }) => command).length;
  const isAll = lines === 0 && advice.every(({ text }) => text === what);
  const text = lines > 1 ? "Show commands" : "Show command";
  const isOver = finding && toneOf(finding) === "ended";
  return (
    <section class="answer-help" aria-label="What helps">
      <h3>{isOver ? "Nothing to do now" : "What helps"}</h3>
      {absent && (
        <div class="answer-first">
          {finding && "1. "}
          <strong>{absent.advice}</strong>{" "}
          {!finding && (
            <>
              {absent.isRefused ? "Its log says why it stopped." : "If it has stopped, its log says why."}{" "}
              <AboutNodes />
            </>
          )}
        </div>
      )}
      {what && (
        <p>
          {absent ? "2. " : isOver && "If it comes back: "}
          {what}
        </p>
      )}
      <div class="group">
        {finding && !isAll && (
          <Popover id="advice" text={lines ? text : "Show all steps"} isLarge>
            <h3>What helps</h3>
            <ul class="advice">
              {advice.map(({ text, command }) => (
                <li key={text}>
                  {text}
                  {command && (
                    <p class="command">
                      <code>{command}</code>
                      <CopyButton text="Copy" of={() => command} />
                    </p>
                  )}
                </li>
              ))}
            </ul>
          </Popover>
        )}
        {finding && <CopyButton text="Copy for chat" of={() => chatText(finding)} />}
      </div>
    </section>
  );
}

/** The whole answer, for people who don't see this page. */
function chatText(finding: Finding): string {
  const { advice, summary } = finding;
  const helps = advice.flatMap(({ text, command }) => [text, ...(command ? [`    ${command}`] : [])]);
  return [summary, "", "What helps:", ...helps, "", linkTo(linkName(finding))].join("\n");
}

/** If all is well, the same place says how much traffic that is. */
function Quiet({ answer, restarted }: { answer: Findings | null; restarted: string | null | undefined }) {
  const failure = findingsFailure.value;
  const matrix = store.matrix.value;
  if (failure && !answer) {
    // The banner about the picture says the same.
    if (store.failure.value) return null;
    const { title, advice, signIn } = adviceFor(failure);
    return (
      <>
        <p>
          We can’t say whether something is unusual. {title}. {advice}
        </p>
        {signIn && <SignIn />}
      </>
    );
  }
  if (!answer) return <p class="muted">Looking for anything unusual…</p>;
  const { quiet } = answer;
  const width = matrix && windowMs(matrix);
  const { name: leader, share = 0 } = busiest.value ?? {};
  const returns = answer.returning?.find(({ until_unix_ms }) => until_unix_ms === null);
  const text = quiet?.known && returns ? returns.summary : quiet?.text;
  const title = !quiet ? "No warning" : quiet.known ? "Nothing unusual" : "Can’t tell whether all is well";
  return (
    <>
      <h2>{restarted || title}</h2>
      <p class="answer-effect">
        {restarted && "Logs say why. "}
        {withClock(text ?? "", { since_unix_ms: Date.parse(answer.generated_at) }, isUtc())}
      </p>
      <div class="answer-facts">
        {matrix && width && (
          <p>
            <strong>
              {withUnit(
                recentOf(matrix).total / (width / 1000),
                isBytes(matrix.series) ? "bytes/s" : `${unitOf(matrix)}/s`,
              )}
            </strong>{" "}
            now
          </p>
        )}
        {share > 0 && share < ALL && (
          <p>
            Leader <strong>{leader}</strong> has {percent(share)} of them
          </p>
        )}
      </div>
    </>
  );
}

/** What is unusual need not be in the traffic. */
function IfSlow() {
  const { name, share = 0 } = busiest.value ?? {};
  const what = noun(store.matrix.value?.series ?? "writes");
  return (
    <section class="answer-help" aria-label="If the store is slow">
      <h3>If the store is slow</h3>
      <p>
        Read the clients’ logs. Then check each node’s CPU, disk and network.
        {share > 0.5 && ` Most ${what} are on ${name}.`}
      </p>
      {(measuredOn.value || !commands.value?.commands.length) && (
        <p class="muted">
          {measuredOn.value ? `Response times are known only${measuredOn.value}.` : "Response times are not known."}{" "}
          <code>keyviz-fanout status</code> says what helps.
        </p>
      )}
    </section>
  );
}

const HOUR_MS = 3_600_000;

/** Other findings, or all that happened in the time of the picture: the story for the next morning. */
function List({ id, text, entries }: { id: string; text: string; entries: TimeEvent[] }) {
  if (!entries.length) return null;
  return (
    <Popover id={id} text={text} isLarge>
      <ul class="advice">
        {entries.map(({ finding, series, sign, text, time }) => {
          const tone = finding && toneOf(finding);
          return (
            <li key={text}>
              <span class={`tag ${tone === "warning" ? "tag-amber" : ""}`}>{tone ? SEVERITIES[tone] : sign}</span>{" "}
              <button
                type="button"
                class="link"
                // A saved incident can't be compared with anything.
                disabled={!finding && !!store.saved.value}
                onClick={(event) => {
                  event.currentTarget.closest("section")?.hidePopover();
                  if (finding) openFinding(finding);
                  else compareBetween(time, Math.min(time + HOUR_MS, store.daemonTime.value), series);
                }}
              >
                {text}
              </button>
            </li>
          );
        })}
      </ul>
    </Popover>
  );
}
