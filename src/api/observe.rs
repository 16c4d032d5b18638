//! What people and programs ask about the daemon itself: health, metrics, configuration, and the description of the API.

use sha2::{Digest, Sha256};
use tide::{
    Request, Response, StatusCode,
    http::{Version, headers::HeaderName},
};

use super::{
    State, access, active,
    error::{ApiError, ErrorCode, json},
    hosts::is_loopback,
    peer_ip,
};
use crate::{
    daemon::{Access, Active, SETTINGS_HEADER},
    metrics::Format,
    replication::{HISTORY_HEADER, RECORDED_HEADER},
};

/// `/admin/healthz`: the process is alive.
pub(super) async fn health(_: Request<State>) -> tide::Result {
    Ok(text(StatusCode::Ok, "ok\n"))
}

/// `/admin/readyz`: the process takes new requests. During shutdown, it does not. Also tells other daemons whether this one records,
/// and its settings.
pub(super) async fn ready(request: Request<State>) -> tide::Result {
    if request.state().is_draining() {
        return Ok(text(StatusCode::ServiceUnavailable, "draining\n"));
    }
    let mut response = text(StatusCode::Ok, "ok\n");
    if let Some(recorded_ms) = request.state().recorded_ms(request.url().query().unwrap_or_default()) {
        response.insert_header(RECORDED_HEADER, recorded_ms.to_string());
    }
    if request.state().has_history_for(request.url().query().unwrap_or_default()) {
        response.insert_header(HISTORY_HEADER, "1");
    }
    if let Some(settings) = request.state().shared_settings(request.url().query().unwrap_or_default()) {
        response.insert_header(SETTINGS_HEADER, settings);
    }
    Ok(response)
}

fn text(status: StatusCode, body: &str) -> Response {
    Response::builder(status).content_type("text/plain; charset=utf-8").body(body).build()
}

/// `/admin/api/v1/keyviz/config`: the configuration in use, where each value comes from, and the state of each peer.
pub(super) async fn config(access: Access, _: String) -> Result<Response, ApiError> {
    let body = serde_json::to_vec(&access.introspection().await?);
    Ok(json(StatusCode::Ok, body.map_err(|error| ApiError::new(500, ErrorCode::Internal, error.to_string()))?))
}

/// The OpenAPI document needs no session, because it contains nothing about this installation.
pub(super) async fn openapi(_: Request<State>) -> tide::Result {
    Ok(json(StatusCode::Ok, openapi_document()))
}

/// `openapi.json` is written by hand; tests compare it with the routes, the enums and real answers.
fn openapi_document() -> String {
    include_str!("openapi.json").replacen("{version}", env!("CARGO_PKG_VERSION"), 1)
}

/// `/metrics`. Programs on this host need no credentials. Others need the bearer token, or a session that may read.
pub(super) async fn metrics(request: Request<State>) -> Result<Response, ApiError> {
    let active = active(&request);
    if !is_from_this_host(&request) && !has_token(&request, &active) {
        access(&request)?.permit().await?;
    }
    let format = request.header("Accept").map_or(Format::Text, |accept| Format::accepted(accept.as_str()));
    let rendered = request.state().render_metrics(&active, format).await;
    let body = rendered.map_err(|error| ApiError::new(500, ErrorCode::Internal, error.to_string()))?;
    Ok(Response::builder(StatusCode::Ok).content_type(format.media_type()).body(body).build())
}

/// Whether a program on this host asks for itself. A proxy on this host also connects from loopback, but for anybody. If it does
/// not give itself away otherwise, it keeps the name that its client asked for.
fn is_from_this_host(request: &Request<State>) -> bool {
    peer_ip(request).is_some_and(|ip| ip.to_canonical().is_loopback())
        && is_loopback(request.url().host().as_ref())
        && !is_from_proxy(request)
}

/// Proxies name the client in a header, or speak HTTP/1.0, as nginx does unless told otherwise. Browsers, Prometheus and curl do
/// neither.
pub(super) fn is_from_proxy(request: &Request<State>) -> bool {
    let of_proxies = |name: &HeaderName| {
        let name = name.as_str();
        ["forwarded", "via", "x-real-ip"].contains(&name) || name.starts_with("x-forwarded-")
    };
    request.version() == Some(Version::Http1_0) || request.header_names().any(of_proxies)
}

fn has_token(request: &Request<State>, active: &Active) -> bool {
    let Some(expected) = active.candidate.materials.metrics_token else { return false };
    let sent = request.header("Authorization").into_iter().flatten();
    let sent = sent.filter_map(|value| value.as_str().split_once(' '));
    let mut sent = sent.filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer"));
    sent.any(|(_, token)| Sha256::digest(token.trim())[..] == expected)
}

#[cfg(test)]
#[path = "openapi/tests.rs"]
mod tests;
