//! Notes of people, such as "Deployed 4.2". The history keeps them.

use std::sync::Arc;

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
    history::{History, Notes, TIMES},
    matrix::first,
    nodes::{AskedFor, LATEST_MS},
    query::FindingsQuery,
};

/// The body of POST.
#[derive(Deserialize)]
struct NewNote {
    text: String,
    unix_ms: Option<i64>,
}

/// GET: who may read the history may read its notes.
pub(super) async fn list(access: Access, query: String) -> Result<Response, ApiError> {
    if let Some(answer) = access.ask_for_notes((Method::Get, Vec::new()), &query).await? {
        return Ok(passed_on(answer));
    }
    let notes = notes(&access, FindingsQuery::parse(&query)?).await?;
    Ok(serialized(&Notes { may_write: access.history_with_keys().await.is_ok(), ..notes }))
}

pub(super) async fn notes(access: &Access, query: FindingsQuery) -> Result<Notes, ApiError> {
    let history = access.history().await?.ok_or_else(no_history)?;
    let times = query.from_unix_ms.unwrap_or(TIMES.start)..query.to_unix_ms.unwrap_or(TIMES.end);
    // Other daemons delete what was deleted here.
    let is_copied = access.asked_for == Some(AskedFor::Daemon);
    let notes = history.run(move |store| {
        let deleted = if is_copied { store.deleted_notes()? } else { Vec::new() };
        Ok(Notes { notes: store.notes(&times)?, may_write: false, deleted })
    });
    Ok(notes.await?)
}

/// POST: adds a note, by default about now.
pub(super) async fn add(mut request: Request<State>) -> Result<Response, ApiError> {
    let body = json_body(&mut request).await?;
    let asked = access(&request)?.ask_for_notes((Method::Post, body.clone()), "").await?;
    if let Some(answer) = asked {
        return Ok(passed_on(answer));
    }
    let (history, now_ms, keep) = writable(&request).await?;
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
    let mut response = serialized(&history.run(move |store| store.add_note(unix_ms, text)).await?);
    response.set_status(StatusCode::Created);
    Ok(response)
}

/// DELETE: the note with the `id` in the query.
pub(super) async fn delete(request: Request<State>) -> Result<Response, ApiError> {
    check_origin(&request)?;
    let query = request.url().query().unwrap_or_default();
    if let Some(answer) = access(&request)?.ask_for_notes((Method::Delete, Vec::new()), query).await? {
        return Ok(passed_on(answer));
    }
    let (history, ..) = writable(&request).await?;
    let id = first(request.url().query().unwrap_or_default(), "id").unwrap_or_default();
    let number = id.parse().map_err(|_| ApiError::new(400, ErrorCode::InvalidQuery, "id must be that of a note"))?;
    if !history.run(move |store| store.delete_note(number)).await? {
        return Err(ApiError::not_found(format!("there is no note {id}")));
    }
    Ok(Response::new(StatusCode::NoContent))
}

/// The history for a caller with the role `full`, the time in the cluster, and how long notes are kept, in milliseconds.
async fn writable(request: &Request<State>) -> Result<(Arc<History>, i64, i64), ApiError> {
    let access = access(request)?;
    let history = access.history_with_keys().await?.ok_or_else(no_history)?;
    let snapshot = &access.active.snapshot;
    let keep = i64::try_from(snapshot.config.history.keep.as_millis()).unwrap_or(i64::MAX);
    Ok((history, snapshot.clock().now_ms(), keep))
}

fn no_history() -> ApiError {
    ApiError::not_found("notes are kept in the history, and this daemon has none; set history.dir")
}
