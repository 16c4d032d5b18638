//! Signing in and out. The local node does both, because it knows the access keys. While it is down, another node does:
//! all of them know the same keys and accept each other's sessions. The node's cookies are passed on, and the browser
//! stores them for this daemon's host name.
//!
//! Bodies and cookies are secret. They are never logged.

use std::{
    net::Ipv4Addr,
    time::{Duration, Instant},
};

use async_std::future::timeout;
use futures_util::AsyncReadExt;
use serde::{Deserialize, de::IgnoredAny};
use tide::{
    Request, Response,
    http::{self, Url, headers::HeaderValue},
};

use super::{
    LOGIN_PATH, LOGOUT_PATH, State, active,
    error::{ApiError, ErrorCode, json},
    guard,
    hosts::is_loopback,
    peer_ip, prefix, session,
};
use crate::{
    config::AuthMode,
    nodes::{Caller, Context, Credentials, Endpoint, NodeError, Reason, Redactor},
};

/// Most bytes of a request's body.
const MAX_BODY: u64 = 4096;
/// How long a client may take to send it.
const BODY_TIMEOUT: Duration = Duration::from_secs(10);
/// Must have the value of the cookie `admin_csrf`. Other websites can't read that cookie.
const CSRF_HEADER: &str = "X-Admin-CSRF";
const JSON: &str = "application/json";
/// The cookies that a node sets.
const COOKIES: [&str; 2] = ["admin_session", "admin_csrf"];

/// The body of a login.
#[derive(Deserialize)]
struct Keys {
    secret_key: String,
}

/// `/admin/api/v1/auth/login`
pub(super) async fn login(mut request: Request<State>) -> Result<Response, ApiError> {
    let body = json_body(&mut request).await?;
    let context = context(&request, Credentials::default())?;
    let nodes = nodes(&context)?;
    // `X-Forwarded-For` does not count, because every client can send it.
    let client = peer_ip(&request).unwrap_or(Ipv4Addr::UNSPECIFIED.into());
    if let Err(wait) = request.state().sign_ins.admit(client, Instant::now()) {
        let seconds = wait.as_secs() + 1;
        let message = format!("too many attempts to sign in; try again in {seconds} seconds");
        let mut response = ApiError::new(429, ErrorCode::RateLimited, message).into_response();
        response.insert_header("Retry-After", seconds.to_string());
        return Ok(response);
    }
    // The node may repeat the key in an error. If this can't be read, the node can't read it either.
    let keys: Option<Keys> = serde_json::from_slice(&body).ok();
    let redactor = Redactor::new(keys.iter().map(|keys| &keys.secret_key));
    let answer = post(&nodes, LOGIN_PATH, ("Content-Type", JSON), &body, &context, &redactor).await;
    if answer.as_ref().is_err_and(|unanswered| !unanswered.reached_a_node) {
        request.state().sign_ins.take_back(client);
    }
    answer.map(|response| below_prefix(response, &request)).map_err(|unanswered| unanswered.error)
}

/// `/admin/api/v1/auth/logout`
pub(super) async fn logout(mut request: Request<State>) -> Result<Response, ApiError> {
    check_origin(&request)?;
    // The node needs no body.
    body(&mut request).await?;
    let context = context(&request, session(&request))?;
    let csrf = request.header(CSRF_HEADER).map_or("", |values| values.last().as_str());
    let (mut nodes, redactor) = (nodes(&context)?, context.caller.credentials.redactor());
    if context.snapshot.config.auth.mode == AuthMode::Mint {
        // No user's session leaves this host.
        nodes.truncate(1);
    }
    let answer = post(&nodes, LOGOUT_PATH, (CSRF_HEADER, csrf), &[], &context, &redactor).await;
    answer.map(|response| below_prefix(response, &request)).map_err(|unanswered| unanswered.error)
}

/// Moves the cookies to the path at which the browser sees this daemon.
fn below_prefix(mut response: Response, request: &Request<State>) -> Response {
    let prefix = prefix::of(request);
    for cookie in response.remove_header("Set-Cookie").iter().flatten() {
        response.append_header("Set-Cookie", prefix::moved_cookie(cookie.as_str(), &prefix));
    }
    response
}

/// The JSON that a client sends. Refuses requests from other websites.
pub(super) async fn json_body(request: &mut Request<State>) -> Result<Vec<u8>, ApiError> {
    check_origin(request)?;
    let media = request.header("Content-Type").map_or("", |values| values.last().as_str());
    if !media.split(';').next().is_some_and(|media| media.trim().eq_ignore_ascii_case(JSON)) {
        let message = format!("the body must be JSON, with the header Content-Type: {JSON}");
        return Err(ApiError::new(415, ErrorCode::UnsupportedMediaType, message));
    }
    body(request).await
}

/// Refuses requests from other websites.
pub(super) fn check_origin(request: &Request<State>) -> Result<(), ApiError> {
    let ours = request.url().host_str();
    // A proxy may change scheme and port, so only the host is compared.
    let is_ours = |origin: &HeaderValue| Url::parse(origin.as_str()).is_ok_and(|origin| origin.host_str() == ours);
    if request.header("Origin").into_iter().flatten().all(is_ours) {
        return Ok(());
    }
    let message = "this request comes from another website; if there is a proxy, it must not change the Host header";
    Err(ApiError::new(403, ErrorCode::Forbidden, message))
}

/// Reads the body of `request`.
async fn body(request: &mut Request<State>) -> Result<Vec<u8>, ApiError> {
    let (mut body, mut sent) = (Vec::new(), request.take_body().take(MAX_BODY + 1));
    let read = timeout(BODY_TIMEOUT, sent.read_to_end(&mut body)).await;
    if body.len() as u64 > MAX_BODY {
        let message = format!("the body has more than {MAX_BODY} bytes");
        return Err(ApiError::new(413, ErrorCode::PayloadTooLarge, message));
    }
    match read {
        Ok(Ok(_)) => Ok(body),
        _ => Err(ApiError::new(400, ErrorCode::InvalidQuery, "the body of the request did not arrive")),
    }
}

/// For calls to nodes that send these cookies.
fn context(request: &Request<State>, credentials: Credentials) -> Result<Context, ApiError> {
    let caller = Caller { credentials, guard: guard(request)?, ..Caller::default() };
    Ok(Context::for_single_nodes(&active(request).snapshot, caller))
}

/// The nodes that may sign the user in or out, in the order in which they are tried: the local one, then the others.
fn nodes(context: &Context) -> Result<Vec<Endpoint>, ApiError> {
    let message = "this daemon has no node to sign in at; set local.source to \"http\", and local.url to the admin \
                   address of a node";
    let snapshot = &context.snapshot;
    let local = snapshot.local.as_ref().and_then(|local| local.endpoint());
    let local = local.ok_or_else(|| ApiError::new(503, ErrorCode::LocalUnavailable, message))?;
    let mut nodes = vec![local.clone()];
    // If another daemon asks, it wants this host's node only.
    if context.caller.guard.is_none() {
        let others = snapshot.others().into_iter().filter(|peer| !peer.state.get().breaker.is_open());
        let others = others.filter_map(|peer| peer.endpoint().cloned());
        nodes.extend(others.filter(|other| may_get_secrets(other, snapshot.config.auth.mode)));
    }
    Ok(nodes)
}

/// Whether the secrets of users may be sent to a node on another host. With `"forward"`, it gets their sessions anyway. Who
/// chose `"mint"` may not trust the network, so there only an encrypted connection will do.
fn may_get_secrets(other: &Endpoint, mode: AuthMode) -> bool {
    mode != AuthMode::Mint || other.url.scheme() == "https" || is_loopback(other.url.host().as_ref())
}

/// No node could sign the user in or out.
struct Unanswered {
    /// What the local node did.
    error: ApiError,
    /// False if all nodes refused the connection.
    reached_a_node: bool,
}

/// Sends the same request to one node after the other, until one decides.
async fn post(
    nodes: &[Endpoint],
    path: &str,
    header: (&str, &str),
    body: &[u8],
    context: &Context,
    redactor: &Redactor,
) -> Result<Response, Unanswered> {
    let (mut first_error, mut reached_a_node) = (None, false);
    for node in nodes {
        // Each needs a deadline of its own, because a node that hangs uses up the whole time.
        let context = Context::for_single_nodes(&context.snapshot, Caller::clone(&context.caller));
        let answer = context.post(node, path, header, body.to_vec()).await;
        reached_a_node |= !answer.as_ref().is_err_and(|failure| failure.reason == Reason::Refused);
        let answer = answer.map_err(|failure| format!("the local node does not answer: {failure}"));
        match answer.and_then(|answer| passed_on(answer, redactor)) {
            Ok(response) => return Ok(response),
            Err(error) => first_error = first_error.or(Some(error)),
        }
    }
    let others = if nodes.len() > 1 { "; no other node could help" } else { "" };
    let message = first_error.unwrap_or_default() + others;
    Err(Unanswered { error: ApiError::new(503, ErrorCode::LocalUnavailable, message), reached_a_node })
}

/// The node's answer for the client: status, body, the cookies of the session, and how long to wait. Fails if this is
/// not the answer of a node.
fn passed_on((answer, body): (http::Response, Vec<u8>), redactor: &Redactor) -> Result<Response, String> {
    let status = answer.status();
    let NodeError { code, said } = NodeError::of(&body, redactor);
    let mut response = match (status.is_success(), code) {
        (false, Some(code)) => ApiError::new(status.into(), &*code, said.unwrap_or_default()).into_response(),
        (true, _) if body.is_empty() => Response::new(status),
        (true, _) if serde_json::from_slice::<IgnoredAny>(&body).is_ok() => json(status, body),
        _ => return Err(format!("the local node gave status {status} and no reason; is local.url its admin address?")),
    };
    let is_known = |cookie: &&HeaderValue| COOKIES.contains(&cookie.as_str().split('=').next().unwrap_or_default());
    for cookie in answer.header("Set-Cookie").into_iter().flatten().filter(is_known) {
        response.append_header("Set-Cookie", cookie.as_str());
    }
    if let Some(wait) = answer.header("Retry-After") {
        response.insert_header("Retry-After", wait.as_str());
    }
    Ok(response)
}
