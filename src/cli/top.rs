//! `keyviz-fanout top`: shows in the terminal what is unusual now, and the hottest ranges or patterns.

use std::{
    io::{self, BufWriter, IsTerminal, Write},
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
        mpsc,
    },
    thread,
    time::{Duration, Instant},
};

use crossterm::{
    cursor::{Hide, MoveTo, Show},
    event::{self, Event, KeyCode, KeyModifiers},
    execute, queue,
    style::{Attribute, Color, Print, ResetColor, SetAttribute, SetForegroundColor},
    terminal::{self, Clear, ClearType, EnterAlternateScreen, LeaveAlternateScreen},
};
use jiff::Timestamp;
use signal_hook::{consts::SIGTERM, flag};

use super::{
    CommandError, Result,
    args::TopArgs,
    ask::{leaders, read_findings},
    client::Client,
    failed, misused, rows,
    view::{
        About, Answer,
        top::{Extras, Look, Style, lines_with},
    },
};
use crate::{
    matrix::Series,
    query::{COMMANDS_PATH, CommandsAnswer, FINDINGS_PATH},
    questions::MATRIX_PATH,
    session::Role,
    times::HOUR_MS,
};

/// How often new data is requested.
const PERIOD: Duration = Duration::from_secs(10);

/// How long to wait for a key.
const WAIT: Duration = Duration::from_millis(500);

/// The picture shows this time. Milliseconds.
const SHOWN_MS: i64 = HOUR_MS;

/// Writes come first: only they have names and findings about single keys. Bytes read say the least.
const ORDER: [Series; 4] = [Series::Writes, Series::Reads, Series::WriteBytes, Series::ReadBytes];

pub(super) fn top(args: &TopArgs, config: Option<&Path>) -> Result {
    if !io::stdout().is_terminal() {
        return Err(misused("top needs a terminal; use findings or query to get text"));
    }
    // Each look finds the session anew: one that was signed here is valid for a minute, and the one of `login` for an hour.
    let look = {
        let (daemon, config) = (args.daemon.clone(), config.map(Path::to_owned));
        move |wanted| look(&Client::new(&daemon, Role::Full, config.as_deref())?, wanted)
    };
    let mut wanted = Wanted { series: args.series, by_pattern: None };
    // If this fails, the message is better off in a normal terminal.
    let mut shown = look(wanted)?;
    let (ask, asked) = mpsc::channel();
    let (answer, answers) = mpsc::channel();
    // A slow answer must not delay the keys.
    thread::spawn(move || {
        for wanted in asked {
            let _ = answer.send(look(wanted));
        }
    });
    let mut screen = Screen::open()?;
    let (mut asked_at, mut is_waiting) = (Instant::now(), false);
    let mut problem = None;
    loop {
        let (look, extras) = &shown;
        screen.draw(|size| lines_with(look, extras, problem.as_deref(), size, Timestamp::now()))?;
        let key = screen.key()?;
        match key {
            Some(Key::Quit) => return Ok(0),
            Some(Key::Next) => wanted.series = next(wanted.series),
            Some(Key::Rows) if extras.about.has_keys => wanted.by_pattern = Some(false),
            // Only writes have patterns.
            Some(Key::Rows) => wanted = Wanted { series: Series::Writes, by_pattern: Some(true) },
            None => {}
        }
        if key.is_some() || (!is_waiting && asked_at.elapsed() >= PERIOD) {
            let _ = ask.send(wanted);
            (asked_at, is_waiting) = (Instant::now(), true);
        }
        let old = |why: &str| {
            Some(format!("OLD NUMBERS, from {}: {why}", look.findings.generated_at.strftime("%H:%M:%S UTC")))
        };
        if is_waiting && asked_at.elapsed() >= PERIOD && problem.is_none() {
            problem = old("the daemon takes long to answer");
        }
        if let Some(answer) = answers.try_iter().last() {
            is_waiting = false;
            match answer {
                Ok(new) => (shown, problem) = (new, None),
                Err(CommandError { message, .. }) => problem = old(&message),
            }
        }
    }
}

/// What the user has chosen to see.
#[derive(Clone, Copy)]
struct Wanted {
    series: Series,
    /// `None`: if ranges tell nothing.
    by_pattern: Option<bool>,
}

/// Ranges are shown if there are no patterns of the present.
fn matrix(client: &Client, Wanted { series, by_pattern }: Wanted, times: &str) -> Result<(Answer, About)> {
    let ranges = Answer::parse(&client.get_ok(MATRIX_PATH, &format!("series={series}&{times}"))?).map_err(failed)?;
    if series != Series::Writes || !by_pattern.unwrap_or_else(|| rows::tell_nothing(client, &ranges, times)) {
        return Ok((ranges, About::default()));
    }
    let note = match rows::patterns(client, &format!("by=pattern&{times}"), &ranges) {
        Ok((patterns, about)) if rows::are_current(&patterns, &ranges) => return Ok((patterns, about.with_note(None))),
        Ok(_) => Some("the newest key patterns are not recorded; `keyviz-fanout status` says why".to_owned()),
        Err(advice) => advice,
    };
    Ok((ranges, About::default().with_note(note)))
}

fn look(client: &Client, wanted: Wanted) -> Result<(Look, Extras)> {
    let from = Timestamp::now().as_millisecond() - SHOWN_MS;
    let (matrix, about) = matrix(client, wanted, &format!("from_unix_ms={from}"))?;
    let answer = read_findings(&client.get_ok(FINDINGS_PATH, "")?)?;
    // Not every daemon knows this.
    let commands = client.get(COMMANDS_PATH, &format!("from_unix_ms={from}")).map(|(_, body)| body).unwrap_or_default();
    let commands = serde_json::from_slice::<CommandsAnswer>(&commands).ok();
    let times = commands.iter().flat_map(CommandsAnswer::slowest).map(|(name, ms)| (name.to_owned(), ms)).collect();
    let times_of = commands.as_ref().and_then(CommandsAnswer::only_of);
    let look = Look { findings: answer.released(), leaders: leaders(client, &matrix), matrix };
    Ok((look, Extras { times, times_of, assessment: Some(answer), about }))
}

fn next(series: Series) -> Series {
    let nth = ORDER.iter().position(|one| *one == series).unwrap_or_default();
    ORDER[(nth + 1) % ORDER.len()]
}

/// What the user wants.
enum Key {
    Quit,
    Next,
    Rows,
}

/// The whole terminal, until this is dropped.
struct Screen {
    size: (u16, u16),
    shown: Vec<(Style, String)>,
    is_terminated: Arc<AtomicBool>,
}

impl Screen {
    fn open() -> io::Result<Self> {
        let is_terminated = Arc::default();
        flag::register(SIGTERM, Arc::clone(&is_terminated))?;
        terminal::enable_raw_mode()?;
        // From here on, dropping it restores the terminal.
        let screen = Self { size: (0, 0), shown: Vec::new(), is_terminated };
        execute!(io::stdout(), EnterAlternateScreen, Hide)?;
        Ok(screen)
    }

    /// Shows the lines that `picture` makes for this width and height. Writes only those that have changed.
    fn draw(&mut self, picture: impl FnOnce((usize, usize)) -> Vec<(Style, String)>) -> io::Result<()> {
        let mut out = BufWriter::new(io::stdout().lock());
        let size = terminal::size()?;
        if size != self.size {
            queue!(out, Clear(ClearType::All))?;
            self.shown.clear();
            self.size = size;
        }
        let mut lines = picture((size.0.into(), size.1.into()));
        lines.resize(lines.len().max(self.shown.len()), (Style::Plain, String::new()));
        for (row, line) in (0..size.1).zip(&lines) {
            if self.shown.get(usize::from(row)) != Some(line) {
                queue!(out, MoveTo(0, row), Clear(ClearType::CurrentLine))?;
                print(line, &mut out)?;
            }
        }
        self.shown = lines;
        out.flush()
    }

    /// Waits a moment for a key.
    fn key(&self) -> io::Result<Option<Key>> {
        if self.is_terminated.load(Ordering::SeqCst) {
            return Ok(Some(Key::Quit));
        }
        if !event::poll(WAIT)? {
            return Ok(None);
        }
        let Event::Key(key) = event::read()? else { return Ok(None) };
        Ok(match key.code {
            KeyCode::Char('c') if key.modifiers.contains(KeyModifiers::CONTROL) => Some(Key::Quit),
            KeyCode::Char('q') | KeyCode::Esc => Some(Key::Quit),
            KeyCode::Char('s') => Some(Key::Next),
            KeyCode::Char('r') => Some(Key::Rows),
            _ => None,
        })
    }
}

impl Drop for Screen {
    fn drop(&mut self) {
        // If the terminal is gone, there is nothing to restore.
        let _ = execute!(io::stdout(), Show, LeaveAlternateScreen);
        let _ = terminal::disable_raw_mode();
    }
}

/// Each style also works without colours.
fn print((style, line): &(Style, String), out: &mut impl Write) -> io::Result<()> {
    match style {
        Style::Plain => {}
        Style::Title => queue!(out, SetAttribute(Attribute::Reverse))?,
        Style::Warning => queue!(out, SetAttribute(Attribute::Bold), SetForegroundColor(Color::Red))?,
        Style::Hint => queue!(out, SetAttribute(Attribute::Dim))?,
    }
    queue!(out, Print(line), SetAttribute(Attribute::Reset), ResetColor)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn s_shows_each_series_once() {
        let mut shown = vec![Series::default()];
        (0..4).for_each(|nth| shown.push(next(shown[nth])));
        assert_eq!(shown, [Series::Writes, Series::Reads, Series::WriteBytes, Series::ReadBytes, Series::Writes]);
    }
}
