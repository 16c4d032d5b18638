//! The files of the web page. They are part of the binary.
//!
//! Browsers ask for the HTML each time, and get a 304 if it has not changed. All other files have a hash of their
//! content in their name, so browsers keep them forever.
//!
//! No file needs a session. They are the same for everybody and contain no data.

use futures_util::io::Cursor;
use include_dir::{Dir, File, include_dir};
use sha2::{Digest, Sha256};
use tide::{
    Body, Request, Response, StatusCode,
    http::{
        conditional::{ETag, IfNoneMatch},
        content::Encoding,
    },
};

use super::{State, error::ApiError};
use crate::http::accepted;

/// What `build.rs` made from `web/dist`: one folder for each encoding, such as `br`.
static FILES: Dir<'_> = include_dir!("$OUT_DIR/page");

/// All encodings. If a browser accepts several equally, it gets the last of them.
const ENCODINGS: [Encoding; 3] = [Encoding::Identity, Encoding::Gzip, Encoding::Brotli];

/// The page may load scripts, styles and data only from this daemon. All files have this header, because a worker uses
/// the policy of its own script.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
                      connect-src 'self'; worker-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

/// `/admin/keyviz/`: the page.
pub(super) async fn index(request: Request<State>) -> Result<Response, ApiError> {
    file(&request, "index.html", "no-cache")
}

/// `/admin/keyviz/assets/…`: scripts, styles and pictures.
pub(super) async fn asset(request: Request<State>) -> Result<Response, ApiError> {
    let name = request.param("asset").unwrap_or_default();
    file(&request, &format!("assets/{name}"), "public, max-age=31536000, immutable")
}

/// The file at `path`, or a 304 if the browser already has it.
fn file(request: &Request<State>, path: &str, caching: &str) -> Result<Response, ApiError> {
    let Some((encoding, file)) = representation(request, path) else {
        let message = format!("there is no {path}; if the daemon was updated, reload /admin/keyviz/");
        return Err(ApiError::not_found(message));
    };
    let tag = tag(file);
    let mut response =
        if is_known(request, &tag) { Response::new(StatusCode::NotModified) } else { full_response(encoding, file) };
    response.insert_header("ETag", format!("\"{tag}\""));
    response.insert_header("Vary", "Accept-Encoding");
    response.insert_header("Cache-Control", caching);
    response.insert_header("Content-Security-Policy", POLICY);
    Ok(response)
}

/// The file at `path` in the encoding that `request` prefers.
fn representation(request: &Request<State>, path: &str) -> Option<(Encoding, &'static File<'static>)> {
    let weight = |encoding: Encoding| {
        let weight = accepted(request.as_ref(), &encoding.to_string()).unwrap_or_default();
        // If the browser accepts none of our encodings, it gets the file without encoding.
        if encoding == Encoding::Identity { weight.max(f32::MIN_POSITIVE) } else { weight }
    };
    let file = |encoding| Some((encoding, FILES.get_file(format!("{encoding}/{path}"))?));
    let files = ENCODINGS.into_iter().filter_map(file);
    files.max_by(|(left, _), (right, _)| weight(*left).total_cmp(&weight(*right)))
}

fn full_response(encoding: Encoding, file: &'static File<'static>) -> Response {
    let media = mime_guess::from_path(file.path()).first_or_octet_stream();
    let media =
        if media.type_() == mime_guess::mime::TEXT { format!("{media}; charset=utf-8") } else { media.to_string() };
    let bytes = file.contents();
    let mut response = Response::new(StatusCode::Ok);
    response.set_body(Body::from_reader(Cursor::new(bytes), Some(bytes.len())));
    response.insert_header("Content-Type", media);
    if encoding != Encoding::Identity {
        response.insert_header("Content-Encoding", encoding.to_string());
    }
    response
}

/// The start of a hash of the content. Each encoding of a file has its own tag: a strong `ETag` stands for exact bytes.
fn tag(file: &File<'_>) -> String {
    Sha256::digest(file.contents())[..12].iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Whether the browser already has the file with this `tag`.
fn is_known(request: &Request<State>, tag: &str) -> bool {
    let Ok(Some(known)) = IfNoneMatch::from_headers(request) else { return false };
    known.wildcard() || known.iter().any(|(ETag::Strong(known) | ETag::Weak(known))| known == tag)
}
