//! `keyviz-fanout report`: the story of a finding, for a post-mortem.

use std::{
    io::{self, Write},
    path::Path,
};

use jiff::Timestamp;
use log::Level;
use percent_encoding::{AsciiSet, CONTROLS, percent_encode};
use url::form_urlencoded;

use super::{
    Result,
    args::ReportArgs,
    ask::{check_data, read_findings},
    client::Client,
    draft::{Draft, not_written},
    failed, misused, print_message,
    view::text::moment,
};
use crate::{
    findings::{Found, Severity, brief},
    matrix::first,
    query::FINDINGS_PATH,
    report::REPORT_PATH,
    session::Role,
    text::{escape, shell_word},
};

/// Old columns are so wide, milliseconds. So the one with a time can end that much later.
const WIDEST_MS: i64 = 600_000;

/// These signs of a file's name would end a link, or mean something else in it.
const NOT_IN_LINKS: &AsciiSet =
    &CONTROLS.add(b'<').add(b'>').add(b'\\').add(b'%').add(b'#').add(b'?').add(b'&').add(b':');

pub(super) fn report(args: &ReportArgs, config: Option<&Path>) -> Result {
    let client = Client::new(&args.daemon, Role::Full, config)?;
    let id = match &args.finding {
        // People also copy the link of the page.
        Some(link) => {
            link.split_once('#').and_then(|(_, state)| first(state, "finding")).unwrap_or_else(|| link.clone())
        }
        None => choose(args, &client)?,
    };
    let query =
        |format| form_urlencoded::Serializer::new(format!("format={format}")).append_pair("finding", &id).finish();
    let text = client.get_ok(REPORT_PATH, &query("markdown"))?;
    let Some(path) = &args.output else {
        io::stdout().write_all(&text)?;
        return Ok(0);
    };
    let picture = path.with_extension("svg");
    if picture == *path {
        return Err(misused("--output is the text, such as incident.md; the picture gets the same name with .svg"));
    }
    let name = percent_encode(picture.file_name().unwrap_or_default().as_encoded_bytes(), NOT_IN_LINKS);
    // The picture made of letters stays, because people copy the text without the file.
    let link = format!("\n![Traffic over time](<{name}>)\n\n```");
    let text = String::from_utf8_lossy(&text).replacen("\n```", &link, 1).into_bytes();
    let draft = |path: &Path, bytes: &[u8]| {
        let mut draft = Draft::for_user(path).map_err(not_written(path))?;
        draft.file.write_all(bytes).map(|()| draft).map_err(not_written(path))
    };
    // Neither file is replaced unless both can be written.
    let drafts = [draft(&picture, &client.get_ok(REPORT_PATH, &query("svg"))?)?, draft(path, &text)?];
    drafts.into_iter().try_for_each(|draft| draft.finish().map_err(not_written(path)))?;
    writeln!(io::stdout(), "saved {} and {}", path.display(), picture.display())?;
    Ok(0)
}

/// The newest warning. Also names the other findings, because somebody may mean one of these.
fn choose(args: &ReportArgs, client: &Client) -> Result<String> {
    let at = args.at.map(|at| at.unix_ms(Timestamp::now()));
    let query = at.map_or_else(String::new, |at| format!("from_unix_ms={at}&to_unix_ms={}", at + 1));
    let answer = read_findings(&client.get_ok(FINDINGS_PATH, &query)?)?;
    let all: Vec<&Found> = answer.incidents().collect();
    let mut warnings = all.iter().filter(|finding| finding.severity == Severity::Warning);
    // What began last before the given time is what somebody means.
    let newest = if at.is_some() { warnings.max_by_key(|finding| finding.since_unix_ms) } else { warnings.next() };
    let line = |finding: &&&Found| {
        format!(
            "  {}  {}\n    keyviz-fanout report {}",
            moment(finding.since_unix_ms),
            escape(&brief(finding)),
            shell_word(&answer.link(finding))
        )
    };
    let others: Vec<_> = all
        .iter()
        .filter(|other| newest.is_none_or(|newest| !std::ptr::eq(**other, *newest)))
        .take(10)
        .map(|other| line(&other))
        .collect();
    let others = others.join("\n");
    match newest {
        Some(newest) => {
            let message = format!("this report is about: {}. Others:\n{others}", escape(&brief(newest)));
            print_message(Level::Info, if others.is_empty() { "" } else { &message });
            Ok(answer.link(newest))
        }
        None if !others.is_empty() => Err(failed(format!("there was no warning. These can be reported:\n{others}"))),
        None => {
            if let Some(at) = at {
                check_data(client, (Some(at - WIDEST_MS), Some(at + WIDEST_MS)))?;
            }
            let when = at.map_or_else(|| "in the last 24 hours".to_owned(), |at| format!("at {}", moment(at)));
            Err(failed(format!("nothing was unusual {when}; --at finds what was unusual at another time")))
        }
    }
}
