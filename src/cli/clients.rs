//! `keyviz-fanout clients`: shows who sends which requests to this host's node, or in a capture.
//!
//! `live` runs tcpdump and the parser, and `confine` takes the rights from a process before it reads what clients have sent.

mod confine;
mod live;

use std::{
    fs::File,
    io::{self, Read, Write},
    net::SocketAddr,
    path::Path,
};

use super::{
    Result,
    args::{ClientsArgs, ClientsFormat},
    failed,
    init::ports::{self, Ports},
    misused,
    terminal::width,
    view::{clients::View, json},
};
use crate::{
    clients::{self, Options, Report},
    text::escape,
};

/// The longest line in a file or a pipe.
const MAX_WIDTH: u16 = 240;

pub(super) fn clients(args: &ClientsArgs) -> Result {
    if let Some(outcome) = live::play_part() {
        return outcome;
    }
    let Ports { servers, nodes } = match (&args.read, &args.address[..]) {
        (None, []) => find_node(args.pid)?,
        (None, addresses) => {
            ports::given(ports::expanded(addresses, true).map_err(misused)?, args.pid).map_err(failed)?
        }
        (Some(_), addresses) => ports::in_capture(ports::expanded(addresses, false).map_err(misused)?),
    };
    let options = Options {
        wanted: args.key_or_pattern.clone(),
        servers,
        nodes,
        until: None,
        sort: args.sort,
        rows: Some(args.rows),
    };
    let report = match &args.read {
        Some(path) => read(path, &options)?,
        None => live::watch(options.clone(), args.time)?,
    };
    let mut out = io::stdout().lock();
    if args.format == ClientsFormat::Json {
        json::render(&serde_json::to_vec(&report).map_err(failed)?, &mut out)?;
    } else {
        let watched: Option<&[SocketAddr]> = args.read.is_none().then_some(&options.servers);
        let view =
            View { report: &report, wanted: args.key_or_pattern.as_deref(), watched, width: width(MAX_WIDTH).into() };
        writeln!(out, "{}", view.lines().join("\n"))?;
    }
    Ok(0)
}

fn find_node(pid: Option<u32>) -> Result<Ports> {
    if pid.is_none() && !rustix::process::geteuid().is_root() {
        return Err(failed(live::NEEDS_ROOT));
    }
    ports::of_node(pid).map_err(failed)
}

fn read(path: &Path, options: &Options) -> Result<Report> {
    let is_piped = path == Path::new("-");
    let name = if is_piped { "standard input".into() } else { escape(&path.to_string_lossy()).into_owned() };
    let unreadable = |why: &dyn std::fmt::Display| misused(format!("can't read {name}: {why}"));
    let capture: Box<dyn Read> = if is_piped {
        Box::new(io::stdin().lock())
    } else {
        Box::new(File::open(path).map_err(|error| unreadable(&error))?)
    };
    // Root can't become another user in some containers. A file needs no root, so that is no reason to refuse it.
    let _as_far_as_possible = confine::give_up_rights();
    let report = clients::count(capture, options).map_err(|error| unreadable(&error))?;
    if report.unread.damaged_file && report.requests == 0 {
        return Err(unreadable(&"it is damaged or cut off before its first request"));
    }
    Ok(report)
}
