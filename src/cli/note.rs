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
    failed,
    view::text::{lines, moment},
};
use crate::{
    history::{Notes, UserNote},
    replication::NOTES_PATH,
    session::Role,
    text::escape,
};

pub(super) fn note(args: &NoteArgs, config: Option<&Path>) -> Result {
    let is_list = args.text.is_empty() && args.delete.is_none();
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
        request.set_body(json!({ "text": args.text.join(" "), "unix_ms": unix_ms }).to_string());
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
