//! Notes of people, such as "Deployed 4.2". The history keeps them.

use std::sync::Arc;

use jiff::Timestamp;
use serde::Deserialize;
use tide::{Request, Response, StatusCode, http::Method};

use super::{
    State, access,
    error::{ApiError, ErrorCode},
    passed_on,
    questions::serialized,
    sign_in::{check_origin, json_body},
};
use crate::{
    daemon::Access,
    history::{History, NOTE_IDS, NoteSet, Notes, TIMES, UserNote},
    matrix::first,
    nodes::{AskedFor, LATEST_MS},
    query::FindingsQuery,
    replication::{ALL, GET},
};

/// The body of POST.
#[derive(Deserialize)]
struct NewNote {
    text: String,
    unix_ms: Option<i64>,
    /// Only other daemons send this and the next field.
    id: Option<serde_json::Value>,
    #[serde(default)]
    deleted: bool,
}

/// Version 0.1.0 counted its notes from 1. The numbers that come from the clock are far above this.
const COUNTED: i64 = 1 << 32;

/// GET: who may read the history may read its notes.
pub(super) async fn list(access: Access, query: String) -> Result<Response, ApiError> {
    if let Some(answer) = access.ask_for_notes(GET, &query).await? {
        return Ok(passed_on(answer));
    }
    if access.asked_for == Some(AskedFor::Daemon) {
        let notes = access.history().await?.ok_or_else(no_history)?.run(|store| store.note_set()).await?;
        return Ok(serialized(&if first(&query, ALL).is_some() { notes.to_copy() } else { notes.to_earlier() }));
    }
    let notes = notes(&access, FindingsQuery::parse(&query)?).await?;
    Ok(serialized(&Notes { may_write: access.history_with_keys().await.is_ok(), ..notes }))
}

pub(super) async fn notes(access: &Access, query: FindingsQuery) -> Result<Notes, ApiError> {
    let history = access.history().await?.ok_or_else(no_history)?;
    let times = query.from_unix_ms.unwrap_or(TIMES.start)..query.to_unix_ms.unwrap_or(TIMES.end);
    Ok(Notes { notes: history.run(move |store| store.notes(&times)).await?, ..Notes::default() })
}

/// POST: adds a note, by default about now.
pub(super) async fn add(mut request: Request<State>) -> Result<Response, ApiError> {
    let body = json_body(&mut request).await?;
    let access = access(&request)?;
    if let Some(answer) =
        access.ask_for_notes((Method::Post, with_time(&body, access.active.snapshot.clock().now_ms())), "").await?
    {
        return Ok(passed_on(answer));
    }
    let (history, now_ms, keep) = writable(&access).await?;
    let invalid = |message| ApiError::new(400, ErrorCode::InvalidQuery, message);
    let note: NewNote = serde_json::from_slice(&body)
        .map_err(|error| invalid(format!("the body must be like {{\"text\": \"Deployed 4.2\"}}: {error}")))?;
    // A note is one line, in a table and on the time axis.
    let text = note.text.split_whitespace().collect::<Vec<_>>().join(" ");
    if text.is_empty() {
        return Err(invalid("text: a note can't be empty".to_owned()));
    }
    let unix_ms = note.unix_ms.unwrap_or(now_ms);
    if !(now_ms.saturating_sub(keep)..=now_ms.saturating_add(LATEST_MS)).contains(&unix_ms) {
        let message = format!("unix_ms: {unix_ms} is in the future, or older than history.keep; it is {now_ms} now");
        return Err(invalid(message));
    }
    let stored = match note.id.and_then(|id| id.as_i64()).filter(|_| access.asked_for == Some(AskedFor::Daemon)) {
        Some(id) => {
            let copy = UserNote { id, unix_ms, text };
            let sent = copy.clone();
            edit(&history, move |notes| notes.insert(copy, note.deleted)).await?;
            sent
        }
        None => write(&access, &history, unix_ms, text).await?,
    };
    let mut response = serialized(&stored);
    response.set_status(StatusCode::Created);
    Ok(response)
}

/// If a daemon stalls, the note goes to the next one, too. With the same time, they have one note and not two.
fn with_time(body: &[u8], now_ms: i64) -> Vec<u8> {
    let Ok(serde_json::Value::Object(mut note)) = serde_json::from_slice(body) else { return body.to_vec() };
    if note.get("unix_ms").is_none_or(serde_json::Value::is_null) {
        note.insert("unix_ms".to_owned(), now_ms.into());
    }
    serde_json::to_vec(&note).unwrap_or_default()
}

async fn write(access: &Access, history: &Arc<History>, unix_ms: i64, text: String) -> Result<UserNote, ApiError> {
    // Numbers grow with the time, and differ on two hosts within the same millisecond. They fit until the year 2109.
    let number = (Timestamp::now().as_millisecond() << 10 | fastrand::i64(0..1 << 10)).clamp(COUNTED, NOTE_IDS.end / 2);
    let added = edit(history, move |notes| notes.add(number, unix_ms, text)).await?;
    access.share_notes().await;
    // Another daemon can have the same note.
    edit(history, move |notes| notes.find(added.unix_ms, &added.text).unwrap_or(added)).await
}

/// DELETE: the note with the `id` in the query.
pub(super) async fn delete(request: Request<State>) -> Result<Response, ApiError> {
    check_origin(&request)?;
    let (access, query) = (access(&request)?, request.url().query().unwrap_or_default());
    if let Some(answer) = access.ask_for_notes((Method::Delete, Vec::new()), query).await? {
        return Ok(passed_on(answer));
    }
    let (history, ..) = writable(&access).await?;
    let id = first(query, "id").and_then(|id| id.parse().ok());
    let id = id.ok_or_else(|| ApiError::new(400, ErrorCode::InvalidQuery, "id must be that of a note"))?;
    if access.asked_for == Some(AskedFor::Daemon) {
        edit(&history, move |notes| notes.delete_once(id)).await?;
        return Ok(Response::new(StatusCode::NoContent));
    }
    // Another daemon may know this note, or another one with its number.
    access.share_notes().await;
    if !edit(&history, move |notes| notes.delete(id)).await? {
        let why = if id < COUNTED { ", or two hosts have given this number to different notes" } else { "" };
        return Err(ApiError::not_found(format!("there is no note {id}{why}; `keyviz-fanout note` lists the ids")));
    }
    access.share_notes().await;
    Ok(Response::new(StatusCode::NoContent))
}

async fn edit<T: Send + 'static>(
    history: &Arc<History>,
    change: impl FnOnce(&mut NoteSet) -> T + Send + 'static,
) -> Result<T, ApiError> {
    Ok(history.run(|store| store.edit_notes(change)).await?)
}

/// The history for a caller with the role `full`, the time in the cluster, and how long notes are kept, in milliseconds.
async fn writable(access: &Access) -> Result<(Arc<History>, i64, i64), ApiError> {
    let history = access.history_with_keys().await?.ok_or_else(no_history)?;
    let snapshot = &access.active.snapshot;
    let keep = i64::try_from(snapshot.config.history.keep.as_millis()).unwrap_or(i64::MAX);
    Ok((history, snapshot.clock().now_ms(), keep))
}

fn no_history() -> ApiError {
    ApiError::not_found("notes are kept in the history, and this daemon has none; set history.dir")
}
