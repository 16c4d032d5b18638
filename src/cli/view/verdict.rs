//! What `keyviz-fanout reload` prints.

use std::{io, time::Duration};

use super::text;
use crate::{
    config::Pending,
    daemon::{Report, Taken, Verdict, explain_lost},
    text::escape,
};

/// Writes whether the file was applied, and what changed or what is wrong.
pub fn render(report: &Report, out: &mut impl io::Write) -> io::Result<()> {
    lines(report).iter().try_for_each(|line| writeln!(out, "{}", escape(line)))
}

fn lines(report: &Report) -> Vec<String> {
    let Report {
        result,
        generation,
        path,
        changes,
        pending_restart,
        errors,
        taken,
        renewed,
        lost,
        cut_off,
        is_deleted,
    } = report;
    let mut lines: Vec<_> = lost.iter().map(|path| explain_lost(path)).collect();
    let indented = |change: &String| format!("  {change}");
    match result {
        Verdict::Applied => {
            lines.push(format!("applied, generation {generation}"));
            lines.extend(changes.iter().map(indented));
        }
        Verdict::Unchanged if !lost.is_empty() => lines.push(format!("generation {generation} still runs")),
        Verdict::Unchanged if pending_restart.is_empty() => {
            lines.push(format!("unchanged: {path} is already in use, generation {generation}"));
        }
        Verdict::Unchanged => {
            lines.push(format!("unchanged: generation {generation} runs, and the edits in {path} need a restart"));
        }
        Verdict::Rejected => {
            lines.extend(errors.iter().map(|problem| problem.in_file(path)));
            lines.extend(renewed.iter().map(|key| format!("{key}: the new content of the file is in use")));
            lines.push(format!("refused; generation {generation} still runs"));
        }
    }
    if let Some(Taken { ago_ms, changes, .. }) = taken {
        let ago = text::brief(Duration::from_millis(*ago_ms));
        let end = if changes.is_empty() { "; no value changed" } else { ":" };
        lines.push(format!("the daemon applied the last edit {ago} ago by itself{end}"));
        lines.extend(changes.iter().map(indented));
    }
    lines.extend(pending_restart.iter().map(|Pending { key, running, on_disk }| {
        format!("waits for a restart: {key} running {running}, on disk {on_disk}")
    }));
    match cut_off {
        Some(cut_off) if *is_deleted => lines.push(format!("deleted: {}", cut_off.what())),
        Some(cut_off) => {
            lines.push(format!("{} `keyviz-fanout reload --delete-now` deletes it at once.", cut_off.sentences()));
        }
        None if *is_deleted => lines.push("history.keep cuts nothing off, so nothing was deleted".to_owned()),
        None => {}
    }
    lines
}
