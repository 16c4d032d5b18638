//! `keyviz-fanout export`: saves an incident in a file.

use std::{
    collections::BTreeSet,
    io::{self, Seek, Write},
    path::Path,
};

use jiff::Timestamp;
use log::Level;

use super::{
    Result,
    args::{ExportArgs, ExportFormat},
    client::Client,
    days,
    draft::{Draft, not_written},
    failed, print_message,
    run::times,
    time,
    view::{self, Answer},
};
use crate::{
    api::EXPORT_PATH,
    incident::Incident,
    matrix::{By, MatrixQuery, Series},
    query::Coverage,
    session::Role,
};

pub(super) fn export(args: &ExportArgs, config: Option<&Path>) -> Result {
    if args.format == ExportFormat::Parquet {
        return days::export(args, &Client::new(&args.daemon, Role::ReadOnly, config)?);
    }
    // With hot keys, the file also has the culprit.
    let (client, path) = (Client::new(&args.daemon, Role::Full, config)?, &args.file);
    let query = time::query(time::range(args.from, args.to, Timestamp::now())?);
    let mut draft = Draft::for_user(path).map_err(not_written(path))?;
    client.download(EXPORT_PATH, &query, |piece| draft.file.write_all(piece).map_err(not_written(path)))?;
    draft.file.rewind().map_err(not_written(path))?;
    let incident = Incident::read(&draft.file).map_err(|error| failed(format!("the daemon's answer: {error}")))?;
    if incident.times().is_none() && path.metadata().is_ok_and(|file| file.is_file() && file.len() > 0) {
        return Err(failed(format!("there is no data about this time, so {} stays as it is", path.display())));
    }
    // The file has only what the nodes answered. So say if something is missing.
    let mut warnings = BTreeSet::new();
    for series in Series::ALL {
        let matrix = incident.matrix(&MatrixQuery { series, ..MatrixQuery::default() }, By::Range).unwrap_or_default();
        warnings.extend(view::warnings_with(&Answer::parse(&matrix).map_err(failed)?, &Coverage::in_answer(&matrix)));
    }
    draft.finish().map_err(not_written(path))?;
    for warning in warnings {
        print_message(Level::Warn, &warning);
    }
    writeln!(io::stdout(), "saved {} in {}; `keyviz-fanout open` shows it", times(&incident), path.display())?;
    Ok(0)
}
