//! The commands of the binary.

mod args;
mod ask;
pub mod check;
mod client;
mod clients;
mod compare;
mod config_file;
mod days;
mod draft;
mod export;
mod init;
mod keys;
mod logging;
mod login;
mod note;
mod report;
mod rows;
mod run;
mod serve;
mod session;
mod terminal;
mod time;
mod top;
pub mod view;

use std::{ffi::OsString, fmt::Display, io, path::Path, process::ExitCode};

use clap::{CommandFactory, Parser};
use log::Level;

#[cfg(any(test, fuzzing))]
pub(crate) use init::fuzzing::read_process;

use args::{CheckArgs, Cli, Command};

/// Exit codes. `--help` explains them.
const FAILED: u8 = 1;
const USAGE: u8 = 2;
const CONFIG: u8 = 78;

/// Why a command failed.
#[derive(Debug)]
struct CommandError {
    code: u8,
    message: String,
}

/// Most commands return their exit code.
type Result<T = u8, E = CommandError> = std::result::Result<T, E>;

fn failed(message: impl Display) -> CommandError {
    CommandError { code: FAILED, message: message.to_string() }
}

/// The user has to call it differently.
fn misused(message: impl Display) -> CommandError {
    CommandError { code: USAGE, message: message.to_string() }
}

/// A closed pipe is not an error: commands such as `head` stop reading when they have enough.
impl From<io::Error> for CommandError {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::BrokenPipe => Self { code: 0, message: String::new() },
            _ => failed(format!("can't write the output: {error}")),
        }
    }
}

/// All commands and options, to generate completions and the manual page.
pub fn command() -> clap::Command {
    Cli::command()
}

/// Runs the command that the arguments of this process name.
pub fn main() -> ExitCode {
    let Cli { command, config } = Cli::parse();
    let config = config.as_deref();
    let outcome = match command.unwrap_or(Command::Run) {
        Command::Demo(_) if config.is_some() => Err(misused("the demo reads no file; leave out --config")),
        Command::Open(_) if config.is_some() => Err(misused("open reads no configuration file; leave out --config")),
        Command::Run => run::run(config),
        Command::Demo(args) => run::demo(&args),
        Command::Open(args) => run::open(&args),
        Command::Check(args) => check(&args, config),
        Command::Init(args) => init::init(&args, config),
        Command::Login(args) => login::login(&args, config),
        Command::Query(args) => ask::query(&args, config),
        Command::Findings(args) => ask::findings(&args, config),
        Command::Export(args) => export::export(&args, config),
        Command::Peers(args) => ask::peers(&args, config),
        Command::Reload(args) => ask::reload(&args, config),
        Command::Status(args) => ask::status(&args, config),
        Command::Keys(args) => keys::keys(&args, config),
        Command::Clients(args) => clients::clients(&args),
        Command::Top(args) => top::top(&args, config),
        Command::Note(args) => note::note(&args, config),
        Command::Report(args) => report::report(&args, config),
    };
    match outcome {
        Ok(code) => ExitCode::from(code),
        Err(CommandError { code, message }) => {
            print_message(Level::Error, &message);
            ExitCode::from(code)
        }
    }
}

fn check(args: &CheckArgs, config: Option<&Path>) -> Result {
    if args.path.is_some() && config.is_some() {
        return Err(misused("check takes one file; leave out PATH or --config"));
    }
    let path = args.path.as_deref().or(config);
    let format = if args.json { check::Format::Json } else { check::Format::Human };
    Ok(check::check(path, &environment, format, args.print, &mut io::stdout().lock())?)
}

fn environment(name: &str) -> Option<OsString> {
    std::env::var_os(name)
}

/// Writes a message to standard error, with the program's name before it. Does nothing if the message is empty.
fn print_message(level: Level, message: &str) {
    match message {
        "" => {}
        // The journal adds the name itself.
        _ if logging::under_journal() => print_lines(level, message),
        _ => print_lines(level, &format!("keyviz-fanout: {message}")),
    }
}

/// Writes lines to standard error. For the journal, each line starts with its priority.
#[expect(clippy::print_stderr, reason = "commands write messages to standard error")]
fn print_lines(level: Level, text: &str) {
    let prefix = if logging::under_journal() { logging::priority_prefix(level) } else { String::new() };
    text.lines().for_each(|line| eprintln!("{prefix}{line}"));
}
