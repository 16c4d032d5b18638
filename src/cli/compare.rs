//! `keyviz-fanout query --compare`: what has changed since another time.

use std::{
    io::{self, BufWriter, Write},
    path::Path,
};

use jiff::Timestamp;

use super::{
    Result,
    args::{By, Format, QueryArgs},
    client::Client,
    failed, misused, rows,
    terminal::picture_options,
    time::{self, Moment},
    view::{self, compare::Comparison},
};
use crate::{compare::COMPARE_PATH, session::Role};

pub(super) fn compare(args: &QueryArgs, other: Moment, config: Option<&Path>) -> Result {
    let now = Timestamp::now();
    let times = time::range(args.from, args.to, now)?;
    let shift_ms = match (other, times.0) {
        (Moment::Ago(span), _) => i64::try_from(span.as_millis()).unwrap_or(i64::MAX),
        (at, Some(from)) => from.saturating_sub(at.unix_ms(now)),
        (_, None) => {
            return Err(misused("--compare with a time needs --from; or write how much earlier, such as 1day"));
        }
    };
    if shift_ms <= 0 {
        return Err(misused("--compare must be an earlier time than --from"));
    }
    if args.format == Format::Csv {
        return Err(misused("--compare has no CSV; choose --format table, heatmap or json"));
    }
    if args.by == Some(By::Key) {
        return Err(misused("--compare has no picture of keys; --by pattern has a row for each hot key"));
    }
    // Keys are compared only if the session may see them.
    let client = Client::new(&args.daemon, Role::Full, config)?;
    let ask = |by| {
        let query = format!("{}&shift_ms={shift_ms}&{}", args.rows_query(by), time::query(times));
        client.get_ok(COMPARE_PATH, &query)
    };
    let body = ask(args.by.unwrap_or(By::Range))?;
    let mut out = BufWriter::new(io::stdout().lock());
    if args.format == Format::Json {
        view::json::render(&body, &mut out)?;
    } else {
        let mut comparison = Comparison::parse(&body).map_err(failed)?;
        if args.rows_by().is_none()
            && comparison.knows_patterns()
            && rows::tell_nothing(&client, &comparison.matrix, &time::query(times))
        {
            comparison = Comparison::parse(&ask(By::Pattern)?).map_err(failed)?;
        }
        if !comparison.is_known() {
            let why = "nothing is recorded at both times with the same nodes, so nobody knows what has changed";
            return Err(failed([vec![why.to_owned()], comparison.nodes()].concat().join("\n")));
        }
        comparison.render(args.format == Format::Table, picture_options(), &mut out)?;
    }
    out.flush()?;
    Ok(0)
}
