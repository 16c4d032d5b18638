//! All commands and options. Their doc comments are also the text of `--help`.
#![expect(clippy::doc_markdown, reason = "backticks would be visible in the terminal")]

use std::{net::SocketAddr, path::PathBuf, sync::LazyLock, time::Duration};

use clap::{ArgGroup, Args, Parser, Subcommand, ValueEnum, ValueHint, builder::RangedU64ValueParser};

use super::time::Moment;
use crate::{clients::Sort, matrix::Series};

/// Packaging passes the commit. Other builds have none, so that a commit does not make cargo compile everything again.
static VERSION: LazyLock<String> = LazyLock::new(|| {
    let commit = option_env!("KEYVIZ_FANOUT_COMMIT").filter(|commit| !commit.is_empty());
    env!("CARGO_PKG_VERSION").to_owned() + &commit.map_or_else(String::new, |commit| format!(" ({commit})"))
});

/// Cluster-wide key visualizer for elastickv: asks all nodes, merges their answers, and says which nodes are missing.
#[derive(Debug, Parser)]
#[command(name = "keyviz-fanout", version = VERSION.as_str(), max_term_width = 100, after_help = EXIT_CODES)]
pub(super) struct Cli {
    /// The default is `run`.
    #[command(subcommand)]
    pub(super) command: Option<Command>,
    /// The configuration file [default: $KEYVIZ_FANOUT_CONFIG, else the first that exists of
    /// $XDG_CONFIG_HOME/keyviz-fanout/config.toml (~/.config/…) and /etc/keyviz-fanout/config.toml]
    #[arg(long, global = true, value_name = "PATH", value_hint = ValueHint::FilePath, display_order = 100)]
    pub(super) config: Option<PathBuf>,
}

const EXIT_CODES: &str = "\
Exit codes:
  0   done
  1   failed; check: the file has problems; peers: a node did not answer;
      findings: there is a warning; init: a problem remains;
      reload: the file was refused; status: something needs attention;
      reload, status: no daemon answered
  2   wrong usage, or a file that can't be read
  78  run: the configuration can't be used";

const INIT_EXAMPLES: &str = "\
Examples:
  sudo keyviz-fanout init
  sudo keyviz-fanout init --write --ca-file ca.crt
  sudo keyviz-fanout init --write --listen 0.0.0.0:8090 --tls-cert n1.crt --tls-key n1.key

Your comments and values stay. Run it again after the nodes' key or the certificate has changed.";

const QUERY_EXAMPLES: &str = "\
Examples:
  keyviz-fanout query --format heatmap --from 1h
  keyviz-fanout query --series reads --rows 20
  keyviz-fanout query --by pattern --from 15m
  keyviz-fanout query --from 1h --compare 1day
  keyviz-fanout query --format csv --from '2026-11-23 03:00' --to '2026-11-23 04:00' > night.csv";

const KEYS_EXAMPLES: &str = "\
Examples:
  keyviz-fanout keys route:2:redis
  keyviz-fanout keys user:1234
  keyviz-fanout keys 'cache:user:*'
  keyviz-fanout keys 'keys that begin with log:' --from 15:00 --to 15:20

Needs a session with the role full, and nodes that run with --keyvizHotKeysEnabled.";

const CLIENTS_EXAMPLES: &str = "\
Examples:
  sudo keyviz-fanout clients
  sudo keyviz-fanout clients 'cache:user:*' --for 30s
  sudo keyviz-fanout clients dynamodb://orders --sort errors
  keyviz-fanout clients --read night.pcap --format json

Needs root and tcpdump, unless you give --read. It prints keys, but never a value or a password.";

const NOTE_EXAMPLES: &str = "\
Examples:
  keyviz-fanout note Deployed 4.2
  keyviz-fanout note --at 14:50 'moved group 1 to n2'

Needs a history. To add or delete notes, you need a session with the role full.";

const REPORT_EXAMPLES: &str = "\
Examples:
  keyviz-fanout report
  keyviz-fanout report --at '2026-11-23 03:10' --output incident.md";

const EXPORT_EXAMPLES: &str = "\
Examples:
  keyviz-fanout export --from '2026-11-23 03:00' --to '2026-11-23 04:00' night.json
  keyviz-fanout export --format parquet /srv/keyviz";

#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// Serve until SIGTERM or Ctrl-C (the default)
    Run,
    /// Find the node on this host, and show the edit of the configuration file that fits it; --write makes the edit
    Init(InitArgs),
    /// Check a configuration file, and print each problem as path:line:column: key: message
    Check(CheckArgs),
    /// Serve a simulated cluster; this needs no node and no file
    Demo(DemoArgs),
    /// Sign in to the cluster; query, keys and peers then use this session for an hour
    Login(LoginArgs),
    /// Show the cluster's matrix in the terminal
    Query(QueryArgs),
    /// Show the hottest keys of one row of the matrix, and whether it is one key or many
    Keys(KeysArgs),
    /// Say what is unusual in the traffic, since when, and what helps; exits with 1 if there is a warning
    Findings(FindingsArgs),
    /// Watch the node on this host for ten seconds, and show who sends which commands for which keys; needs root and tcpdump
    Clients(ClientsArgs),
    /// Watch live what is unusual, and the hottest key patterns or ranges
    Top(TopArgs),
    /// Note what you did, such as a deployment; without a text, list all notes
    Note(NoteArgs),
    /// Write the story of a finding as Markdown, for example for a post-mortem: what was hot, since when, and what happened
    /// meanwhile
    Report(ReportArgs),
    /// Save what the cluster knows about a time range in a file, for example for a post-mortem; or save each day for DuckDB and
    /// other programs
    Export(ExportArgs),
    /// Show a saved file on the web page; this needs no cluster
    Open(OpenArgs),
    /// Ask each node once, and print who answers, how fast, and what is wrong
    Peers(PeersArgs),
    /// Tell the daemon to read its file again, and print what changed or why it refused the file
    Reload(ReloadArgs),
    /// Check the daemon and its nodes now, and print what is wrong; exits with 0 only if all is well
    Status(ControlArgs),
}

#[derive(Debug, Args)]
#[command(after_help = INIT_EXAMPLES)]
pub(super) struct InitArgs {
    /// Make the edit, give the service its copies of keys and certificates, and wait until the daemon uses them
    #[arg(long)]
    pub(super) write: bool,
    /// The process of the node [default: the only one of root that listens on its --adminListen]
    #[arg(long, value_name = "PID")]
    pub(super) pid: Option<u32>,
    /// The certificate of the CA that has signed those of the nodes, as PEM
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(super) ca_file: Option<PathBuf>,
    /// Serve the page and the other daemons over HTTPS at this address, such as 0.0.0.0:8090; this restarts the service
    #[arg(long, value_name = "ADDR", requires_all = ["tls_cert", "tls_key"])]
    pub(super) listen: Option<SocketAddr>,
    /// The certificate for --listen, as PEM; that of the node on this host fits
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath, requires_all = ["listen", "tls_key"])]
    pub(super) tls_cert: Option<PathBuf>,
    /// The private key of --tls-cert, as PEM
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath, requires_all = ["listen", "tls_cert"])]
    pub(super) tls_key: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub(super) struct CheckArgs {
    /// The file [default: the one that run would read]
    #[arg(value_hint = ValueHint::FilePath)]
    pub(super) path: Option<PathBuf>,
    /// Print one JSON object, for programs
    #[arg(long)]
    pub(super) json: bool,
    /// If the file is valid, print every key with its value and where the value is from
    #[arg(long)]
    pub(super) print: bool,
}

#[derive(Debug, Args)]
pub(super) struct DemoArgs {
    /// How many nodes to simulate, 1 to 64
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=64))]
    pub(super) nodes: u16,
    /// Where to serve; with port 0 the system chooses a free port
    #[arg(long, value_name = "ADDR", default_value = "127.0.0.1:8090")]
    pub(super) listen: SocketAddr,
    /// The same seed gives the same traffic
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub(super) seed: u64,
    /// Simulate elastickv's defaults: one key range, with the keys, tables and response times of a shop [default: 256 ranges]
    #[arg(long)]
    pub(super) one_range: bool,
}

#[derive(Debug, Args)]
#[command(
    after_help = "Asks for the access key and the secret key, or takes $KEYVIZ_ACCESS_KEY and $KEYVIZ_SECRET_KEY."
)]
pub(super) struct LoginArgs {
    /// The daemon, or the admin address of a node [default: the daemon on this host]
    #[arg(long, value_name = "URL")]
    pub(super) url: Option<String>,
}

/// A session, for clusters that need one.
#[derive(Clone, Debug, Args)]
pub(super) struct SessionArgs {
    /// A file with the value of the admin_session cookie [default: $KEYVIZ_SESSION, else the session of keyviz-fanout
    /// login, else a new one signed with auth.signing_key_file, if you may read that file]
    #[arg(long, value_name = "@FILE")]
    pub(super) session: Option<String>,
}

/// The daemon to ask.
#[derive(Clone, Debug, Args)]
pub(super) struct DaemonArgs {
    /// The daemon [default: the one on this host, found through its control socket or its configuration file]
    #[arg(long, value_name = "URL")]
    pub(super) url: Option<String>,
    #[command(flatten)]
    pub(super) session: SessionArgs,
    /// How long to wait for the answer, such as 30s. If not given: 1m, or 10 times fanout.timeout if that is longer
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
    pub(super) timeout: Option<Duration>,
}

#[derive(Debug, Args)]
#[command(after_help = KEYS_EXAMPLES)]
pub(super) struct KeysArgs {
    /// A row of the matrix, such as route:2:redis, or a key, a pattern, the start of keys, a table, a bucket or a queue, as
    /// findings name it. For a key, the hottest row that it is in
    #[arg(value_name = "ROW_OR_KEY")]
    pub(super) row_or_key: String,
    /// Start: 15m (ago), 15:02 or "2026-11-23 03:00" (UTC), or a Unix time; needs a history [default: the newest window, or the
    /// last hour if the key is not in it]
    #[arg(long, value_name = "TIME")]
    pub(super) from: Option<Moment>,
    /// End, in the same form as --from [default: now]
    #[arg(long, value_name = "TIME")]
    pub(super) to: Option<Moment>,
    #[command(flatten)]
    pub(super) daemon: DaemonArgs,
}

#[derive(Debug, Args)]
#[command(after_help = CLIENTS_EXAMPLES)]
pub(super) struct ClientsArgs {
    /// Show only requests for this, as findings name it: a key, a pattern with *, dynamodb://TABLE, s3://BUCKET/OBJECT or
    /// sqs://QUEUE
    #[arg(value_name = "KEY_OR_PATTERN")]
    pub(super) key_or_pattern: Option<String>,
    /// How long to watch, such as 30s; at most 1h
    #[arg(long = "for", value_name = "TIME", default_value = "10s", value_parser = time_to_watch, conflicts_with = "read")]
    pub(super) time: Duration,
    /// What comes first: load (the shares of requests, time waited and bytes together), wait, requests, bytes or errors
    #[arg(long, value_name = "BY", value_enum, hide_possible_values = true, default_value_t = Sort::Load)]
    pub(super) sort: Sort,
    /// How many rows to show
    #[arg(long, value_name = "N", default_value_t = 15, value_parser = RangedU64ValueParser::<usize>::new().range(1..))]
    pub(super) rows: usize,
    /// table: for people; json: one object, for programs
    #[arg(long, value_name = "FORMAT", value_enum, hide_possible_values = true, default_value_t = ClientsFormat::Table)]
    pub(super) format: ClientsFormat,
    /// Read a capture (pcap or pcapng) instead of watching; - is standard input. This needs neither root nor a node
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(super) read: Option<PathBuf>,
    /// The process of the node [default: the only one of root that listens on its --adminListen]
    #[arg(long, value_name = "PID", conflicts_with = "read")]
    pub(super) pid: Option<u32>,
    /// A client port of the node, such as 10.0.0.1:6379; can be repeated [default: those in the node's flags; with --read, all]
    #[arg(long, value_name = "ADDR")]
    pub(super) address: Vec<SocketAddr>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum ClientsFormat {
    Table,
    Json,
}

/// A number without a unit is in seconds.
fn time_to_watch(text: &str) -> Result<Duration, String> {
    let time = text.parse().map(Duration::from_secs).or_else(|_| humantime::parse_duration(text));
    let is_sensible = |time: &Duration| !time.is_zero() && *time <= Duration::from_hours(1);
    time.ok().filter(is_sensible).ok_or_else(|| "write a time such as 30s or 5m, above 0 and up to 1h".to_owned())
}

#[derive(Debug, Args)]
#[command(after_help = QUERY_EXAMPLES)]
pub(super) struct QueryArgs {
    #[command(flatten)]
    pub(super) daemon: DaemonArgs,
    /// What to count: reads, writes, read_bytes or write_bytes
    #[arg(long, value_name = "SERIES", default_value_t = Series::Writes)]
    pub(super) series: Series,
    /// What the rows are: range, pattern or key [default: pattern for a table or a heatmap, if fewer than 4 routes have writes;
    /// else range]
    #[arg(long, value_name = "ROWS", value_enum, hide_possible_values = true)]
    pub(super) by: Option<By>,
    /// Ask only this node, by its name or id in the answer; can be repeated [default: all nodes]
    #[arg(long, value_name = "NAME")]
    pub(super) node: Vec<String>,
    /// How many rows to ask for, the hottest first, 1 to 1024 [default: 1024 ranges, or 30 patterns or keys]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=1024))]
    pub(super) rows: Option<u32>,
    /// Start: 15m (ago), 15:02 or "2026-11-23 03:00" (UTC), or a Unix time [default: the oldest data]
    #[arg(long, value_name = "TIME")]
    pub(super) from: Option<Moment>,
    /// End, in the same form as --from [default: now]
    #[arg(long, value_name = "TIME")]
    pub(super) to: Option<Moment>,
    /// Show what has changed since an earlier time: 1day (before), or where it began, such as "2026-11-23 03:00" (UTC); needs
    /// a history
    #[arg(long, value_name = "TIME", conflicts_with = "node")]
    pub(super) compare: Option<Moment>,
    /// table: the hottest rows; heatmap: a picture; csv: a line for each cell above 0; json: the daemon's answer
    #[arg(long, value_name = "FORMAT", value_enum, hide_possible_values = true, default_value_t = Format::Table)]
    pub(super) format: Format,
}

#[derive(Debug, Args)]
#[command(
    after_help = "Exits with 1 if a warning lasts, or lasted when the last node stopped answering, and with 2 if this can't be found out."
)]
pub(super) struct FindingsArgs {
    /// Start: 15m (ago), 15:02 or "2026-11-23 03:00" (UTC), or a Unix time [default: 24 hours ago]
    #[arg(long, value_name = "TIME")]
    pub(super) from: Option<Moment>,
    /// End, in the same form as --from [default: now]
    #[arg(long, value_name = "TIME")]
    pub(super) to: Option<Moment>,
    /// Print the daemon's answer as one JSON object, for programs
    #[arg(long)]
    pub(super) json: bool,
    #[command(flatten)]
    pub(super) daemon: DaemonArgs,
}

#[derive(Debug, Args)]
#[command(after_help = "Keys: q quits, s shows the next series, r switches between key ranges and key patterns.")]
pub(super) struct TopArgs {
    /// What to show first: reads, writes, read_bytes or write_bytes
    #[arg(long, value_name = "SERIES", default_value_t = Series::Writes)]
    pub(super) series: Series,
    #[command(flatten)]
    pub(super) daemon: DaemonArgs,
}

#[derive(Debug, Args)]
#[command(after_help = NOTE_EXAMPLES, group = ArgGroup::new("words").multiple(true))]
pub(super) struct NoteArgs {
    /// What you did, in a few words
    #[arg(value_name = "TEXT", group = "words")]
    pub(super) text: Vec<String>,
    /// A text that looks like a command, such as list
    #[arg(value_name = "TEXT", last = true, group = "words")]
    pub(super) literal: Vec<String>,
    /// When: 15m (ago), 15:02 or "2026-11-23 03:00" (UTC), or a Unix time [default: now]
    #[arg(long, value_name = "TIME", requires = "words")]
    pub(super) at: Option<Moment>,
    /// Delete the note with this id in the list
    #[arg(long, value_name = "ID", conflicts_with = "words")]
    pub(super) delete: Option<i64>,
    #[command(flatten)]
    pub(super) daemon: DaemonArgs,
}

#[derive(Debug, Args)]
#[command(after_help = REPORT_EXAMPLES)]
pub(super) struct ReportArgs {
    /// The finding, as in links of the page, such as hot_key:writes:1797486432000:route:10; or the whole link [default: the newest
    /// warning]
    #[arg(value_name = "FINDING")]
    pub(super) finding: Option<String>,
    /// What was unusual at this time: 15m (ago), 15:02 or "2026-11-23 03:00" (UTC), or a Unix time
    #[arg(long, value_name = "TIME", conflicts_with = "finding")]
    pub(super) at: Option<Moment>,
    /// Write the text into this file, such as incident.md, and a picture beside it (incident.svg). Existing files are replaced
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(super) output: Option<PathBuf>,
    #[command(flatten)]
    pub(super) daemon: DaemonArgs,
}

#[derive(Debug, Args)]
#[command(after_help = EXPORT_EXAMPLES)]
pub(super) struct ExportArgs {
    /// The file to write. If it exists, it is replaced. With --format parquet, a folder
    #[arg(value_hint = ValueHint::AnyPath)]
    pub(super) file: PathBuf,
    /// Start: 15m (ago), 15:02 or "2026-11-23 03:00" (UTC), or a Unix time [default: the oldest data]
    #[arg(long, value_name = "TIME")]
    pub(super) from: Option<Moment>,
    /// End, in the same form as --from [default: now]
    #[arg(long, value_name = "TIME")]
    pub(super) to: Option<Moment>,
    /// json: one file, which keyviz-fanout open shows; parquet: a file for each series and each day (UTC) that is over and has
    /// no complete file yet, so it can run every night
    #[arg(long, value_name = "FORMAT", value_enum, hide_possible_values = true, default_value_t = ExportFormat::Json)]
    pub(super) format: ExportFormat,
    #[command(flatten)]
    pub(super) daemon: DaemonArgs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum ExportFormat {
    Json,
    Parquet,
}

#[derive(Debug, Args)]
pub(super) struct OpenArgs {
    /// A file that export has written, or the page
    #[arg(value_hint = ValueHint::FilePath)]
    pub(super) file: PathBuf,
    /// Where to serve the page; everybody who can reach this address can see the file. With port 0 the system chooses a
    /// free port
    #[arg(long, value_name = "ADDR", default_value = "127.0.0.1:0")]
    pub(super) listen: SocketAddr,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum By {
    Range,
    Pattern,
    Key,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Format {
    Table,
    Heatmap,
    Csv,
    Json,
}

#[derive(Debug, Args)]
pub(super) struct PeersArgs {
    /// Ask this daemon what its nodes answer, instead of asking the nodes from here
    #[arg(long, value_name = "URL")]
    pub(super) url: Option<String>,
    #[command(flatten)]
    pub(super) session: SessionArgs,
}

#[derive(Debug, Args)]
pub(super) struct ReloadArgs {
    #[command(flatten)]
    pub(super) control: ControlArgs,
    /// Delete at once what a lowered history.keep cuts off, instead of a day later
    #[arg(long)]
    pub(super) delete_now: bool,
}

#[derive(Debug, Args)]
pub(super) struct ControlArgs {
    /// The daemon's control socket [default: server.control_socket of the configuration file, else the one that the daemon
    /// with this file has opened]
    #[arg(long, value_name = "PATH", value_hint = ValueHint::FilePath)]
    pub(super) socket: Option<PathBuf>,
    /// Only to say what works instead: these commands need the daemon's own host.
    #[arg(long, value_name = "URL", hide = true)]
    pub(super) url: Option<String>,
    /// Print the daemon's answer as one JSON object, for programs
    #[arg(long)]
    pub(super) json: bool,
}
