//! `keyviz-fanout note`: adds, lists and deletes notes.

use std::{
    io::{self, Write},
    path::Path,
};

use jiff::Timestamp;
use serde_json::json;
use surf::http::Method;

use super::{
    Result,
    args::NoteArgs,
    client::Client,
    failed, misused,
    view::text::{lines, moment},
};
use crate::{
    history::{Notes, UserNote},
    replication::NOTES_PATH,
    session::Role,
    text::escape,
};

pub(super) fn note(args: &NoteArgs, config: Option<&Path>) -> Result {
    if let Some(meant) = command_in(&args.text).filter(|_| args.literal.is_empty()) {
        let text = args.text.join(" ");
        return Err(misused(format!(
            "note has no command {}; {meant}. To note this text: keyviz-fanout note -- {text}",
            args.text[0]
        )));
    }
    let text = [&args.text[..], &args.literal].concat();
    let is_list = text.is_empty() && args.delete.is_none();
    let client = Client::new(&args.daemon, if is_list { Role::ReadOnly } else { Role::Full }, config)?;
    if is_list {
        let body = client.get_ok(NOTES_PATH, "")?;
        let Notes { notes, .. } = serde_json::from_slice(&body).map_err(failed)?;
        let row = |note: &UserNote| [note.id.to_string(), moment(note.unix_ms), escape(&note.text).into_owned()];
        writeln!(io::stdout(), "{}", lines(["ID", "TIME", "NOTE"], notes.iter().map(row), &[]).join("\n"))?;
        return Ok(0);
    }
    let mut request = client.request(if args.delete.is_some() { Method::Delete } else { Method::Post }, NOTES_PATH);
    if let Some(id) = args.delete {
        request.url_mut().set_query(Some(&format!("id={id}")));
    } else {
        let unix_ms = args.at.map(|at| at.unix_ms(Timestamp::now()));
        request.set_body(json!({ "text": text.join(" "), "unix_ms": unix_ms }).to_string());
        request.insert_header("Content-Type", "application/json");
    }
    let (response, body) = client.send(request)?;
    if !response.status().is_success() {
        return Err(client.refused(response.status(), &body));
    }
    if let Ok(UserNote { id, unix_ms, .. }) = serde_json::from_slice(&body) {
        writeln!(io::stdout(), "noted at {}; `keyviz-fanout note --delete {id}` deletes it", moment(unix_ms))?;
    }
    Ok(0)
}

/// What to run instead, if these words are rather a command than a note.
fn command_in(words: &[String]) -> Option<String> {
    let (first, rest) = words.split_first()?;
    let is_id = |word: &String| word.trim_start_matches('#').parse::<u64>().is_ok();
    let meant = match (&*first.to_lowercase(), rest) {
        ("list" | "ls" | "show" | "all" | "get", rest) if rest.iter().all(|word| is_id(word) || word == "all") => {
            "`keyviz-fanout note` lists all notes".to_owned()
        }
        ("delete" | "del" | "rm" | "remove" | "clear" | "edit", rest)
            if rest.iter().all(|word| is_id(word) || word == "all") =>
        {
            let id = rest.first().filter(|id| is_id(id)).map_or("ID", |id| id.trim_start_matches('#'));
            format!("`keyviz-fanout note --delete {id}` deletes a note")
        }
        ("help" | "add" | "new", []) => "`keyviz-fanout note --help` says how to add a note".to_owned(),
        _ => return None,
    };
    Some(meant)
}
