//! `keyviz-fanout init`: makes the configuration fit the node on this host.
//!
//! `process` finds the node, `plan` decides what to change, and `write` changes the files. Everything is read and checked before
//! the first file is written.

mod edit;
mod flags;
#[cfg(any(test, fuzzing))]
pub(super) mod fuzzing;
mod plan;
pub(super) mod ports;
mod process;
mod write;

use std::{
    fs,
    io::{self, Write},
    path::{Path, PathBuf},
    process::Command as Program,
    time::Duration,
};

use async_std::task;
use serde::Deserialize;

use super::{
    CommandError, FAILED, Result,
    args::InitArgs,
    client::{control_socket, wait_for},
    environment, failed, misused,
};
use crate::{
    config::{Access, Problem, beside, discover, load, read_config},
    daemon::{
        Report, Verdict,
        control::{self, Command},
    },
    text::escape,
};
use edit::Edit;
use plan::Plan;
use write::Readers;

/// The package's unit of systemd.
const UNIT: &str = "keyviz-fanout";

const PROC: &str = "/proc";

pub(super) fn init(args: &InitArgs, config: Option<&Path>) -> Result {
    let mut plan = read_configuration(config)?;
    if let Some(file) = &args.ca_file {
        plan.trust(file).map_err(misused)?;
    }
    if let (Some(listen), Some(certificate), Some(key)) = (args.listen, &args.tls_cert, &args.tls_key) {
        plan.serve(listen, certificate, key).map_err(misused)?;
    }
    let node = args.pid.map_or_else(|| process::find(Path::new(PROC)), |pid| process::named(Path::new(PROC), pid));
    let node = node.map_err(failed)?;
    plan.fit(&node).map_err(failed)?;
    load(&plan.edit.text(), None).map_err(|problems| mistakes(&plan.path, &plan.edit.original, &problems))?;
    let about = fs::metadata(&plan.path).map_err(|error| cannot("read", &plan.path, &error))?;
    let readers = Readers::of(&about).for_secrets(&fs::read_to_string("/etc/group").unwrap_or_default());
    let path = plan.path.clone();
    plan.copies.retain(|copy| !write::is_current(&beside(&path, copy.name.as_ref()), &copy.original.contents, readers));

    say(&format!("Found {} in process {}.", node.name(), node.pid));
    let has_changes = show(&plan, readers);
    if args.write {
        apply(&plan, readers, args.listen.is_some())?;
    } else if has_changes {
        say("\nNothing is written yet. To make this edit, run the same command with --write.");
    }
    plan.notes.iter().for_each(|note| say(&format!("\nNote: {note}")));
    plan.problems.iter().for_each(|problem| say(&format!("\nProblem: {problem}")));
    Ok(if plan.problems.is_empty() { 0 } else { FAILED })
}

fn read_configuration(config: Option<&Path>) -> Result<Plan> {
    let found = discover(config, &environment);
    let path = found.map_err(|error| misused(format!("{error}; an empty file is enough to begin with")))?.path;
    let bytes = read_config(&path, Access::Again).map_err(|error| cannot("read", &path, &error.cause))?;
    let text = String::from_utf8(bytes).map_err(|_| failed(format!("{} is not UTF-8", path.display())))?;
    let edit = Edit::new(text.clone()).map_err(|problems| mistakes(&path, &text, &problems))?;
    Ok(Plan::new(path, edit))
}

/// The edit moves lines, so a problem has a position only if the user's file has it too.
fn mistakes(path: &Path, original: &str, problems: &[Problem]) -> CommandError {
    let before = load(original, None).err().unwrap_or_default();
    let line = |Problem { key, message, .. }: &Problem| {
        let same = before.iter().find(|old| old.key == *key && old.message == *message);
        same.map_or_else(|| format!("\nafter the edit, {key}: {message}"), |old| format!("\n{}", old.in_file(path)))
    };
    let lines: String = problems.iter().map(line).collect();
    failed(format!("nothing was changed; correct {} first{lines}", path.display()))
}

fn cannot(action: &str, path: &Path, error: &io::Error) -> CommandError {
    match error.kind() {
        io::ErrorKind::PermissionDenied => {
            misused(format!("you may not {action} {}; run this with sudo", path.display()))
        }
        _ => failed(format!("{action} {}: {error}", path.display())),
    }
}

/// Prints lines. A reader that goes away must not stop the edit halfway.
fn say(text: &str) {
    let mut out = io::stdout().lock();
    text.split('\n').for_each(|line| drop(writeln!(out, "{}", escape(line))));
}

/// Prints what would change, and returns whether there is anything.
fn show(plan: &Plan, readers: Readers) -> bool {
    let copies = plan.copies.iter().map(|copy| format!("+ {}, from {}", copy.name, copy.original.source));
    let files: Vec<_> = copies.chain(plan.obsolete.iter().map(|name| format!("- {name}"))).collect();
    if !plan.edit.changes.is_empty() {
        say(&format!("\nIn {}:\n{}", plan.path.display(), plan.edit.changes.join("\n")));
    }
    if !files.is_empty() {
        say(&format!("\nFiles next to {} ({readers}):\n{}", plan.path.display(), files.join("\n")));
    }
    let has_changes = !plan.edit.changes.is_empty() || !files.is_empty();
    if !has_changes {
        say(&format!("There is nothing to change in {}.", plan.path.display()));
    }
    has_changes
}

/// Writes the copies before the file that names them, because the daemon may read it at any moment.
fn apply(plan: &Plan, readers: Readers, may_restart: bool) -> Result<()> {
    let paths: Vec<_> = plan.copies.iter().map(|copy| beside(&plan.path, copy.name.as_ref())).collect();
    let before: Vec<_> = paths.iter().map(|path| write::Before::of(path)).collect();
    for (copy, path) in plan.copies.iter().zip(&paths) {
        write::replace(path, &copy.original.contents, readers).map_err(|error| cannot("write", path, &error))?;
    }
    let rewrite = |text: &str| match plan.edit.changes[..] {
        [] => Ok(()),
        _ => write::rewrite(&plan.path, text.as_bytes()).map_err(|error| cannot("write", &plan.path, &error)),
    };
    rewrite(&plan.edit.text())?;
    let daemon = reload(&plan.path)?;
    if let Some((_, report)) = daemon.as_ref().filter(|(_, report)| report.result == Verdict::Rejected) {
        // The daemon would not start again with this file.
        rewrite(&plan.edit.original)?;
        for (before, path) in before.iter().zip(&paths) {
            before.restore(path).map_err(|error| cannot("restore", path, &error))?;
        }
        let lines: String = report.errors.iter().map(|error| format!("\n{}: {}", error.key, error.message)).collect();
        return Err(failed(format!(
            "the daemon refuses the result, so {} and its files are as before{lines}",
            plan.path.display()
        )));
    }
    for name in &plan.obsolete {
        let path = beside(&plan.path, name.as_ref());
        match fs::remove_file(&path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(cannot("delete", &path, &error)),
            _ => {}
        }
    }
    say_result(daemon, may_restart)
}

fn say_result(daemon: Option<(PathBuf, Report)>, may_restart: bool) -> Result<()> {
    say(&match daemon {
        None => format!("\nNo daemon answers for this file. Start it, with the package by `systemctl start {UNIT}`."),
        Some((_, report)) if report.pending_restart.is_empty() => {
            format!("\nThe daemon uses this configuration. {NEXT}")
        }
        Some((socket, _)) if may_restart && restart(&socket)? => format!("\nThe service has restarted with it. {NEXT}"),
        Some((_, report)) => {
            let keys: Vec<_> = report.pending_restart.iter().map(|pending| &*pending.key).collect();
            format!("\nThe daemon uses this configuration, except for {}: restart it for that.", keys.join(" and "))
        }
    });
    Ok(())
}

const NEXT: &str = "`keyviz-fanout status` says what it sees.";

/// Tells the daemon to read the file, and waits. Returns its socket and its answer, or `None` if none runs with this file.
fn reload(file: &Path) -> Result<Option<(PathBuf, Report)>> {
    let Some(socket) = control_socket(file) else { return Ok(None) };
    let answer = match wait_for("the daemon", control::ask(&socket, Command::Reload, Duration::from_mins(1))) {
        Err(error) if error.is_absent => return Ok(None),
        answer => answer.map_err(|error| failed(format!("the files are written, but we {error}")))?,
    };
    let report =
        Report::deserialize(answer).map_err(|error| failed(format!("can't read the daemon's answer: {error}")))?;
    Ok(Some((socket, report)))
}

/// Restarts the daemon if it is the package's service, and returns whether it is.
fn restart(socket: &Path) -> Result<bool> {
    let status = task::block_on(control::ask_while_alive(socket, Command::Status, Duration::from_secs(10))).ok();
    let pid = status.and_then(|status| status.get("pid")?.as_u64());
    let unit = Program::new("systemctl").args(["show", "--property", "MainPID", "--value", UNIT]).output().ok();
    if pid.is_none() || pid != unit.and_then(|unit| String::from_utf8_lossy(&unit.stdout).trim().parse().ok()) {
        return Ok(false);
    }
    match Program::new("systemctl").args(["restart", UNIT]).status() {
        Ok(status) if status.success() => Ok(true),
        _ => Err(failed(format!(
            "the files are written, but the service did not restart; `journalctl -u {UNIT}` says why"
        ))),
    }
}
