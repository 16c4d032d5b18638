//! Saves an incident, and shows a saved one.

use std::{io, sync::Arc};

use async_std::{
    channel::{self, SendError, Sender},
    task,
};
use bytes::Bytes;
use futures_util::TryStreamExt;
use jiff::Timestamp;
use tide::{Body, Request, Response, Server, StatusCode};

use super::{
    EXPORT_PATH, State, answer,
    error::{ApiError, ErrorCode, json},
    notes::notes,
    questions::{ask_local, context, find, find_signals, serialized},
};
use crate::{
    compare::COMPARE_PATH,
    daemon::Access,
    incident::{self, Incident},
    matrix::{MAX_ROWS, Series},
    query::{
        Assessment, CELL_PATH, COMMANDS_PATH, FINDINGS_PATH, FindingsQuery, SIGNALS_PATH, commands_answer,
        recorded_keys, recorded_patterns,
    },
    questions::{CLUSTER_PATH, Cluster, HOT_KEYS_PATH, MATRIX_PATH, MatrixQuery, selected_nodes},
    replication::NOTES_PATH,
    report::REPORT_PATH,
    signals::Selection,
};

const ONLY_THE_CLUSTER: &str =
    "a saved incident has no data of single nodes, no hot keys, no comparisons and no reports";

/// Only answers from a saved file have this header. It has the value `1`.
const SAVED_HEADER: &str = "X-Keyviz-Saved";

/// A part of the file, or why there are no more.
type Part = io::Result<Bytes>;

/// `/admin/api/v1/keyviz/export`: all series of a time range in one file.
///
/// The matrices are useful without the rest: if a node does not answer now, or if the caller may not see user keys.
pub(super) async fn export(access: Access, text: String) -> Result<Response, ApiError> {
    let mut query = MatrixQuery { by_key: false, ..MatrixQuery::parse(&text)? };
    let history = access.history().await?;
    let cluster = ask_local(&access, access.caller.clone(), Cluster).await.unwrap_or_default();
    let mut about = FindingsQuery { series: None, ..FindingsQuery::parse(&text)? };
    // With an end, what happened until now is known also if no node answers.
    about.to_unix_ms = about.to_unix_ms.or_else(|| Some(Timestamp::now().as_millisecond()));
    let findings = find(&access, about).await.ok().map(Assessment::without_baselines);
    let notes = notes(&access, about).await.ok();
    let (mut commands, mut signals, mut keys, mut patterns) = (None, None, None, None);
    if let Some(history) = history {
        if query.from_unix_ms.is_none() {
            // Without a start, save everything.
            let (_, times, _) = history.run(|store| store.facts()).await.unwrap_or_default();
            query.from_unix_ms = times.map(|(oldest, _)| oldest);
        }
        let wanted = Selection::of((query.from_unix_ms, query.to_unix_ms));
        // A copy does not keep the permit of its request, which the next ones may need.
        signals = find_signals(&access, &history, wanted).await.ok().map(|json| Bytes::from(json.concat()));
        if let Ok(context) = context(&access).await {
            commands = commands_answer(&context, &history, &query).await.ok().flatten();
            if access.history_with_keys().await.is_ok() {
                let query = MatrixQuery { by_key: true, series: Series::Writes, ..query };
                keys = recorded_keys(&context, &history, query, false).await.ok().flatten();
                let query = MatrixQuery { rows: MAX_ROWS, ..query };
                patterns = recorded_patterns(&context, &history, query).await.ok().flatten();
            }
        }
    }
    let known = [serde_json::to_value(findings), serde_json::to_value(commands), serde_json::to_value(notes)];
    let [findings, commands, notes] = known.map(Result::unwrap_or_default);
    let start = incident::start(&cluster, &findings, &commands, &notes);
    let ask = async move |series| -> Result<Vec<Bytes>, ApiError> {
        let answer = access.matrix(&access.active.snapshot, MatrixQuery { series, ..query }).await?;
        answer.as_ref().as_ref().map(|(parts, _)| parts.clone()).map_err(ApiError::from)
    };
    let [first, others @ ..] = Series::ALL;
    let [keys, patterns] = [keys, patterns].map(|matrix| matrix.unwrap_or_else(|| vec!["null".into()]));
    let keys = [keys, vec![incident::PATTERNS.into()], patterns].concat();
    let start = vec![start.into(), signals.unwrap_or_else(|| "null".into()), incident::KEYS.into()];
    let mut file = [start, keys, vec![incident::MATRICES.into()], ask(first).await?].concat();
    let (parts, sent) = channel::bounded(1);
    // Ask for the next series when the last one is sent. So there is never more than one in memory.
    task::spawn(async move {
        for series in others {
            send_all(&parts, file).await?;
            file = match ask(series).await {
                Ok(matrix) => [vec![",".into()], matrix].concat(),
                // The client notices that the file is cut short.
                Err(_) => return parts.send(Err(io::Error::other(format!("no node has told its {series}")))).await,
            };
        }
        file.push(incident::END.into());
        send_all(&parts, file).await
    });
    let mut response = json(StatusCode::Ok, Body::from_reader(Box::pin(sent).into_async_read(), None));
    let name = Timestamp::now().strftime("keyviz-%Y-%m-%dT%H%MZ.json");
    response.insert_header("Content-Disposition", format!("attachment; filename=\"{name}\""));
    Ok(response)
}

/// Fails if the client is gone.
async fn send_all(parts: &Sender<Part>, matrix: Vec<Bytes>) -> Result<(), SendError<Part>> {
    for part in matrix {
        parts.send(Ok(part)).await?;
    }
    Ok(())
}

/// Makes `app` answer from a saved file instead of asking nodes.
pub(crate) fn show_saved(app: &mut Server<State>, incident: Incident) {
    for (path, saved) in [
        (CLUSTER_PATH, &incident.cluster),
        (FINDINGS_PATH, &incident.findings),
        (COMMANDS_PATH, &incident.commands),
        (NOTES_PATH, &incident.notes),
        (CELL_PATH, &None),
        (COMPARE_PATH, &None),
        (REPORT_PATH, &None),
        (HOT_KEYS_PATH, &None),
        (EXPORT_PATH, &None),
    ] {
        let saved = saved.clone();
        let missing = || ApiError::not_found(ONLY_THE_CLUSTER).into_response();
        app.at(path).get(move |_| {
            let answer = saved.as_ref().map_or_else(missing, |saved| json(StatusCode::Ok, saved.get()));
            async { Ok(answer) }
        });
    }
    let incident = Arc::new(incident);
    let saved = Arc::clone(&incident);
    app.at(SIGNALS_PATH).get(move |request| {
        let incident = Arc::clone(&saved);
        answer(request, async move |request| {
            let wanted = Selection::parse(request.url().query().unwrap_or_default())?;
            let saved = incident.signals.as_ref().ok_or_else(|| ApiError::not_found("the file has no signals"))?;
            Ok(serialized(&wanted.apply(saved)))
        })
    });
    app.at(MATRIX_PATH).get(move |request| {
        let incident = Arc::clone(&incident);
        answer(request, |request| saved_matrix(request, incident))
    });
}

async fn saved_matrix(request: Request<State>, incident: Arc<Incident>) -> Result<Response, ApiError> {
    let text = request.url().query().unwrap_or_default();
    if !selected_nodes(text).is_empty() {
        return Err(ApiError::new(400, ErrorCode::InvalidQuery, ONLY_THE_CLUSTER));
    }
    let (query, by) = MatrixQuery::parse_by(text)?;
    let matrix = task::spawn_blocking(move || incident.matrix(&query, by)).await;
    let matrix = matrix.ok_or_else(|| ApiError::not_found("the file does not have this"))?;
    let mut response = json(StatusCode::Ok, matrix);
    response.insert_header(SAVED_HEADER, "1");
    Ok(response)
}
