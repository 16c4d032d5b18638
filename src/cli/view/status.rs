//! What `keyviz-fanout status` prints: first what is wrong, then what runs, then every node, and last the hints.

use std::{collections::BTreeMap, io, iter};

use bytesize::ByteSize;
use jiff::Timestamp;

use super::text::{self, ago, moment, plural, some_of, span, unlisted, wrap};
use crate::{
    config::{Adjusted, FoundBy, Pending, Source},
    daemon::{Counts, Hint, Mode, PeerView, Traffic, Trigger, Watching, explain_lost},
    nodes::{LastError, MemberSource, Position, Reach, Role},
    recorder::{NodeMetrics, Recording, SourceKind, SourceState},
    text::{escape, listed},
};

pub use crate::{daemon::Status, earlier::status::*};

/// How to print it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Options {
    /// Terminal columns.
    pub width: u16,
    /// The current time, to print times such as `5m ago`.
    pub now: Timestamp,
}

/// Width of the field names.
const LABEL: usize = 12;
/// Indentation of an error below its node.
const INDENT: usize = 4;

/// Writes the summary, the fields and the nodes.
pub fn render(status: &Status, Options { width, now }: Options, out: &mut impl io::Write) -> io::Result<()> {
    let width = usize::from(width);
    let mut lines = vec![escape(&summary(status)).into_owned(), String::new()];
    lines.extend(fields(status, now).iter().flat_map(|(label, value)| labelled(label, value, width)));
    lines.push(String::new());
    lines.extend(nodes(status, width, now));
    for Hint { text, command } in &status.hints {
        lines.push(String::new());
        lines.extend(labelled("hint", text, width));
        lines.extend(command.iter().map(|command| format!("{:LABEL$}$ {}", "", escape(command))));
    }
    lines.iter().try_for_each(|line| writeln!(out, "{line}"))
}

/// `value`, wrapped to the right of its label.
fn labelled(label: &str, value: &str, width: usize) -> Vec<String> {
    let labels = iter::once(label).chain(iter::repeat(""));
    let value = wrap(&escape(value), width.saturating_sub(LABEL));
    labels.zip(value).map(|(label, line)| format!("{label:LABEL$}{line}")).collect()
}

/// Says in one line whether all is well. The exit code is only about the daemon and its nodes, and not about the traffic, because
/// `findings` has its own.
fn summary(status: &Status) -> String {
    let problems = problems(status);
    if !problems.is_empty() {
        return format!("ATTENTION: {}", problems.join("; "));
    }
    let peers = match count_peers(status) {
        (0, _) => "there are no peers".to_owned(),
        (peers, ok) => format!("{ok} of {} ok", plural(peers, "peer")),
    };
    let running = format!("generation {} runs, {peers}", status.running.generation);
    let Recording { cut_off, is_copying, not_copied, .. } = &status.running.history;
    let unusual = match status.traffic {
        None | Some(Traffic { warnings: 0, .. }) if cut_off.is_some() => {
            "a part of the history will be deleted".to_owned()
        }
        None | Some(Traffic { warnings: 0, .. }) if *is_copying && !not_copied.is_empty() => {
            "this daemon can't copy the history of another one".to_owned()
        }
        None | Some(Traffic { warnings: 0, has_writes: true, .. }) => return format!("all well: {running}"),
        Some(Traffic { warnings: 0, .. }) => "nobody writes to the cluster".to_owned(),
        Some(Traffic { names_a_node: true, .. }) => {
            return format!("all nodes answer ({running}), but one is not well: see `keyviz-fanout findings`");
        }
        Some(Traffic { warnings, .. }) => {
            let warnings = plural(warnings as u64, "warning");
            format!("the traffic is unusual: see `keyviz-fanout findings` ({warnings})")
        }
    };
    format!("daemon and nodes are well ({running}), but {unusual}")
}

/// What needs attention, the most urgent first. Empty if all is well.
pub fn problems(status: &Status) -> Vec<String> {
    let running = &status.running;
    let own_node_fails = all_nodes(status).any(|node| node.role == Role::Own && state(node) != OK);
    let (peers, ok) = count_peers(status);
    let mut problems = Vec::new();
    let mut add = |is_problem: bool, text: String| problems.extend(is_problem.then_some(text));
    add(status.draining, "the daemon is ending".to_owned());
    let generation = running.generation;
    add(!running.last_attempt.ok, format!("the last edit was REFUSED, generation {generation} still runs"));
    let lost = running.watch.as_ref().map(|watch| watch.lost.join(", ")).unwrap_or_default();
    add(!lost.is_empty(), format!("edits of {lost} don't arrive"));
    add(own_node_fails, "the node on this host is not ok".to_owned());
    add(ok < peers, format!("{} of {} not ok", peers - ok, plural(peers, "peer")));
    add(!status.unlisted.is_empty(), format!("members that are not asked: {}", some_of(&status.unlisted)));
    for MemberSource { source, ok, .. } in &running.membership {
        add(!ok, format!("can't read the members of the cluster ({source})"));
    }
    add(running.history.error.is_some(), "nothing is recorded".to_owned());
    for kind in SourceKind::ALL {
        let failing = names(status.sources.iter().filter(|state| state.source == kind && state.needs_attention));
        add(!failing.is_empty(), format!("can't read the {} of {}", kind.noun(), listed(&failing)));
    }
    match &running.pending_restart[..] {
        [] => {}
        [one] => add(true, format!("{} waits for a restart", one.key)),
        several => add(true, format!("{} keys wait for a restart", several.len())),
    }
    problems
}

/// The node on this host first, if no entry of `fanout.peers` is it.
fn all_nodes(status: &Status) -> impl Iterator<Item = &PeerView> {
    status.local.iter().chain(&status.running.peers)
}

/// How many other nodes there are, and how many of them are ok.
fn count_peers(status: &Status) -> (u64, u64) {
    let peers = status.running.peers.iter().filter(|peer| peer.role == Role::Peer);
    peers.fold((0, 0), |(all, ok), peer| (all + 1, ok + u64::from(state(peer) == OK)))
}

/// The state of a node that answers with a valid matrix.
const OK: &str = "ok";

/// The state of a node in one or two words.
fn state(node: &PeerView) -> &'static str {
    let reason = node.last_error.as_ref().map(|error| error.reason);
    match node.answers {
        _ if node.role == Role::Duplicate => "duplicate",
        // The daemon had no time to ask it.
        None => "not checked",
        // It answers again, but is not asked yet.
        Some(true) if node.breaker != Position::Closed => "breaker open",
        Some(true) => OK,
        // It answers, but not with a valid matrix.
        Some(false) if reason.is_some_and(|reason| reason.reach() == Reach::Answered) => "failing",
        Some(false) => "no answer",
    }
}

fn fields(status: &Status, now: Timestamp) -> Vec<(&'static str, String)> {
    let Status { version, pid, listen, running, .. } = status;
    let (generation, last) = (running.generation, &running.last_attempt);
    let up = span(status.uptime_s);
    let since = running.loaded_at.strftime("%Y-%m-%d %H:%M:%S UTC");
    let outcome =
        if last.ok { "ok".to_owned() } else { format!("REFUSED, generation {generation} still runs, because") };
    let mut fields = vec![
        ("daemon", format!("keyviz-fanout {version}, up {up}, pid {pid}, listening on {listen}")),
        ("generation", format!("{generation}, running since {since} ({})", ago(running.loaded_at, now))),
        ("file", running.source.as_ref().map_or_else(|| "none: the configuration was made in code".to_owned(), file)),
        ("last try", format!("{}, by {}: {outcome}", ago(last.at, now), trigger(last.trigger))),
    ];
    let path = running.source.as_ref().map(|source| source.path.to_string_lossy()).unwrap_or_default();
    fields.extend(last.errors.iter().map(|problem| ("", problem.in_file(&*path))));
    let Counts { applied, rejected, unchanged } = running.counts;
    fields.push(("tries", format!("{applied} applied, {rejected} rejected, {unchanged} unchanged")));
    fields.extend(running.pending_restart.iter().map(|Pending { key, running, on_disk }| {
        ("restart", format!("needed for {key}: running {running}, on disk {on_disk}"))
    }));
    fields.extend(
        running.adjusted.iter().filter(|adjusted| adjusted.overruled).map(|value| ("adjusted", adjusted(value))),
    );
    fields.extend(watching(running.watch.as_deref()));
    fields.push(("history", history(&running.history, now)));
    fields.extend(not_kept(&running.history).map(|text| ("", text)));
    fields.extend(recorders(status).map(|text| ("recorded by", text)));
    fields.push(("latency", latency(status)));
    fields.extend(source_errors(status, SourceKind::Metrics).map(|text| ("", text)));
    fields.extend(source_errors(status, SourceKind::HotKeys).map(|text| ("hot keys", text)));
    fields.extend(running.membership.iter().map(|source| ("members", members(source, now))));
    fields.extend(unlisted(&status.unlisted).map(|text| ("", text)));
    fields
}

fn file(Source { path, found_by, sha256, .. }: &Source) -> String {
    let found = match found_by {
        FoundBy::Flag => "named by --config",
        FoundBy::Env => "named by $KEYVIZ_FANOUT_CONFIG",
        FoundBy::Xdg => "found in the user's configuration folder",
        FoundBy::Etc => "found in /etc",
    };
    format!("{}, {found}, sha256 {:.12}…", path.display(), sha256)
}

/// Why the daemon read its file.
fn trigger(trigger: Trigger) -> &'static str {
    match trigger {
        Trigger::Start => "the start",
        Trigger::Watch => "a change of the file",
        Trigger::Poll => "a change that polling saw",
        Trigger::Signal => "SIGHUP",
        Trigger::Control => "the reload command",
    }
}

/// `fanout.memory_budget is "32MiB", not "1MiB": this is the smallest budget`.
fn adjusted(Adjusted { key, configured, in_use, why, .. }: &Adjusted) -> String {
    if in_use.is_null() {
        format!("{key} has no effect: {why}")
    } else {
        format!("{key} is {in_use}, not {configured}: {why}")
    }
}

fn watching(watching: Option<&Watching>) -> Vec<(&'static str, String)> {
    let Some(Watching { mode, paths, mounted, lost }) = watching else {
        return vec![("watching", "nothing: there is no file to follow".to_owned())];
    };
    let how = match mode {
        Mode::Inotify => "by inotify",
        Mode::Poll => "by polling (inotify does not work here)",
    };
    let promise = match mode {
        _ if !lost.is_empty() => "but not every edit arrives",
        _ if !mounted.is_empty() => "an edit in place is live within 2 s",
        Mode::Inotify => "an edit on this host is live within 2 s",
        Mode::Poll => "an edit is live within 2 s",
    };
    let alone = |path| format!("{path} is mounted alone, and most editors replace a file: mount its folder instead");
    let notes = lost.iter().map(|path| explain_lost(path)).chain(mounted.iter().map(alone));
    iter::once(("watching", format!("{how}, {promise}: {}", paths.join(", "))))
        .chain(notes.map(|note| ("", note)))
        .collect()
}

/// `78.6 MB since 2026-11-17 03:00 UTC, written 5s ago`.
fn history(recording: &Recording, now: Timestamp) -> String {
    let Recording {
        dir, size, from_unix_ms, last_write, error, missing, hot_keys_error, stands_by, is_copying, ..
    } = recording;
    let Some(dir) = dir else { return "off; to record what the nodes report, set history.dir".to_owned() };
    let stored = from_unix_ms.map(|from| format!("{} since {}", ByteSize::b(*size).display().si(), moment(from)));
    let stored = stored.unwrap_or_else(|| "empty".to_owned());
    let written = last_write.filter(|_| !stands_by).map(|at| format!(", written {}", ago(at, now))).unwrap_or_default();
    let error = error.as_ref().or(missing.as_ref());
    let error = error.map(|error| format!(". NOT RECORDING: {error}")).unwrap_or_default();
    let keys = hot_keys_error.as_ref().map(|error| format!(". No hot keys: {error}")).unwrap_or_default();
    let copying = if *is_copying { ", still copying what other daemons have recorded" } else { "" };
    format!("{stored}{written}, in {}{copying}{error}{keys}", dir.display())
}

/// What is not copied, or is deleted before its time.
fn not_kept(Recording { not_copied, cut_off, is_limited_by_size, .. }: &Recording) -> impl Iterator<Item = String> {
    let mut daemons: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (daemon, why) in not_copied {
        daemons.entry(why).or_default().push(daemon);
    }
    let not_copied =
        daemons.into_iter().map(|(why, daemons)| format!("can't copy everything from {}: {why}", listed(&daemons)));
    let cut_off = cut_off
        .map(|cut_off| format!("{} `keyviz-fanout reload --delete-now` deletes it at once.", cut_off.sentences()));
    let size = is_limited_by_size
        .then(|| "history.max_size is reached, so the history is shorter than history.keep".to_owned());
    cut_off.into_iter().chain(size).chain(not_copied)
}

/// Which daemons record, if there can be others.
fn recorders(Status { running, .. }: &Status) -> Option<String> {
    let Recording { dir, error, missing, others, stands_by, .. } = &running.history;
    let is_recording = dir.is_some() && error.is_none() && missing.is_none();
    let names = others.join(" and ");
    Some(match others[..] {
        [_, ..] if *stands_by || !is_recording => format!("{names}, which this daemon asks"),
        [_, ..] => format!("this daemon and {names}"),
        [] if !is_recording || running.peers.iter().all(|peer| peer.role != Role::Peer) => return None,
        [] => "this daemon for itself; two can record for all if server.listen of each lets the others reach it"
            .to_owned(),
    })
}

/// Of which nodes findings can say what is slow.
fn latency(Status { running, sources, .. }: &Status) -> String {
    let Recording { dir, missing, node_metrics, others, .. } = &running.history;
    let all = || sources.iter().filter(|state| state.source == SourceKind::Metrics);
    let (known, count) = (names(all().filter(|state| state.ok)), all().count());
    match node_metrics {
        _ if dir.is_none() && others.is_empty() && count == 0 => {
            "not known; set history.dir and node_metrics.url".to_owned()
        }
        _ if dir.is_none() && others.is_empty() => "not known; set history.dir".to_owned(),
        _ if missing.is_some() && others.is_empty() => "not known, because nothing is recorded".to_owned(),
        NodeMetrics { is_set: false, .. } if count == 0 => "not known; set node_metrics.url".to_owned(),
        // An earlier daemon does not tell each node.
        NodeMetrics { error: Some(error), .. } if count == 0 => format!("not known for all nodes: {error}"),
        _ if count == 0 => "recorded for each command".to_owned(),
        _ if known.is_empty() => "not known: no node tells its metrics".to_owned(),
        _ if known.len() == count => format!("known for each command, from the metrics of {count} of {count} nodes"),
        _ => format!("known only of {}, from the metrics of {} of {count} nodes", listed(&known), known.len()),
    }
}

/// Why sources of this kind give nothing, those that need attention first. Hot keys that were never there get a hint instead.
fn source_errors(status: &Status, kind: SourceKind) -> impl Iterator<Item = String> {
    /// In a large cluster, the others mostly have the same error. `--json` has all.
    const SHOWN: usize = 3;
    let is_shown =
        |state: &&SourceState| state.source == kind && (state.needs_attention || kind == SourceKind::Metrics);
    let mut shown: Vec<_> = status.sources.iter().filter(is_shown).collect();
    shown.sort_by_key(|state| !state.needs_attention);
    let line = |state: &SourceState| {
        let fails = if state.needs_attention { " FAILS" } else { "" };
        Some(format!("{}{fails}: {}", state.node, state.error.as_ref()?))
    };
    shown.into_iter().filter_map(line).take(SHOWN)
}

fn names<'a>(states: impl Iterator<Item = &'a SourceState>) -> Vec<&'a str> {
    let mut names: Vec<_> = states.map(|state| state.node.as_str()).collect();
    names.sort_unstable();
    names
}

/// `3 by raft 10.0.0.1:50051, 5s ago: n1, n2, n3`. DNS knows no ids, so it has addresses.
fn members(MemberSource { source, at, error, members, .. }: &MemberSource, now: Timestamp) -> String {
    let names = members.iter().map(|member| member.node_id.as_ref().unwrap_or(&member.address).as_str());
    let names = names.collect::<Vec<_>>().join(", ");
    let known = at.map(|at| format!("{} by {source}, {}: {names}", members.len(), ago(at, now)));
    match (known, error) {
        (Some(known), None) => known,
        (Some(known), Some(error)) => format!("{known}. This may be out of date: {error}"),
        (None, error) => format!("none found by {source}: {}", error.as_deref().unwrap_or("not asked yet")),
    }
}

/// A line for each node, and below it why it is not ok.
fn nodes(status: &Status, width: usize, now: Timestamp) -> Vec<String> {
    let mut lines = match &status.local {
        _ if status.running.peers.is_empty() => vec!["no peers: the local node is shown alone".to_owned()],
        Some(local) => wrap(&format!("the first entry below is the node on this host: {}", escape(&local.why)), width),
        None => Vec::new(),
    };
    let row = |node: &PeerView| {
        let last_matrix = node.last_success.map_or_else(|| "-".to_owned(), |at| ago(at, now));
        [escape(&node.entry).into_owned(), node.role.to_string(), state(node).to_owned(), last_matrix]
    };
    let table = text::lines(["ENTRY", "ROLE", "STATE", "LAST MATRIX"], all_nodes(status).map(row), &[]);
    let errors = all_nodes(status).map(|node| node.last_error.as_ref());
    for (line, error) in table.into_iter().zip(iter::once(None).chain(errors)) {
        lines.push(line);
        if let Some(LastError { at, reason, message }) = error {
            let error = format!("{}, {reason}: {message}", ago(*at, now));
            let error = wrap(&escape(&error), width.saturating_sub(INDENT));
            lines.extend(error.iter().map(|line| format!("{:INDENT$}{line}", "")));
        }
    }
    lines
}
