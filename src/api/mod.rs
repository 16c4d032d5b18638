//! The HTTP API and the web page, as a tide app. [`app`] serves them alone, [`mount`] adds them to a node's own app.

mod compression;
mod error;
mod export;
mod hosts;
mod notes;
mod observe;
#[cfg(feature = "page")]
mod page;
mod prefix;
mod questions;
mod report;
mod sign_in;

use std::{
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use async_std::io;
use futures_util::{AsyncReadExt, TryStreamExt, stream};
use tide::{Body, Middleware, Next, Request, Response, Server, StatusCode, http::headers::HeaderValue};

pub use self::questions::ask_all;
pub use crate::daemon::{Applied, Builder, Candidate, Service};
pub(crate) use export::show_saved;

use crate::{
    compare::{COMPARE_PATH, ComparisonQuery},
    daemon::{Access, Active, UserKeys},
    nodes::{ASKED_FOR_HEADER, AskedFor, Credentials, GUARD_HEADER, Guard, READY_PATH},
    query::{CELL_PATH, COMMANDS_PATH, FINDINGS_PATH, SIGNALS_PATH},
    questions::{CLUSTER_PATH, COUNTERS_PATH, HOT_KEYS_PATH, MATRIX_PATH, MatrixQuery, selected_nodes},
    replication::{HISTORY_PATH, NOTES_PATH},
    report::REPORT_PATH,
    signals::Selection,
};
use compression::Compression;
use error::{ApiError, ErrorCode, json};

/// Path of the web page.
const PAGE_PATH: &str = "/admin/keyviz/";
/// The same without the slash at the end. It redirects to the page.
const PAGE_PATH_WITHOUT_SLASH: &str = "/admin/keyviz";
/// Route of the page's files. It has no wildcard, because that would hide routes that a node adds below this path.
const ASSET_ROUTE: &str = "/admin/keyviz/assets/:asset";
const CONFIG_PATH: &str = "/admin/api/v1/keyviz/config";
pub(crate) const EXPORT_PATH: &str = "/admin/api/v1/keyviz/export";
const OPENAPI_PATH: &str = "/admin/api/v1/keyviz/openapi.json";
const HEALTH_PATH: &str = "/admin/healthz";
const METRICS_PATH: &str = "/metrics";
/// Signs in. The path is the same as on a node.
pub(crate) const LOGIN_PATH: &str = "/admin/api/v1/auth/login";
const LOGOUT_PATH: &str = "/admin/api/v1/auth/logout";

/// Every route that a node gets if it mounts this app. `/` and [`SIGN_IN_ROUTES`] belong to the node.
const ROUTES: &[&str] = &[
    MATRIX_PATH,
    CELL_PATH,
    COMPARE_PATH,
    HOT_KEYS_PATH,
    EXPORT_PATH,
    FINDINGS_PATH,
    REPORT_PATH,
    COMMANDS_PATH,
    SIGNALS_PATH,
    COUNTERS_PATH,
    NOTES_PATH,
    HISTORY_PATH,
    CLUSTER_PATH,
    CONFIG_PATH,
    OPENAPI_PATH,
    PAGE_PATH,
    PAGE_PATH_WITHOUT_SLASH,
    ASSET_ROUTE,
    HEALTH_PATH,
    READY_PATH,
    METRICS_PATH,
];

/// Signing in and out. They allow only POST.
const SIGN_IN_ROUTES: [&str; 2] = [LOGIN_PATH, LOGOUT_PATH];

/// Health checks. They are answered even when too many connections are open.
pub(crate) const HEALTH_CHECK_PATHS: &[&str] = &[HEALTH_PATH, READY_PATH];

/// How many nodes responded, such as `2/3`.
const RESPONDED_HEADER: &str = "X-Keyviz-Responded";

/// Headers of every answer. If a handler has set one of them, as the web page does, its value stays. Browsers must not
/// store the answer, run scripts in it, guess its content type, or show it inside another page. There is no CORS header,
/// so other sites can't read answers.
const SECURITY_HEADERS: [(&str, &str); 5] = [
    ("Cache-Control", "no-store"),
    ("Content-Security-Policy", "default-src 'none'; frame-ancestors 'none'"),
    ("Cross-Origin-Resource-Policy", "same-origin"),
    ("Referrer-Policy", "no-referrer"),
    ("X-Content-Type-Options", "nosniff"),
];

#[cfg(not(feature = "page"))]
const NO_PAGE: &str = "this build has no web page; the matrix is at /admin/api/v1/keyviz/matrix, and `keyviz-fanout query \
                       --format heatmap` draws it in a terminal";

type State = Arc<Service>;

/// Adds the paths of [`app`] to a node's own app, except `/` and those for signing in. All other paths stay as they are.
///
/// The node's middleware runs first, then that of [`app`]. If two handlers are set for one path, tide uses the last
/// one. So call this after the node's own routes are set.
///
/// Don't use tide's `nest` at `/` instead: the node's own GET routes would then no longer answer HEAD requests.
pub fn mount<S: Clone + Send + Sync + 'static>(node: &mut Server<S>, service: Arc<Service>) {
    let app = app(service);
    for route in ROUTES {
        // Set GET too. Otherwise a GET route of the node with a wildcard would be preferred to `all`.
        node.at(route).get(app.clone()).all(app.clone());
    }
}

/// The app with all paths.
pub fn app(service: Arc<Service>) -> Server<Arc<Service>> {
    let mut app = Server::with_state(service);
    app.with(ApiMiddleware::default());
    app.at(MATRIX_PATH).get(|request| answer_caller(request, questions::matrix));
    app.at(CELL_PATH).get(|request| answer_caller(request, questions::cell));
    app.at(COMPARE_PATH).get(|request| answer_caller(request, questions::compare));
    app.at(HOT_KEYS_PATH).get(|request| answer_caller(request, questions::hot_keys_of_row));
    app.at(EXPORT_PATH).get(|request| answer_caller(request, export::export));
    app.at(FINDINGS_PATH).get(|request| answer_caller(request, questions::findings));
    app.at(REPORT_PATH).get(|request| answer_caller(request, report::report));
    app.at(COMMANDS_PATH).get(|request| answer_caller(request, questions::commands));
    app.at(SIGNALS_PATH).get(|request| answer_caller(request, questions::signals));
    app.at(COUNTERS_PATH).get(|request| answer_caller(request, questions::counters));
    app.at(NOTES_PATH)
        .get(|request| answer_caller(request, notes::list))
        .post(|request| answer(request, notes::add))
        .delete(|request| answer(request, notes::delete));
    app.at(HISTORY_PATH).get(|request| answer_caller(request, questions::history));
    app.at(CLUSTER_PATH).get(|request| answer_caller(request, questions::cluster));
    app.at(CONFIG_PATH).get(|request| answer_caller(request, observe::config));
    app.at(OPENAPI_PATH).get(observe::openapi);
    app.at(LOGIN_PATH).post(|request| answer(request, sign_in::login));
    app.at(LOGOUT_PATH).post(|request| answer(request, sign_in::logout));
    app.at(METRICS_PATH).get(|request| answer(request, observe::metrics));
    app.at(HEALTH_PATH).get(observe::health);
    app.at(READY_PATH).get(observe::ready);
    #[cfg(feature = "page")]
    app.at(PAGE_PATH).get(|request| answer(request, page::index));
    #[cfg(feature = "page")]
    app.at(ASSET_ROUTE).get(|request| answer(request, page::asset));
    #[cfg(not(feature = "page"))]
    for path in [PAGE_PATH, ASSET_ROUTE] {
        app.at(path).get(|request| answer(request, async |_| Err(ApiError::not_found(NO_PAGE))));
    }
    app.at(PAGE_PATH_WITHOUT_SLASH).get(prefix::redirect_to_page);
    app.at("/").get(prefix::redirect_to_page);
    app
}

/// Runs a handler, and turns its error into an answer.
async fn answer<F>(request: Request<State>, handler: impl FnOnce(Request<State>) -> F) -> tide::Result
where
    F: Future<Output = Result<Response, ApiError>>,
{
    Ok(handler(request).await.unwrap_or_else(ApiError::into_response))
}

/// These are answered from the history. So a daemon that does not record asks one that does, except for single nodes: they have no
/// history, and each daemon may have other names for them.
const RECORDED_ROUTES: [&str; 9] = [
    MATRIX_PATH,
    CELL_PATH,
    HOT_KEYS_PATH,
    EXPORT_PATH,
    FINDINGS_PATH,
    COMMANDS_PATH,
    SIGNALS_PATH,
    COMPARE_PATH,
    REPORT_PATH,
];

/// Whether the answer to one of [`RECORDED_ROUTES`] has user keys.
fn user_keys(path: &str, query: &str) -> UserKeys {
    match path {
        HOT_KEYS_PATH => UserKeys::Always,
        MATRIX_PATH if MatrixQuery::parse_by(query).is_ok_and(|(query, _)| query.by_key) => UserKeys::Always,
        COMPARE_PATH if ComparisonQuery::parse(query).is_ok_and(|query| query.by_pattern) => UserKeys::Always,
        SIGNALS_PATH if Selection::parse(query).is_ok_and(|wanted| wanted.names_user_keys()) => UserKeys::Always,
        MATRIX_PATH | CELL_PATH | COMMANDS_PATH => UserKeys::Never,
        _ => UserKeys::IfAllowed,
    }
}

/// The address of the daemon that gave an answer, if it is not this one.
const ANSWERED_BY_HEADER: &str = "X-Keyviz-Answered-By";

/// Runs a handler that gets what the caller may see, and the query of the URL.
async fn answer_caller<F>(request: Request<State>, handler: impl FnOnce(Access, String) -> F) -> tide::Result
where
    F: Future<Output = Result<Response, ApiError>>,
{
    let run = async |request: Request<State>| {
        let (access, url) = (access(&request)?, request.url());
        let (path, query) = (url.path(), url.query().unwrap_or_default());
        if RECORDED_ROUTES.contains(&path)
            && selected_nodes(query).is_empty()
            && let Some((daemon, answer)) = access.ask_recorder((path, query), user_keys(path, query)).await
        {
            let mut response = passed_on(answer);
            response.insert_header(ANSWERED_BY_HEADER, daemon);
            return Ok(response);
        }
        handler(access, query.to_owned()).await
    };
    answer(request, run).await
}

/// The answer of another daemon. It is cut short if that one hangs.
fn passed_on(mut answer: tide::http::Response) -> Response {
    const LONGEST_PAUSE: Duration = Duration::from_secs(30);
    let body = answer.take_body();
    let length = body.len();
    let parts = stream::try_unfold(body, |mut body| async {
        let mut part = vec![0; 64 << 10];
        let read = io::timeout(LONGEST_PAUSE, body.read(&mut part)).await?;
        part.truncate(read);
        Ok((read > 0).then_some((part, body)))
    });
    let mut response = json(answer.status(), Body::from_reader(Box::pin(parts).into_async_read(), length));
    for name in [RESPONDED_HEADER, "Content-Disposition", "Content-Type"] {
        if let Some(value) = answer.header(name) {
            response.insert_header(name, value);
        }
    }
    response
}

/// What the caller of `request` may see. Fails if `auth.mode` requires a session and the request has no valid one.
fn access(request: &Request<State>) -> Result<Access, ApiError> {
    let asked_for =
        request.header(ASKED_FOR_HEADER).map(|value| AskedFor::parse(value.as_str()).unwrap_or(AskedFor::Caller));
    Ok(Access::new(Arc::clone(request.state()), active(request), session(request), guard(request)?, asked_for)?)
}

/// The configuration that `request` uses from start to end.
fn active(request: &Request<State>) -> Arc<Active> {
    request.ext::<Arc<Active>>().cloned().unwrap_or_else(|| request.state().active())
}

/// The address that the connection comes from.
fn peer_ip(request: &Request<State>) -> Option<IpAddr> {
    Some(request.peer_addr()?.parse::<SocketAddr>().ok()?.ip())
}

/// The cookies of the caller's own session.
fn session(request: &Request<State>) -> Credentials {
    let cookies = request.header("Cookie").into_iter().flatten();
    Credentials::from_cookies(cookies.map(HeaderValue::as_str))
}

/// How many daemons the request has passed. Fails if there are too many.
fn guard(request: &Request<State>) -> Result<Option<Guard>, ApiError> {
    // A proxy may add this header too. The largest value counts, so that the proxy can't hide a loop.
    let guards = request.header(GUARD_HEADER).into_iter().flatten();
    let guard = guards.map(|value| Guard::parse(value.as_str())).max();
    if guard.is_some_and(Guard::is_loop) {
        let message =
            "this request has passed too many keyviz-fanout daemons; do two of them name each other as local.url?";
        return Err(ApiError::new(508, ErrorCode::LoopDetected, message));
    }
    Ok(guard)
}

/// Decides which configuration a request uses, refuses wrong hosts and methods, compresses, adds headers, and counts the answer.
#[derive(Default)]
struct ApiMiddleware {
    compression: Compression,
}

#[tide::utils::async_trait]
impl Middleware<State> for ApiMiddleware {
    async fn handle(&self, mut request: Request<State>, next: Next<'_, State>) -> tide::Result {
        let service = Arc::clone(request.state());
        let active = service.active();
        request.set_ext(Arc::clone(&active));
        let route = route_label(request.url().path());
        let allowed = match route {
            NOTES_PATH => "GET, HEAD, POST, DELETE",
            _ if SIGN_IN_ROUTES.contains(&route) => "POST",
            _ => "GET, HEAD",
        };
        let not_found = prefix::not_found(&request);
        let mut response = match refusal(&request, allowed, &active).await {
            Some(error) => error.into_response(),
            None => with_message(self.compression.answer(route, request, next).await, not_found),
        };
        if response.status() == StatusCode::MethodNotAllowed {
            response.insert_header("Allow", allowed);
        }
        for (name, value) in active.headers(service.nodes.instance()) {
            response.insert_header(name, value);
        }
        for (name, value) in SECURITY_HEADERS {
            if response.header(name).is_none() {
                response.insert_header(name, value);
            }
        }
        service.metrics.request(route, response.status().into());
        Ok(response)
    }
}

/// Why the request is refused before its handler runs.
async fn refusal(request: &Request<State>, allowed: &str, active: &Active) -> Option<ApiError> {
    if !hosts::is_ours(request.url().host().as_ref(), active).await {
        // tide's `host()` would prefer the host in a Forwarded header.
        let host = request.url().host_str().unwrap_or_default();
        let message = format!("{host} is not a known name of this host; if it is one, add it to server.allowed_hosts");
        return Some(ApiError::new(421, ErrorCode::Misdirected, message));
    }
    let method = request.method();
    (!allowed.split(", ").any(|known| known == method.as_ref())).then(|| {
        ApiError::new(405, ErrorCode::MethodNotAllowed, format!("{method} is not allowed here; allowed: {allowed}"))
    })
}

/// Adds a message to tide's own error answers, which are empty. If a handler failed, the log says why.
fn with_message(mut response: Response, not_found: String) -> Response {
    let error = if let Some(error) = response.take_error() {
        log::error!("a handler failed: {error}");
        ApiError::new(500, ErrorCode::Internal, "the daemon could not answer; its log says why")
    } else if response.status() == StatusCode::NotFound && response.is_empty() != Some(false) {
        ApiError::not_found(not_found)
    } else {
        return response;
    };
    error.into_response()
}

/// The route for the metrics. Unknown paths become `other`, so that callers can't add labels.
fn route_label(path: &str) -> &'static str {
    let is_asset = path.starts_with(ASSET_ROUTE.trim_end_matches(":asset"));
    let known = ROUTES.iter().copied().chain(SIGN_IN_ROUTES).chain(["/"]).find(|known| *known == path);
    known.or(is_asset.then_some(ASSET_ROUTE)).unwrap_or("other")
}
