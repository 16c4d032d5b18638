//! Key patterns that most likely don't do what their author wants. They are only warnings, because a key can be any text.

use super::{Loaded, Problem, kind::parse_rate, problem::quote};
use crate::elastickv::SCHEMES;

pub(super) fn doubts(loaded: &Loaded) -> Vec<Problem> {
    let additions = &loaded.additions;
    let limited: Vec<_> = additions.limits.iter().map(|limit| limit.pattern.clone()).collect();
    let mut all = Vec::new();
    if !limited.is_empty() && loaded.config.history.dir.is_none() {
        all.push(
            loaded.problem("findings.limits", "has no effect, because keys need a history; set history.dir".to_owned()),
        );
    }
    let mut add = |key: &str, pattern: &str, doubt: Option<String>| {
        all.extend(doubt.map(|doubt| loaded.problem(key, format!("{} {doubt}", quote(pattern)))));
    };
    for (key, patterns) in [("history.patterns", &additions.patterns), ("findings.ignore", &additions.ignored)] {
        for pattern in patterns {
            let own = has_limit(pattern)
                .then_some("looks like a limit, but is taken for a pattern; limits belong in findings.limits");
            add(key, pattern, doubt(pattern, own));
        }
    }
    for (nth, pattern) in limited.iter().enumerate() {
        let own = if limited[..nth].contains(pattern) {
            Some("has two limits, and the lower one counts; remove one")
        } else {
            pattern
                .ends_with(['>', '='])
                .then_some("has a sign too many at its end; a limit is written as in \"job:*=500\"")
        };
        add("findings.limits", pattern, doubt(pattern, own));
    }
    all
}

/// The most likely mistake in a pattern. `own` is one that only some keys of the configuration can have.
fn doubt(pattern: &str, own: Option<&str>) -> Option<String> {
    if let Some(scheme) = meant_scheme(pattern) {
        return Some(format!("is taken for Redis keys; write {scheme} at its start"));
    }
    let shortened = pattern.contains('…').then_some("is a shortened name; write `*` instead of `…`");
    let regex = pattern.ends_with(":.*").then_some("matches only keys with a dot there; `*` alone stands for any text");
    own.or(shortened).or(regex).map(str::to_owned)
}

/// The scheme of tables, buckets or queues, if the pattern has it with a typing error.
fn meant_scheme(pattern: &str) -> Option<&'static str> {
    let written = pattern.split_once(":/")?.0.to_ascii_lowercase();
    let is_similar = |scheme: &&str| {
        let name = scheme.trim_end_matches("://");
        name == written
            || written.len() > 3 && (name.starts_with(&written) || strsim::damerau_levenshtein(name, &written) <= 2)
    };
    SCHEMES.into_iter().find(is_similar).filter(|scheme| !pattern.starts_with(scheme))
}

fn has_limit(pattern: &str) -> bool {
    pattern.rsplit_once('=').is_some_and(|(_, rate)| parse_rate(rate).is_some())
}

#[cfg(test)]
mod tests {
    use crate::config::load;

    /// All that is said about this line: errors, or else warnings.
    fn said(line: &str) -> String {
        let problems = load(&format!("fanout.peers = ['a:1']\n{line}\nhistory.dir = 'h'"), None)
            .map_or_else(|errors| errors, |loaded| loaded.warnings);
        problems.iter().map(|problem| problem.in_file("f")).collect()
    }

    #[test]
    fn a_pattern_that_can_hardly_be_meant_is_pointed_out() {
        for (line, hint) in [
            ("findings.ignore = ['job:*=500']", "belong in findings.limits"),
            ("findings.limits = ['job:*=500', 'job:*=50']", "has two limits"),
            ("findings.ignore = ['dynamo://events/*']", "write dynamodb://"),
            ("findings.limits = ['S3://media/*=5']", "write s3://"),
            ("history.patterns = ['sqs:/mail']", "write sqs://"),
            ("findings.limits = ['job:*>=500']", "a sign too many"),
            ("findings.ignore = ['…presence:*']", "shortened name"),
            ("findings.ignore = ['import:.*']", "with a dot there"),
            ("findings.limits = ['job:*']", "must end with `=`"),
            ("findings.limits = ['job:*=0']", "at least 1"),
            ("findings.limits = ['job:*=1,000']", "without a comma"),
            ("findings.limits = ['job:* = 500, cart:* = 50']", "several in one string"),
            ("findings.limits = ['*=5']", "has no fixed text"),
        ] {
            assert!(said(line).starts_with("f:2:") && said(line).contains(hint), "{line}: {}", said(line));
        }
        assert_eq!(said("findings.ignore = ['https://a/*', 'dynamodb://events/*', 'page:*?id=*']"), "");
        assert_eq!(said("findings.limits = ['job:* = 500/s', 'page?id=1=5']"), "");
        let warnings = load("fanout.peers = ['a:1']\nfindings.limits = ['job:*=5']", None).unwrap().warnings;
        assert!(warnings[0].to_string().contains("set history.dir"), "{warnings:?}");
    }
}
