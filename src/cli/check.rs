//! `keyviz-fanout check`: finds all problems of a configuration file, with the same code as the daemon.

use std::{ffi::OsString, io, path::Path};

use bytesize::ByteSize;
use jiff::Timestamp;
use serde_json::{Value as Json, json};

use crate::{
    config::{Loaded, NotFound, OpenError, Problem, beside, effective_toml, host_and_port, open},
    daemon::Candidate,
    history::{file_size, preview},
    text::plural,
};

/// The file is valid.
pub const VALID: u8 = 0;
/// The file has problems.
pub const INVALID: u8 = 1;
/// There is no file, or it can't be read.
pub const UNREADABLE: u8 = 2;

/// How to report.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Format {
    /// One line for each problem, `path:line:column: key: message`.
    #[default]
    Human,
    /// One JSON object.
    Json,
}

/// Checks the file at `path`, or the one that the daemon would use, and writes the result to `out`. With `print`, also
/// writes the values of a valid file. `env` returns the value of an environment variable.
///
/// Returns the exit code: [`VALID`], [`INVALID`] or [`UNREADABLE`]. An error means that `out` could not be written.
pub fn check(
    path: Option<&Path>,
    env: &impl Fn(&str) -> Option<OsString>,
    format: Format,
    print: bool,
    out: &mut impl io::Write,
) -> io::Result<u8> {
    let (code, text, report) = match open(path, env).and_then(Candidate::build) {
        Ok(Candidate { mut loaded, source, .. }) => {
            let losses = source.as_ref().map(|source| losses(&loaded, &source.path)).unwrap_or_default();
            loaded.warnings.extend(losses);
            let path = source.map(|source| source.path.to_string_lossy().into_owned()).unwrap_or_default();
            (VALID, describe(&loaded, &path, print), report(&loaded, &path, print))
        }
        Err(OpenError::Invalid { origin, problems }) => {
            let lines: Vec<_> = problems.iter().map(|problem| problem.in_file(&origin.path)).collect();
            let path = origin.path.to_string_lossy();
            (INVALID, lines.join("\n"), json!({ "path": path, "valid": false, "problems": problems }))
        }
        Err(error) => {
            let path = match &error {
                OpenError::Unreadable(error) => Some(&error.path),
                OpenError::NotFound(NotFound { named_by: Some(_), searched }) => searched.first(),
                _ => None,
            };
            let path = path.map(|path| path.to_string_lossy());
            let text = error.to_string();
            let report = json!({ "path": path, "valid": false, "problems": [], "error": text });
            (UNREADABLE, text, report)
        }
    };
    match format {
        Format::Human => writeln!(out, "{text}")?,
        Format::Json => writeln!(out, "{report:#}")?,
    }
    Ok(code)
}

/// What the limits in the file at `path` delete of the history. Only those who may read the history get to know it.
fn losses(loaded: &Loaded, path: &Path) -> Vec<Problem> {
    let history = &loaded.config.history;
    let Some(folder) = history.dir.as_ref().map(|dir| beside(path, dir)) else { return Vec::new() };
    let mut losses = Vec::new();
    // Nodes keep a day themselves, so whoever writes `3m` rarely means minutes.
    if let minutes @ 1..60 = history.keep.as_secs() / 60
        && history.keep.as_secs().is_multiple_of(60)
    {
        let message = format!("this is {}; for months, write \"{minutes}months\"", plural(minutes, "minute"));
        losses.push(loaded.problem("history.keep", message));
    }
    let cut_off = preview(&folder, history.keep, Timestamp::now().as_millisecond()).ok().flatten();
    losses.extend(cut_off.map(|cut_off| loaded.problem("history.keep", cut_off.sentences())));
    if let Some(size) = file_size(&folder).filter(|size| *size > history.max_size) {
        let message = format!("the history has {}, so its oldest data is deleted at once", ByteSize(size));
        losses.push(loaded.problem("history.max_size", message));
    }
    losses
}

/// Says which nodes the daemon would ask: `3 peers and the local node 127.0.0.1:8080`. With `print`, the output is a
/// configuration file.
fn describe(loaded: &Loaded, path: &str, print: bool) -> String {
    let config = &loaded.config;
    let peers = match config.fanout.peers.len() {
        0 if !config.membership.raft.is_empty() => "the members that Raft names".to_owned(),
        1 => "1 peer".to_owned(),
        count => format!("{count} peers"),
    };
    let local = match config.local.node() {
        Some(node) => format!(" and the local node {}", host_and_port(node)),
        None => ", no local node".to_owned(),
    };
    let comment = if print { "# " } else { "" };
    let warnings: String =
        loaded.warnings.iter().map(|warning| format!("{comment}{}\n", warning.in_file(path))).collect();
    let values = if print { format!("\n{}", effective_toml(loaded).trim_end()) } else { String::new() };
    format!("{warnings}{comment}{path}: ok: {peers}{local}{values}")
}

fn report(loaded: &Loaded, path: &str, print: bool) -> Json {
    let mut report = json!({ "path": path, "valid": true, "problems": [] });
    if !loaded.warnings.is_empty() {
        report["warnings"] = json!(loaded.warnings);
    }
    if print {
        report["effective"] = loaded.effective();
        report["origins"] = json!(loaded.origins);
    }
    report
}
