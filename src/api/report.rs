//! `/admin/api/v1/keyviz/report`: the story of a finding, as a text for people.

use tide::{Response, StatusCode};

use super::{
    error::ApiError,
    notes::notes,
    questions::{context, find},
};
use crate::{
    daemon::Access,
    history::{Notes, UserNote},
    query::FindingsQuery,
    replication::GET,
    report::{self, ReportQuery},
};

const UNKNOWN: &str = "there is no such finding, or no warning in the last 24 hours; `keyviz-fanout report --at TIME` finds what \
                       was unusual then, and /admin/api/v1/keyviz/findings lists it";

pub(super) async fn report(access: Access, text: String) -> Result<Response, ApiError> {
    let query = ReportQuery::parse(&text)?;
    let mut found = Err(ApiError::not_found(UNKNOWN));
    for search in query.searches(access.active.snapshot.clock().now_ms()) {
        let mut findings = match find(&access, search).await {
            Ok(findings) => findings,
            // If no node answers, the history still knows what has ended.
            Err(error) => {
                found = found.or(Err(error));
                continue;
            }
        };
        let Some(finding) = query.find(&findings) else { continue };
        // What lasted until the end of the search can have lasted longer.
        let is_whole = search.to_unix_ms.is_none_or(|to| finding.until_unix_ms.is_some_and(|until| until < to));
        if let Some(to) = search.to_unix_ms {
            for other in &mut findings.findings {
                other.until_unix_ms = other.until_unix_ms.filter(|until| *until < to);
            }
        }
        found = Ok((finding, findings));
        if is_whole {
            break;
        }
    }
    let found = found?;
    let (context, history, notes) = (context(&access).await?, access.history().await?, all_notes(&access).await);
    let may_see_keys = history.is_some() && access.history_with_keys().await.is_ok();
    let text = report::report(&context, history.as_ref(), found, notes, (query.is_picture, may_see_keys)).await;
    let mut response = Response::new(StatusCode::Ok);
    response.set_body(text.map_err(|none| ApiError::from(&none))?);
    let kind = if query.is_picture { "image/svg+xml" } else { "text/markdown; charset=utf-8" };
    response.insert_header("Content-Type", kind);
    Ok(response)
}

/// What people noted. `None` if the daemons that keep the notes do not tell.
async fn all_notes(access: &Access) -> Option<Vec<UserNote>> {
    let asked = access.ask_for_notes(GET, "").await.ok()?;
    let Notes { notes, .. } = match asked {
        Some(mut answer) => answer.body_json().await.ok()?,
        None => notes(access, FindingsQuery::default()).await.ok()?,
    };
    Some(notes)
}
