//! The paths that ask nodes or the history. Each handler gets an [`Access`], which has only what its caller may see.

use std::sync::Arc;

use bytes::Bytes;
use serde::Serialize;
use tide::{Request, Response, StatusCode};

use super::{
    RESPONDED_HEADER, State, access, answer, compression,
    error::{ApiError, ErrorCode, json},
};
use crate::{
    compare::{ComparisonQuery, comparison},
    daemon::{Access, Denied},
    history::History,
    matrix::{By, InvalidQuery, first},
    node_metrics::Counters,
    nodes::{Answers, AskedFor, Caller, Context, Failure, Question, Reason, Snapshot},
    query::{
        AboutKeys, Assessment, CellQuery, FindingsQuery, NoCell, cluster_cell, cluster_findings, commands_answer,
        recorded_hot_keys, recorded_keys, recorded_patterns, recorded_signals,
    },
    questions::{
        Cluster, HOTKEYS_DISABLED, HotKeys, HotKeysQuery, InvalidHotKeysQuery, MatrixQuery, NO_SNAPSHOT, NoHotKeys,
        NoMatrix, OwnHotKeys, OwnMatrix, hot_keys, selected_nodes,
    },
    replication::copy_for_daemon,
    signals::Selection,
};

/// Answers a path of your own with what all nodes answer to `Q`. `A` combines their answers.
///
/// Add it to the result of [`app`](super::app): `app.at("/tables").get(ask_all::<Tables, ClusterTables>)`. If another daemon
/// asks, it gets the answer of this host's node alone. Otherwise, nodes would count twice.
pub async fn ask_all<Q, A>(request: Request<State>) -> tide::Result
where
    Q: Question<Answer: Serialize> + Default,
    A: From<Answers<Q::Answer>> + Serialize,
{
    let run = async |request: Request<State>| {
        let access = access(&request)?;
        if access.is_for_daemon() {
            return Ok(serialized(&ask_local(&access, access.caller.clone(), Q::default()).await?));
        }
        let answers = context(&access).await?.ask(Q::default()).await;
        if answers.refused.is_some() || answers.nodes.iter().all(|node| node.answer.is_none()) {
            return Err(ApiError::from(&NoMatrix::from(answers)));
        }
        Ok(serialized(&A::from(answers)))
    };
    answer(request, run).await
}

/// `/admin/api/v1/keyviz/matrix`
pub(super) async fn matrix(access: Access, text: String) -> Result<Response, ApiError> {
    let (query, by) = MatrixQuery::parse_by(&text)?;
    if access.is_for_daemon() {
        let own = ask_local(&access, access.caller.clone(), OwnMatrix(query.as_asked())).await?;
        return Ok(in_parts(vec![own]));
    }
    if by != By::Range && !selected_nodes(&text).is_empty() {
        return Err(InvalidQuery(
            "keys and patterns are recorded for the whole cluster; remove node, or use by=range".to_owned(),
        )
        .into());
    }
    if by == By::Pattern {
        let (context, history) = recorded_for(&access).await?;
        let patterns = recorded_patterns(&context, &history, query).await;
        let patterns = patterns.map_err(|why| ApiError::not_reserved(&context.snapshot, &why))?;
        return patterns.map(in_parts).ok_or_else(|| no_recorded_patterns(&access));
    }
    if by == By::Key {
        let (context, history) = recorded_for(&access).await?;
        let keys = recorded_keys(&context, &history, query, access.asked_for == Some(AskedFor::Daemon)).await;
        let keys = keys.map_err(|why| ApiError::not_reserved(&context.snapshot, &why))?;
        return keys.map(in_parts).ok_or_else(|| no_recorded_keys(&access));
    }
    let snapshot = selected(&access, &selected_nodes(&text)).await?;
    let answer = access.matrix(&snapshot, query).await?;
    let (mut response, block) = match &*answer {
        Err(NoMatrix { refused: Some(status), .. }) => return Err(Denied::by_nodes(*status).into()),
        Err(none) => (ApiError::from(none).into_response(), &none.block),
        Ok((_, block)) if query.require_all && !block.complete => {
            let missing = match &block.unlisted[..] {
                [] => String::new(),
                unlisted => format!(" and {} not asked", unlisted.join(", ")),
            };
            let (responded, expected) = (block.responded, block.expected);
            let message = format!("{responded} of {expected} nodes answered{missing}, but the request has require=all");
            let error = ApiError::new(503, ErrorCode::Incomplete, message).with_fanout(block.clone());
            (error.into_response(), block)
        }
        Ok((parts, block)) => (in_parts(parts.clone()), block),
    };
    response.insert_header(RESPONDED_HEADER, format!("{}/{}", block.responded, block.expected));
    Ok(response)
}

/// The nodes to ask: those with these names, or all.
async fn selected(access: &Access, names: &[String]) -> Result<Arc<Snapshot>, ApiError> {
    let all = &access.active.snapshot;
    if names.is_empty() {
        return Ok(Arc::clone(all));
    }
    // A name can be the id of a node that was not asked for it yet.
    Context::for_single_nodes(all, access.caller.clone()).ask_for_ids().await;
    match all.select(names) {
        Ok(selected) => Ok(selected),
        Err(unknown) => {
            // Only those who may read get to know the names of the nodes.
            access.permit().await?;
            Err(ApiError::new(400, ErrorCode::InvalidQuery, unknown.to_string()))
        }
    }
}

/// `/admin/api/v1/keyviz/cell`
pub(super) async fn cell(access: Access, query: String) -> Result<Response, ApiError> {
    let query = CellQuery::parse(&query)?;
    let (history, context) = if access.is_for_daemon() {
        // The history is about all nodes together.
        let local = access.active.snapshot.select_local().ok_or_else(no_local_node)?;
        (None, Context::for_single_nodes(&local, access.caller.clone()))
    } else {
        (access.history().await?, context(&access).await?)
    };
    match cluster_cell(&context, history.as_ref(), query).await {
        Ok(parts) => Ok(in_parts(parts)),
        Err(NoCell::NoMatrix(none)) => Err((&none).into()),
        Err(NoCell::Unknown(block)) => {
            let message = "no node reported such a cell; take bucket_id, column_unix_ms and step_ms from the same matrix \
                           (a range has no cells at times when it had no traffic)";
            Err(ApiError::not_found(message).with_fanout(block))
        }
    }
}

/// `/admin/api/v1/keyviz/compare`
pub(super) async fn compare(access: Access, query: String) -> Result<Response, ApiError> {
    let query = ComparisonQuery::parse(&query)?;
    let history = access.history().await?;
    let history = history.ok_or_else(|| ApiError::not_found("only recorded times can be compared; set history.dir"))?;
    let may_see_keys = match access.history_with_keys().await {
        Err(denied) if query.by_pattern => return Err(denied.into()),
        allowed => allowed.is_ok(),
    };
    let context = context(&access).await?;
    let answer = comparison(&context, &history, query, may_see_keys).await;
    Ok(in_parts(answer.map_err(|why| ApiError::not_reserved(&context.snapshot, &why))?))
}

/// `/admin/api/v1/keyviz/findings`
pub(super) async fn findings(access: Access, query: String) -> Result<Response, ApiError> {
    // Many daemons ask. If each of them started a search, nodes would have much to do.
    if access.asked_for == Some(AskedFor::Daemon) {
        let latest = access.latest_findings().await?.ok_or_else(|| ApiError::not_found("there are no findings yet"))?;
        return Ok(serialized(&Assessment::clone(&latest).without_baselines()));
    }
    let (has_baselines, is_recent) = (switch(&query, "baselines")?, switch(&query, "recent")?);
    let query = FindingsQuery::parse(&query)?;
    let answer = if is_recent {
        // They are those of the last day, and name user keys. Who wants others, or may not see keys, has to wait for a search.
        let latest = access.latest_findings().await.ok().flatten().filter(|_| query == FindingsQuery::default());
        let Some(latest) = latest else {
            access.history().await?;
            return Ok(Response::new(StatusCode::NoContent));
        };
        Assessment::clone(&latest)
    } else {
        find(&access, query).await?
    };
    Ok(serialized(&if has_baselines { answer } else { answer.without_baselines() }))
}

fn switch(query: &str, name: &str) -> Result<bool, InvalidQuery> {
    let value = first(query, name).map_or(Ok(false), |text| text.parse());
    value.map_err(|_| InvalidQuery(format!("{name} must be true or false")))
}

/// Only those who may see user keys get them.
pub(super) async fn find(access: &Access, query: FindingsQuery) -> Result<Assessment, ApiError> {
    let history = access.history().await?;
    let may_see_keys = history.is_some() && access.history_with_keys().await.is_ok();
    let context = context(access).await?;
    let findings = cluster_findings(&context, (history.as_ref(), access.earlier_days()), query, may_see_keys).await;
    findings.map_err(|none| {
        let (error, nodes) = (ApiError::from(&none), &none.block.nodes);
        let is_outage = nodes.iter().any(|node| node.reason.is_some_and(Reason::is_outage));
        if is_outage && none.refused.is_none() && history.is_some() && query.to_unix_ms.is_none() {
            error.with_step("`keyviz-fanout findings --to 0s` tells what was last seen")
        } else {
            error
        }
    })
}

/// `/admin/api/v1/keyviz/history`: for other daemons that record. Only they know what to do with it.
pub(super) async fn history(access: Access, query: String) -> Result<Response, ApiError> {
    let missing = || ApiError::not_found("this is not recorded here");
    let history = access.history_with_keys().await?.ok_or_else(missing)?;
    let context = context(&access).await?;
    let copy = copy_for_daemon(&context, &history, &query).await?;
    Ok(json(StatusCode::Ok, copy.ok_or_else(missing)?))
}

/// `/admin/api/v1/keyviz/commands`
pub(super) async fn commands(access: Access, query: String) -> Result<Response, ApiError> {
    let missing =
        || ApiError::not_found("no commands are recorded for this time; this needs history.dir and node_metrics.url");
    let history = access.history().await?;
    let query = MatrixQuery::parse(&format!("by=&{query}"))?;
    let (history, context) = (history.ok_or_else(missing)?, context(&access).await?);
    let answer = commands_answer(&context, &history, &query).await;
    let answer = answer.map_err(|why| ApiError::not_reserved(&context.snapshot, &why))?;
    Ok(serialized(&answer.ok_or_else(missing)?))
}

/// `/admin/api/v1/keyviz/signals`
pub(super) async fn signals(access: Access, query: String) -> Result<Response, ApiError> {
    let (wanted, history) = (Selection::parse(&query)?, access.history().await?);
    let history =
        history.ok_or_else(|| ApiError::not_found("signals are made of what is recorded; set history.dir"))?;
    Ok(in_parts(find_signals(&access, &history, wanted).await?))
}

/// The signals as JSON. Only those who may see user keys get them.
pub(super) async fn find_signals(
    access: &Access,
    history: &Arc<History>,
    wanted: Selection,
) -> Result<Vec<Bytes>, ApiError> {
    let wanted = if wanted.names_user_keys() {
        access.history_with_keys().await.map(|_| wanted)?
    } else if wanted.kinds.is_empty() && access.history_with_keys().await.is_ok() {
        wanted
    } else {
        wanted.without_user_keys()
    };
    let context = context(access).await?;
    let found = recorded_signals(&context, history, &wanted).await;
    let (signals, _memory) = found.map_err(|why| ApiError::not_reserved(&context.snapshot, &why))?;
    let json = context.compute(move || serde_json::to_vec(&signals).unwrap_or_default()).await;
    Ok(context.permit.memory().hold(vec![json.into()]))
}

/// `/admin/api/v1/keyviz/counters`: those of the node on this host, for daemons that can't reach its metrics.
pub(super) async fn counters(access: Access, _: String) -> Result<Response, ApiError> {
    let missing = || ApiError::not_found("this daemon does not read the metrics of its node; set node_metrics.url");
    let metrics = access.own_metrics().await?.ok_or_else(missing)?;
    let counters = metrics.and_then(|metrics| Counters::try_from(metrics).map_err(|error| error.to_string()));
    Ok(serialized(&counters.map_err(|why| ApiError::new(503, ErrorCode::LocalUnavailable, why))?))
}

/// `/admin/api/v1/cluster`: the local node's answer, passed on. So other daemons can use this one in place of its node.
pub(super) async fn cluster(access: Access, _: String) -> Result<Response, ApiError> {
    Ok(serialized(&ask_local(&access, access.caller.clone(), Cluster).await?))
}

/// `/admin/api/v1/keyviz/hotkeys`
pub(super) async fn hot_keys_of_row(access: Access, query: String) -> Result<Response, ApiError> {
    /// The hot keys, and what turns their counts into rates.
    #[derive(Serialize)]
    struct WithStep {
        #[serde(flatten)]
        keys: HotKeys,
        /// How long the nodes' windows are. Left out if it is not known yet, or not the same on all nodes.
        #[serde(skip_serializing_if = "Option::is_none")]
        step_ms: Option<i64>,
        /// Only for keys from the history.
        #[serde(flatten)]
        about: Option<AboutKeys>,
    }

    let caller = access.full_caller()?;
    let query = HotKeysQuery::parse(&query)?;
    if access.is_for_daemon() {
        let own = ask_local(&access, caller, OwnHotKeys(query)).await?;
        return own.map(|own| in_parts(vec![own])).map_err(|failure| keys_refused(&failure));
    }
    if query.times.is_some() {
        let (context, history) = recorded_for(&access).await?;
        let keys = recorded_hot_keys(&context, &history, query).await;
        let keys = keys.map_err(|why| ApiError::not_reserved(&context.snapshot, &why))?;
        let (keys, about) = keys.ok_or_else(|| no_recorded_keys(&access))?;
        return Ok(serialized(&WithStep { keys, step_ms: None, about: Some(about) }));
    }
    // Everything but the hot keys is asked for with a session that may only read.
    let context = context(&access).await?;
    let keys = hot_keys(&context, &Arc::new(caller), query).await?;
    let mut steps = context.snapshot.all().filter_map(|node| node.state.get().own_step_ms);
    let step_ms = steps.next().filter(|first| steps.all(|step| step == *first));
    let json = serde_json::to_vec(&WithStep { keys, step_ms, about: None }).unwrap_or_default();
    Ok(in_parts(context.permit.memory().hold(vec![json.into()])))
}

impl From<InvalidHotKeysQuery> for ApiError {
    fn from(error: InvalidHotKeysQuery) -> Self {
        match error {
            InvalidHotKeysQuery::Invalid(error) => error.into(),
            InvalidHotKeysQuery::Virtual(_) => Self::new(404, ErrorCode::NoSnapshot, error.to_string()),
        }
    }
}

impl From<NoHotKeys> for ApiError {
    fn from(NoHotKeys { refused, error, block }: NoHotKeys) -> Self {
        let error = match (refused, error) {
            (Some(403), _) => return Denied::NEEDS_FULL_ROLE.into(),
            (Some(status), _) => return Denied::by_nodes(status).into(),
            (None, Some(failure)) => keys_refused(&failure),
            (None, None) => {
                let message = "no node has told the hot keys of this row; `keyviz-fanout status` says why";
                Self::new(503, ErrorCode::NoNodeAnswered, message)
            }
        };
        error.with_fanout(block)
    }
}

/// An error that nodes gave to the question for hot keys.
fn keys_refused(failure: &Failure) -> ApiError {
    let said = failure.said.as_ref().unwrap_or(&failure.message);
    match (failure.status, failure.code.as_deref()) {
        (_, Some(NO_SNAPSHOT)) => ApiError::new(404, ErrorCode::NoSnapshot, said),
        (_, Some(HOTKEYS_DISABLED)) => {
            let message = "the nodes do not count single keys; start them with --keyvizHotKeysEnabled";
            ApiError::new(503, ErrorCode::HotkeysDisabled, message)
        }
        (Some(400), Some(code)) => ApiError::new(400, code, said),
        _ => {
            let message = format!("the nodes can't tell hot keys: {}", failure.message);
            ApiError::new(503, ErrorCode::NoNodeAnswered, message)
        }
    }
}

/// The history, if the caller may see user keys.
async fn recorded_for(access: &Access) -> Result<(Context, Arc<History>), ApiError> {
    let history = access.history_with_keys().await?.ok_or_else(|| {
        ApiError::not_found("nodes know only the hot keys of their newest window; for other times, set history.dir")
    })?;
    Ok((context(access).await?, history))
}

fn no_recorded_keys(access: &Access) -> ApiError {
    let why = access.hot_keys_error().map_or_else(String::new, |why| format!("; the last attempt failed: {why}"));
    let message =
        format!("no hot keys are recorded for this time; only those of the eight rows with the most writes are{why}");
    ApiError::new(404, ErrorCode::NoSnapshot, message)
}

fn no_recorded_patterns(access: &Access) -> ApiError {
    let why = access.hot_keys_error().map_or_else(String::new, |why| format!("; the last attempt failed: {why}"));
    let message = format!(
        "no key patterns are recorded for this time; they need history.hot_keys, and earlier versions recorded only by=key{why}"
    );
    ApiError::new(404, ErrorCode::NoSnapshot, message)
}

/// For asking all nodes. Waits until the request may run.
pub(super) async fn context(access: &Access) -> Result<Context, ApiError> {
    let snapshot = &access.active.snapshot;
    Context::new(snapshot, access.caller.clone()).await.map_err(|failure| ApiError::not_asked(snapshot, &failure))
}

/// Asks only the local node.
pub(super) async fn ask_local<Q: Question>(
    access: &Access,
    caller: Caller,
    question: Q,
) -> Result<Q::Answer, ApiError> {
    let snapshot = &access.active.snapshot;
    let local = snapshot.local.as_ref().ok_or_else(no_local_node)?;
    let answer = Context::for_single_nodes(snapshot, caller).ask_one(local, &question).await;
    answer.map_err(|failure| ApiError::local(&failure))
}

fn no_local_node() -> ApiError {
    let message = "there is no node on this host (local.source is \"none\")";
    ApiError::new(503, ErrorCode::KeyvizDisabled, message)
}

pub(super) fn serialized(answer: &impl Serialize) -> Response {
    json(StatusCode::Ok, serde_json::to_vec(answer).unwrap_or_default())
}

/// The JSON is sent in these parts.
fn in_parts(parts: Vec<Bytes>) -> Response {
    json(StatusCode::Ok, compression::in_parts(parts))
}
