//! Measures the size and the speed of a history with 1,024 busy rows and a step of a minute. `make bench` runs this.

use std::{
    fs,
    sync::Arc,
    time::{Duration, Instant},
};

use fastrand::Rng;

use super::{Counted, History, Members, Rows, Wanted, tests::member};
use crate::{
    config,
    matrix::{Extras, Frame, Note, RowMeta, Series, Table},
    nodes::Clock,
    times::MINUTE_MS,
};

const START: i64 = 1_795_392_000_000;
const DAY: i64 = 24 * 60;
/// After all windows.
const END: i64 = START + 31 * DAY * MINUTE_MS;
const ROWS: u64 = 1024;
const SERIES: [Counted; 4] = [Counted::Writes, Counted::Reads, Counted::WriteBytes, Counted::ReadBytes];

/// The counts of these minutes. Each row has its usual rate and its usual size of a request, a daily rhythm, and noise.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_precision_loss,
    clippy::cast_sign_loss,
    reason = "small counts"
)]
fn minutes(counted: Counted, minutes: std::ops::Range<i64>, rows: &[Arc<RowMeta>]) -> Table {
    let columns = minutes.end.abs_diff(minutes.start) as usize;
    let (is_read, is_bytes) = match counted {
        Counted::Reads => (1, false),
        Counted::ReadBytes => (1, true),
        Counted::WriteBytes => (0, true),
        _ => (0, false),
    };
    let mut values = Vec::with_capacity(columns * rows.len());
    for row in 0..rows.len() as u64 {
        let mut usual = Rng::with_seed(row * 2 + is_read);
        let (rate, size) = (10_f64.powf(1.0 + 4.0 * usual.f64().powi(4)), usual.u64(40..4000) as f64);
        for minute in minutes.clone() {
            // Counts and bytes of the same minute belong together.
            let mut rng = Rng::with_seed((minute.unsigned_abs() << 20) + row * 2 + is_read);
            let noise: f64 = (0..4).map(|_| rng.f64() - 0.5).sum::<f64>() * 1.73;
            let rhythm = 1.0 + 0.5 * (minute as f64 / DAY as f64 * std::f64::consts::TAU).sin();
            let mean = rate * rhythm;
            let count = (mean + noise * mean.sqrt()).max(0.0) as u64;
            values.push(if is_bytes { (count as f64 * size * (1.0 + 0.02 * (rng.f64() - 0.5))) as u64 } else { count });
        }
    }
    Table {
        ends: minutes.map(|minute| START + (minute + 1) * MINUTE_MS).collect(),
        nodes: vec![vec![1, 2, 3]; columns],
        marks: (0..values.len()).map(|cell| 1 + (cell / columns % 3) as u32).collect(),
        values,
        rows: rows.to_vec(),
        notes: (0..4).map(|group| Note { group, term: 7, conflict: false }).collect(),
    }
}

/// The median time of 9 runs, after a first one.
fn median(mut work: impl FnMut()) -> Duration {
    work();
    let mut times: Vec<_> = (0..9).map(|_| time(&mut work)).collect();
    times.sort_unstable();
    times[4]
}

fn time(work: impl FnOnce()) -> Duration {
    let started = Instant::now();
    work();
    started.elapsed()
}

fn print(what: &str, value: f64, unit: &str, target: &str) {
    println!("| {what} | {value:.1} {unit} | {target} |");
}

#[test]
#[ignore = "a benchmark"]
fn thirty_days_of_minutes() {
    let folder = tempfile::tempdir().unwrap();
    let history = History::open(folder.path(), None).unwrap();
    let limits = config::Config::default().history;
    let meta = |row: u64| RowMeta {
        bucket_id: format!("route:{row}"),
        start: Some(row.to_be_bytes().to_vec()),
        end: Some((row + 1).to_be_bytes().to_vec()),
        route_count: 1,
        ..RowMeta::default()
    };
    let rows: Vec<_> = (0..ROWS).map(|row| Arc::new(meta(row))).collect();
    let tidy = |minute: i64| while history.store().tidy(&limits, START + minute * MINUTE_MS).unwrap() {};
    println!("| 1,024 rows × 4 series, a step of a minute | measured | target |\n|---|--:|--:|");
    for hour in 0..29 * 24 {
        for counted in SERIES {
            history.store().add(counted, MINUTE_MS, &minutes(counted, hour * 60..(hour + 1) * 60, &rows), &[]).unwrap();
        }
        tidy((hour + 1) * 60);
    }
    let before = history.store().facts().unwrap().0;

    // The last day comes minute by minute, as from the nodes.
    let (mut adding, mut packing) = (Duration::ZERO, Duration::ZERO);
    for minute in 29 * DAY..30 * DAY {
        for counted in SERIES {
            let table = minutes(counted, minute..minute + 1, &rows);
            adding += time(|| history.store().add(counted, MINUTE_MS, &table, &[]).unwrap());
        }
        packing += time(|| tidy(minute + 1));
    }
    #[expect(clippy::cast_precision_loss, reason = "a few megabytes")]
    let megabytes = |bytes: u64| bytes as f64 / 1e6;
    let ms = |time: Duration| time.as_secs_f64() * 1000.0;
    let size = history.store().facts().unwrap().0;
    let on_disk = fs::read_dir(folder.path()).unwrap().flatten().map(|file| file.metadata().unwrap().len()).sum();
    print("30 days", megabytes(size), "MB", "≤ 100 MB");
    print("30 days, with the log of the database", megabytes(on_disk), "MB", "");
    print("growth on the last day", megabytes(size.saturating_sub(before)), "MB", "≤ 10 MB");
    print("store a minute: 4 series", ms(adding) / 1440.0, "ms", "");
    print("pack and delete, per minute", ms(packing) / 1440.0, "ms", "");

    let read = |from: i64, to: i64| {
        let time = |minute: i64| Some(START + minute * MINUTE_MS + 1);
        let wanted = Wanted { from_unix_ms: time(from), to_unix_ms: time(to), ..Wanted::all(Counted::Writes, START) };
        let answer = history.store().answer(&wanted, Rows::All, &mut ()).unwrap();
        assert_eq!(answer.table.rows.len(), 1024);
        answer
    };
    let encoded = |from: i64, to: i64| {
        let answer = read(from, to);
        let json = {
            let (column_unix_ms, column_nodes) = (&answer.table.ends, answer.table.column_nodes());
            let (series, step_ms, extras) = (Series::Writes, answer.step_ms, Extras::default());
            let frame = Frame { series, column_unix_ms, column_nodes, step_ms, rows_dropped: 0, extras };
            answer.table.encode(0..column_unix_ms.len(), 1024, frame)
        };
        assert!(json.len() > 1 << 10);
    };
    for (what, from, target) in [
        ("the last day", 29 * DAY, "≤ 27 ms"),
        ("a day of last week", 25 * DAY, "≤ 27 ms"),
        ("a day of last month", 5 * DAY, "≤ 27 ms"),
    ] {
        print(&format!("read {what}"), ms(median(|| drop(read(from, from + DAY)))), "ms", target);
        print(&format!("read {what}, and write JSON"), ms(median(|| encoded(from, from + DAY))), "ms", "");
    }
    print("read 30 days", ms(median(|| drop(read(0, 30 * DAY)))), "ms", "≤ 300 ms");
    print("read 30 days, and write JSON", ms(median(|| encoded(0, 30 * DAY))), "ms", "");

    // Another daemon has a new disk, and has recorded a minute.
    let new_disk = tempfile::tempdir().unwrap();
    let copy = History::open(new_disk.path(), None).unwrap();
    let members: Vec<_> = (1..=3).map(member).collect();
    let recorded: Vec<_> = (1..).zip(members.iter().cloned()).map(|(number, node)| (number, node, END)).collect();
    for counted in SERIES {
        history.store().add(counted, MINUTE_MS, &Table::default(), &recorded).unwrap();
        copy.store().add(counted, MINUTE_MS, &minutes(counted, 30 * DAY..30 * DAY + 1, &rows), &recorded).unwrap();
    }
    let (mut sent, mut longest, mut taken) = (0, Duration::ZERO, 0);
    let copying = time(|| {
        let (own, theirs) = (copy.store().inventory().unwrap(), history.store().inventory().unwrap());
        for (group, _) in own.differences(&theirs, &std::collections::HashSet::new()) {
            let mut json = Vec::new();
            longest = longest.max(time(|| json = serde_json::to_vec(&history.store().copy(group).unwrap()).unwrap()));
            sent += json.len() as u64;
            let members =
                Members { nodes: members.clone(), clock: Clock::read(END, Duration::ZERO), tell_metrics: false };
            taken += copy.store().take_over(group, serde_json::from_slice(&json).unwrap(), &members).unwrap().columns;
        }
    });
    assert!(taken > 40_000, "{taken} columns");
    print("copy 30 days to a new disk", copying.as_secs_f64(), "s", "");
    print("the same, sent to the other daemon", megabytes(sent), "MB", "");
    print("the same, longest time that others wait", ms(longest), "ms", "");
    drop(history);
    print("open", ms(median(|| drop(History::open(folder.path(), None).unwrap()))), "ms", "");
    let status = fs::read_to_string("/proc/self/status").unwrap();
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.trim().strip_suffix(" kB")?.parse().ok());
    print("peak memory, with simulated nodes", megabytes(peak.unwrap_or(0) * 1024), "MB", "");
}
