//! The commands that ask a daemon, or its nodes, and print the answer.

use std::{
    io::{self, BufWriter, IsTerminal, Write},
    path::Path,
    sync::Arc,
    time::Duration,
};

use async_std::task;
use jiff::Timestamp;
use log::Level;
use serde::Deserialize;
use surf::StatusCode;
use url::form_urlencoded;

use super::{
    CommandError, FAILED, Result, USAGE,
    args::{By, ControlArgs, DaemonArgs, FindingsArgs, Format, PeersArgs, QueryArgs, ReloadArgs},
    client::{Client, ask_control, wait_for},
    compare::compare,
    config_file::ConfigFile,
    environment, failed, misused, print_lines, print_message, rows,
    session::Session,
    terminal::{picture_options, width},
    time,
    view::{self, About, Answer, Leaders, Report, Status, text},
};
use crate::{
    config::{AuthMode, Opened, open_alone},
    daemon::control::Command,
    matrix::Series,
    nodes::{Caller, Context, Credentials, FanoutBlock, NodeReport, Nodes, Reason, Warning},
    query::{Assessment, Coverage, FINDINGS_PATH},
    questions::{CLUSTER_PATH, ClusterMatrix, MATRIX_PATH, MatrixQuery, NoMatrix, NodeQuery, cluster_matrix},
    session::Role,
    text::escape,
};

/// `keyviz-fanout query`
pub(super) fn query(args: &QueryArgs, config: Option<&Path>) -> Result {
    if let Some(other) = args.compare {
        return compare(args, other, config);
    }
    let by = args.rows_by();
    if by != Some(By::Range) && !args.node.is_empty() {
        return Err(misused("--node needs --by range: keys and patterns are recorded only for all nodes together"));
    }
    let client = Client::new(&args.daemon, if by == Some(By::Range) { Role::ReadOnly } else { Role::Full }, config)?;
    let times = time::range(args.from, args.to, Timestamp::now())?;
    let (status, body) = client.get(MATRIX_PATH, &matrix_query(args, by.unwrap_or(By::Range), times))?;
    let mut out = BufWriter::new(io::stdout().lock());
    if args.format == Format::Json {
        view::json::render(&body, &mut out)?;
        out.flush()?;
    }
    if status != StatusCode::Ok {
        return Err(client.refused(status, &body));
    }
    let (mut answer, mut about) = (rows::rest_last(Answer::parse(&body).map_err(failed)?), About::read(&body));
    if by.is_none() && rows::tell_nothing(&client, &answer, &time::query(times)) {
        match rows::patterns(&client, &matrix_query(args, By::Pattern, times), &answer) {
            Ok(patterns) => (answer, about) = patterns,
            Err(advice) => about.note = advice,
        }
    }
    render_matrix(args.format, &client, (&answer, &about), &mut out)?;
    out.flush()?;
    Ok(0)
}

impl QueryArgs {
    /// `None` if the command may choose. Programs read CSV and JSON, so these have ranges unless something else is asked for.
    pub(super) fn rows_by(&self) -> Option<By> {
        let is_for_people = matches!(self.format, Format::Table | Format::Heatmap);
        self.by.or((!is_for_people || !self.node.is_empty() || self.series != Series::Writes).then_some(By::Range))
    }

    /// `by` and `rows` as parameters of a URL.
    pub(super) fn rows_query(&self, by: By) -> String {
        let (by, rows) = match by {
            By::Range => ("", 1024),
            By::Pattern => ("&by=pattern", 30),
            By::Key => ("&by=key", 30),
        };
        format!("series={}&rows={}{by}", self.series, self.rows.unwrap_or(rows))
    }
}

fn matrix_query(args: &QueryArgs, by: By, times: (Option<i64>, Option<i64>)) -> String {
    let query = format!("{}&{}", args.rows_query(by), time::query(times));
    let nodes = args.node.iter().map(|name| ("node", name));
    form_urlencoded::Serializer::new(query.trim_end_matches('&').to_owned()).extend_pairs(nodes).finish()
}

/// JSON is printed as it came, so it gets only its warnings here.
fn render_matrix(
    format: Format,
    client: &Client,
    (answer, about): (&Answer, &About),
    out: &mut impl Write,
) -> io::Result<()> {
    if matches!(format, Format::Csv | Format::Json) {
        // The output is only data. So print to standard error if something is missing.
        for warning in view::warnings_with(answer, &about.coverage).into_iter().chain(about.notes()) {
            print_message(Level::Warn, &warning);
        }
    }
    match format {
        Format::Json => Ok(()),
        Format::Csv => view::csv::render(answer, out),
        Format::Heatmap => view::heatmap::render_with(answer, about, picture_options(), out),
        Format::Table => {
            let other = view::table::Options::default();
            let width = if io::stdout().is_terminal() { width(other.width) } else { other.width };
            // The daemon has chosen the keys and patterns, and the rows of patterns add up to the total.
            let rows = if about.has_keys { usize::MAX } else { other.rows };
            view::table::render_with(
                answer,
                about,
                &leaders(client, answer),
                &view::table::Options { rows, width },
                out,
            )
        }
    }
}

/// Without the daemon's answer, only those that it has recorded.
pub(super) fn leaders(client: &Client, answer: &Answer) -> Leaders {
    let cluster = client.get(CLUSTER_PATH, "").map(|(_, body)| body).unwrap_or_default();
    Leaders::read(&cluster, answer)
}

/// `keyviz-fanout findings`
pub(super) fn findings(args: &FindingsArgs, config: Option<&Path>) -> Result {
    // Exit code 1 means that there is a warning.
    print_findings(args, config).map_err(|error| CommandError { code: USAGE, ..error })
}

fn print_findings(args: &FindingsArgs, config: Option<&Path>) -> Result {
    let client = Client::new(&args.daemon, Role::Full, config)?;
    let now = Timestamp::now();
    let (from_unix_ms, to_unix_ms) = time::range(args.from, args.to, now)?;
    let body = client.get_ok(FINDINGS_PATH, &time::query((from_unix_ms, to_unix_ms)))?;
    let answer = read_findings(&body)?;
    let may_lack_data = answer.step_ms.is_none() || from_unix_ms.or(to_unix_ms).is_some();
    if answer.findings.is_empty() && may_lack_data && !args.json {
        check_data(&client, (from_unix_ms, to_unix_ms))?;
    }
    let mut out = BufWriter::new(io::stdout().lock());
    if args.json {
        view::json::render(&body, &mut out)?;
    } else {
        let (is_terminal, is_past) = (io::stdout().is_terminal(), to_unix_ms.is_some());
        let options = view::findings::Options { width: width(100).into(), now, is_terminal, is_past };
        // Like the findings, the least important thing comes first in a terminal, and last in a file.
        let nodes =
            nodes_in(&client, (from_unix_ms, to_unix_ms)).map(|text| text::wrap(&text, options.width).join("\n"));
        nodes.iter().filter(|_| is_terminal).try_for_each(|nodes| writeln!(out, "{nodes}\n"))?;
        view::findings::render_all(&answer, &options, &mut out)?;
        nodes.iter().filter(|_| !is_terminal).try_for_each(|nodes| writeln!(out, "\n{nodes}"))?;
    }
    out.flush()?;
    Ok(if answer.has_warning() { FAILED } else { 0 })
}

/// How many nodes are in the counts of this time, and which are missing, in sentences. `None` if the daemon does not tell.
fn nodes_in(client: &Client, (from_unix_ms, to_unix_ms): (Option<i64>, Option<i64>)) -> Option<String> {
    let query = NodeQuery { series: Series::Writes, from_unix_ms, to_unix_ms, rows: 1 };
    let body = client.get_ok(MATRIX_PATH, &query.to_string()).ok()?;
    let coverage = Coverage::in_answer(&body).or_asked(&Answer::parse(&body).ok()?.fanout?);
    let sentences = [format!("Counted on {}", coverage.count()?)].into_iter().chain(coverage.missing(text::instant));
    Some(sentences.collect::<Vec<_>>().join(". ") + ".")
}

/// Fails if nothing is known about this time.
pub(super) fn check_data(client: &Client, (from_unix_ms, to_unix_ms): (Option<i64>, Option<i64>)) -> Result<()> {
    let query = NodeQuery { series: Series::Writes, from_unix_ms, to_unix_ms, rows: 1 };
    let matrix = Answer::parse(&client.get_ok(MATRIX_PATH, &query.to_string())?).map_err(failed)?;
    if matrix.column_unix_ms.is_empty() {
        return Err(failed("there is no data about this time, so nobody knows whether something was unusual"));
    }
    Ok(())
}

pub(super) fn read_findings(body: &[u8]) -> Result<Assessment> {
    serde_json::from_slice(body)
        .map_err(|error| failed(format!("the daemon's answer is not a list of findings: {error}")))
}

/// How far back `peers` asks. It is short, so that the nodes have little work.
const PEERS_RANGE: Duration = Duration::from_mins(5);

/// `keyviz-fanout peers`
pub(super) fn peers(args: &PeersArgs, config: Option<&Path>) -> Result {
    let from = (Timestamp::now() - PEERS_RANGE).as_millisecond();
    if args.url.is_some() {
        let block = seen_by_daemon(args, config, from)?;
        return print_peers(&block);
    }
    let opened = open_alone(config, &environment).map_err(|error| CommandError { code: USAGE, ..error.into() })?;
    let Opened { loaded, source, .. } = opened;
    let file = ConfigFile { path: source.path, is_named: true, config: loaded.config };
    let trust = file.trust()?;
    let Session { credentials, advice, .. } = Session::find(&args.session, Some(&file), Role::ReadOnly)?;
    if file.config.auth.mode != AuthMode::None && credentials.admin_session().is_none() {
        return Err(misused(format!("the nodes need a session; {}", advice.unwrap_or_default())));
    }
    let (nodes, config) = (Arc::new(Nodes::default()), Arc::new(file.config));
    task::block_on(nodes.refresh_members(&config));
    let snapshot = Arc::new(nodes.snapshot_with(1, config, (loaded.additions, Credentials::default()), trust, None));
    let query = MatrixQuery { from_unix_ms: Some(from), ..MatrixQuery::default() };
    let caller = Caller { credentials, ..Caller::default() };
    let asked = async {
        let context = Context::new(&snapshot, caller).await.map_err(failed)?;
        Ok::<_, CommandError>(match cluster_matrix(&context, query).await {
            Ok(ClusterMatrix { block, .. }) | Err(NoMatrix { block, .. }) => block,
        })
    };
    let block = wait_for("the nodes", asked)?;
    let code = print_peers(&block)?;
    if block.nodes.iter().any(|node| node.reason == Some(Reason::Auth)) {
        print_message(Level::Error, &advice.unwrap_or_default());
    }
    Ok(code)
}

/// What the nodes answer to a daemon. It also tells this if none of them gave a usable answer.
fn seen_by_daemon(args: &PeersArgs, config: Option<&Path>, from: i64) -> Result<FanoutBlock> {
    #[derive(Deserialize)]
    struct OfNodes {
        fanout: FanoutBlock,
    }
    let daemon = DaemonArgs { url: args.url.clone(), session: args.session.clone(), timeout: None };
    let client = Client::new(&daemon, Role::ReadOnly, config)?;
    let (status, body) = client.get(MATRIX_PATH, &format!("rows=1&from_unix_ms={from}"))?;
    serde_json::from_slice(&body).map(|OfNodes { fanout }| fanout).map_err(|_| client.refused(status, &body))
}

/// Returns the exit code.
fn print_peers(block: &FanoutBlock) -> Result {
    let row = |node: &NodeReport| {
        let count = |count: Option<usize>| count.map_or_else(|| "-".into(), |count| count.to_string());
        let state = node.reason.map_or("ok", Reason::as_str).to_owned();
        let took = format!("{:.1} ms", node.duration_ms);
        let (rows, columns) = (count(node.rows), count(node.columns));
        [escape(&node.node).into_owned(), node.role.to_string(), state, took, node.bytes.to_string(), rows, columns]
    };
    let header = ["NODE", "ROLE", "STATE", "TOOK", "BYTES", "ROWS", "COLUMNS"];
    let mut lines = text::lines(header, block.nodes.iter().map(row), &[3, 4, 5, 6]);
    for node in &block.nodes {
        lines.extend(node.error.iter().map(|error| format!("{}: {error}", node.node)));
        let warning = |warning: &Warning| format!("{}: {}: {}", node.node, warning.code, warning.message);
        lines.extend(node.warnings.iter().map(warning));
    }
    lines.push(format!("{} of {} nodes answered", block.responded, block.expected));
    lines.extend(text::unlisted(&block.unlisted));
    let lines: Vec<_> = lines.iter().map(|line| escape(line)).collect();
    writeln!(io::stdout(), "{}", lines.join("\n"))?;
    Ok(if block.complete { 0 } else { FAILED })
}

/// `keyviz-fanout reload`
pub(super) fn reload(ReloadArgs { control: args, delete_now }: &ReloadArgs, config: Option<&Path>) -> Result {
    let command = if *delete_now { Command::DeleteNow } else { Command::Reload };
    let (answer, report): (_, Report) = ask_control(args, config, command, Duration::from_mins(1))?;
    let is_refused = report.is_failure();
    let mut text = Vec::new();
    if args.json {
        view::json::render(format!("{answer:#}").as_bytes(), &mut text)?;
    } else {
        view::verdict::render(&report, &mut text)?;
    }
    if is_refused && !args.json {
        print_lines(Level::Error, &String::from_utf8_lossy(&text));
    } else {
        io::stdout().write_all(&text)?;
    }
    Ok(if is_refused { FAILED } else { 0 })
}

/// `keyviz-fanout status`
pub(super) fn status(args: &ControlArgs, config: Option<&Path>) -> Result {
    let (answer, status): (_, Status) = ask_control(args, config, Command::Status, Duration::from_secs(10))?;
    // Until it is restarted, the daemon may have an earlier version than this command.
    let status = if answer.get("unlisted").is_none() { status.with_last_results() } else { status };
    let mut out = BufWriter::new(io::stdout().lock());
    if args.json {
        view::json::render(format!("{answer:#}").as_bytes(), &mut out)?;
    } else {
        let options = view::status::Options { width: width(120), now: Timestamp::now() };
        view::status::render(&status, options, &mut out)?;
    }
    out.flush()?;
    Ok(if view::status::problems(&status).is_empty() { 0 } else { FAILED })
}
