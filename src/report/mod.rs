//! The story of one finding, for the post-mortem. This file gets everything that is known about its time, `story` tells it, and
//! `picture` draws it. All text from outside goes through `markup`.

mod markup;
mod patterns;
mod picture;
mod story;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use self::story::Story;
use crate::{
    findings::{AnyKind as Kind, Found, Severity},
    history::{History, UserNote},
    matrix::{InvalidQuery, MatrixQuery, Series, first},
    nodes::Context,
    query::{Asked, Assessment, FindingsQuery, Looked, look, recorded_commands},
    questions::NoMatrix,
    signals::Subject,
    text::escape,
    times::{DAY_MS, HOUR_MS, MINUTE_MS},
};

/// The path of the report.
pub(crate) const REPORT_PATH: &str = "/admin/api/v1/keyviz/report";

/// The start of a finding can move a little: when a slow node reports, or when the history has made its windows longer.
const SHIFT_MS: i64 = 20 * MINUTE_MS;

/// Which finding to report.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ReportQuery {
    /// As in links of the page. `None`: the newest warning.
    wanted: Option<Wanted>,
    /// Only the picture, as SVG.
    pub(crate) is_picture: bool,
}

/// The parts of [`Found::link`].
#[derive(Clone, Debug, PartialEq, Eq)]
struct Wanted {
    kind: Kind,
    series: Series,
    /// Links of alerts have no time.
    since_unix_ms: Option<i64>,
    bucket_id: Option<String>,
    name: Option<String>,
}

impl Wanted {
    fn parse(link: &str) -> Option<Self> {
        let (id, name) = link.split_once('~').map_or((link, None), |(id, name)| (id, Some(name.to_owned())));
        let mut parts = id.splitn(4, ':');
        Some(Self {
            kind: Kind::parse(parts.next()?)?,
            series: parts.next()?.parse().ok()?,
            since_unix_ms: parts.next().map(str::parse).transpose().ok()?,
            bucket_id: parts.next().map(str::to_owned),
            name,
        })
    }

    fn find<'a>(&self, all: &'a [Found]) -> Option<&'a Found> {
        let Some(name) = &self.name else { return self.nearest(all, |_| true) };
        // Who may not see user keys gets their ranges.
        let range = || self.nearest(all, |finding| matches!(finding.subject, Some(Subject::Ranges { .. })));
        self.nearest(all, |finding| escape(&finding.name) == escape(name)).or_else(range)
    }

    /// Later windows can show that a hot range is one hot key, so the kind may be another one.
    fn nearest<'a>(&self, all: &'a [Found], may_be: impl Fn(&Found) -> bool) -> Option<&'a Found> {
        let is_there = |finding: &&Found| {
            may_be(finding) && self.bucket_id.as_ref().is_none_or(|id| finding.bucket_ids.contains(id))
        };
        let is_same = |finding: &&Found| finding.kind == self.kind && finding.series == self.series;
        let Some(since) = self.since_unix_ms else { return all.iter().filter(is_there).find(is_same) };
        let shift = |finding: &&Found| finding.since_unix_ms.abs_diff(since);
        let near = || all.iter().filter(is_there).filter(|finding| shift(finding) <= SHIFT_MS.unsigned_abs());
        let same = near().filter(is_same).min_by_key(shift);
        same.or_else(|| near().filter(|_| self.bucket_id.is_some()).min_by_key(shift))
    }
}

impl ReportQuery {
    /// Parses the query string of a URL.
    pub(crate) fn parse(query: &str) -> Result<Self, InvalidQuery> {
        let wanted = first(query, "finding").map(|id| {
            let invalid = || {
                format!("finding must be like hot_key:writes:1797486432000:route:10, as in links of the page, not {id}")
            };
            Wanted::parse(&id).ok_or_else(|| InvalidQuery(invalid()))
        });
        let is_picture = match first(query, "format").as_deref() {
            None | Some("markdown") => false,
            Some("svg") => true,
            Some(_) => return Err(InvalidQuery("format must be markdown or svg".to_owned())),
        };
        Ok(Self { wanted: wanted.transpose()?, is_picture })
    }

    /// Where to look for the finding, the first one first. The last day has the same findings as the page.
    pub(crate) fn searches(&self, now_ms: i64) -> Vec<FindingsQuery> {
        let latest = FindingsQuery::default();
        let Some(since) = self.wanted.as_ref().and_then(|wanted| wanted.since_unix_ms) else { return vec![latest] };
        let to = since.saturating_add(DAY_MS);
        let from_unix_ms = Some(since.saturating_sub(SHIFT_MS));
        let then = FindingsQuery { series: None, from_unix_ms, to_unix_ms: Some(to.min(now_ms)) };
        let until_now = FindingsQuery { to_unix_ms: None, ..then };
        if to < now_ms { vec![then, until_now] } else { vec![latest, then] }
    }

    /// The finding, if it is one of these.
    pub(crate) fn find(&self, all: &Assessment) -> Option<Found> {
        let Some(wanted) = &self.wanted else {
            return all.incidents().find(|finding| finding.severity == Severity::Warning).cloned();
        };
        let returning: Vec<_> = all.returning.iter().map(|one| one.finding.clone()).collect();
        wanted.find(&all.findings).or_else(|| wanted.find(&returning)).cloned()
    }
}

/// Tells what is known about the time of `finding`, as Markdown or SVG. `all` has the other findings.
pub(crate) async fn report(
    context: &Context,
    history: Option<&Arc<History>>,
    (finding, all): (Found, Assessment),
    notes: Option<Vec<UserNote>>,
    (is_picture, may_see_keys): (bool, bool),
) -> Result<String, NoMatrix> {
    /// How many windows before and after the finding are told at least.
    const AROUND: i64 = 15;
    const MAX_AROUND_MS: i64 = 2 * HOUR_MS;
    let now_ms = context.snapshot.clock().now_ms();
    let step_ms = all.step_ms.unwrap_or(60_000);
    let until = finding.until_unix_ms.unwrap_or(now_ms);
    let around = ((until - finding.since_unix_ms) / 2).min(MAX_AROUND_MS).max(AROUND * step_ms);
    let (from, to) = (finding.since_unix_ms - around, until.saturating_add(around));
    let (from_unix_ms, to_unix_ms) = (Some(from), Some(to));
    let query = MatrixQuery { series: finding.series, from_unix_ms, to_unix_ms, ..MatrixQuery::default() };
    let Looked { merged: traffic, leaders, events, coverage, _memory, .. } =
        look(context, history, query, Asked::All).await?;
    let mut commands = None;
    if let Some(history) = history {
        // What is usual for clients is known from a longer time.
        let times = (Some(from - 30 * step_ms), to_unix_ms);
        commands = recorded_commands(context, history, times, now_ms).await.ok().flatten();
    }
    let (commands, _commands_memory) = commands.unzip();
    let is_then = |other: &Found| other.since_unix_ms < to && other.until_unix_ms.is_none_or(|until| until > from);
    let others = all.findings.into_iter().filter(is_then).collect();
    let returning = all.returning.into_iter().map(|one| one.finding).filter(is_then).collect();
    let notes = notes.map(|notes| notes.into_iter().filter(|note| (from..to).contains(&note.unix_ms)).collect());
    let by_pattern = match history.filter(|_| may_see_keys && !is_picture) {
        Some(history) => patterns::of_finding(context, history, from..to, finding.since_unix_ms..until).await,
        None => None,
    };
    let text = context.compute(move || {
        let story = Story {
            finding,
            others,
            returning,
            traffic,
            leaders,
            events,
            coverage,
            notes,
            commands,
            by_pattern,
            now_ms,
        };
        if is_picture { story.svg() } else { story.markdown() }
    });
    Ok(text.await)
}
