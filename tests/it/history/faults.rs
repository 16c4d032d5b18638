//! Killed processes, full disks and damaged files.

use std::{
    fs,
    io::{Seek, SeekFrom, Write},
    path::{Path, PathBuf},
    process::Command,
    thread,
    time::{Duration, Instant},
};

use jiff::Timestamp;
use rusqlite::Connection;
use serde_json::Value;

use super::{Node, add_seconds, config, count, matrix, row, start, wait_for, wait_for_columns};
use crate::{running::DaemonProcess, support::with_own_mounts};

/// Kills the daemon again and again while it records and answers. After each kill, the node forgets what the last answer
/// had from the history.
fn kill_and_check(kills: u64) {
    let (folder, start, node) = (tempfile::tempdir().unwrap(), start(), Node::start("n1"));
    let text = config(folder.path(), &[&node], "");
    // The node's time runs 30 times as fast as the clock, and later windows are only in answers with an end.
    let all_times = format!("to_unix_ms={}", start + 24 * 3_600_000);
    let (mut end, mut recorded) = (1, 0);
    for kill in 0..kills {
        let daemon = DaemonProcess::start(&text);
        let life = Instant::now();
        while life.elapsed() < Duration::from_millis(kill * 379 % 1500) {
            add_seconds(&node, start, end..end + 1, |_| 1);
            end += 1;
            let answer = matrix(&daemon, &all_times);
            assert_eq!(row(&answer, "a"), vec![1; usize::try_from(end).unwrap() - 1], "after {kill} kills");
            recorded = recorded.max(answer["history"]["columns"].as_i64().unwrap());
            thread::sleep(Duration::from_millis(30));
        }
        assert!(!daemon.log().contains("damaged"), "{}", daemon.log());
        drop(daemon);
        node.forget_before(start + (recorded + 1) * 1000);
    }
    let all = usize::try_from(end).unwrap() - 1;
    let is_recorded = |matrix: &Value| matrix["history"]["columns"] == all;
    let matrix = wait_for(&DaemonProcess::start(&text), &all_times, "all windows", is_recorded);
    assert_eq!(row(&matrix, "a"), vec![1; all]);
}

#[test]
fn a_killed_daemon_loses_nothing_that_it_had_recorded() {
    kill_and_check(6);
}

#[test]
#[ignore = "takes minutes"]
fn a_daemon_that_is_killed_a_hundred_times_loses_nothing() {
    kill_and_check(100);
}

/// Moves everything from the log of the database into its main file, as after a clean end.
fn checkpoint(folder: &Path) -> PathBuf {
    let file = folder.join("history.db");
    let db = Connection::open(&file).unwrap();
    db.query_row("PRAGMA wal_checkpoint(TRUNCATE)", [], |_| Ok(())).unwrap();
    file
}

/// Damages a file that has this length.
type Damage<'a> = &'a dyn Fn(&Path, u64);

#[test]
fn a_damaged_file_is_renamed_and_a_new_one_begins() {
    let (folder, start, node) = (tempfile::tempdir().unwrap(), start(), Node::start("n1"));
    let text = config(folder.path(), &[&node], "");
    // Many rows, so that the file has many pages.
    for nth in 1..11 {
        let counts: Vec<_> = (0..300).map(|row| count(&format!("row {row}"), row * nth % 91 + 1)).collect();
        node.add(start + i64::try_from(nth).unwrap() * 1000, &counts);
    }
    let overwrite = |file: &Path, at: u64| {
        let mut file = fs::File::options().write(true).open(file).unwrap();
        file.seek(SeekFrom::Start(at)).unwrap();
        file.write_all(&[0x5a; 9000]).unwrap();
    };
    let cut = |file: &Path, length: u64| fs::File::options().write(true).open(file).unwrap().set_len(length).unwrap();
    let damages: [Damage<'_>; 5] = [
        &|file, _| cut(file, 0),
        &|file, length| cut(file, length / 2),
        &|file, _| overwrite(file, 0),
        &|file, length| overwrite(file, length / 2),
        &|file, length| overwrite(file, length / 4),
    ];
    for (nth, damage) in damages.iter().map(Some).chain([None]).enumerate() {
        let daemon = DaemonProcess::start(&text);
        // The file is checked while the daemon answers.
        let is_noticed = |_: &Value| nth == 0 || daemon.log().contains("damaged");
        wait_for(&daemon, "", &format!("damage {nth} in the log"), is_noticed);
        wait_for_columns(&daemon, 10);
        assert_eq!(daemon.log().contains("damaged"), nth > 0, "after damage {nth}: {}", daemon.log());
        drop(daemon);
        let renamed =
            fs::read_dir(folder.path()).unwrap().flatten().map(|file| file.file_name().into_string().unwrap());
        let renamed: Vec<_> =
            renamed.filter(|name| name.contains("damaged") && !name.contains("db.damaged-wal")).collect();
        assert!(renamed.len() >= nth, "{renamed:?}");
        let Some(damage) = damage else { continue };
        let file = checkpoint(folder.path());
        damage(&file, fs::metadata(&file).unwrap().len());
        // The names of damaged files have the time in seconds.
        thread::sleep(Duration::from_secs(1));
    }
}

#[test]
fn a_second_daemon_on_the_same_folder_serves_what_nodes_have() {
    let (folder, start, node) = (tempfile::tempdir().unwrap(), start(), Node::start("n1"));
    add_seconds(&node, start, 1..11, |_| 1);
    let text = config(folder.path(), &[&node], "");
    let first = DaemonProcess::start(&text);
    wait_for_columns(&first, 10);
    let second = DaemonProcess::start(&text);
    assert_eq!(row(&matrix(&second, ""), "a"), [1; 10]);
    assert!(second.log().contains("another keyviz-fanout uses this folder"), "{}", second.log());
    drop(first);
    wait_for(&second, "", "the history of the first daemon", |matrix| matrix["history"]["columns"] == 10);
}

/// A small file system. It is removed when it is dropped.
struct SmallDisk(tempfile::TempDir);

impl SmallDisk {
    fn with(test: impl FnOnce(&Self)) {
        with_own_mounts(|| {
            let disk = Self(tempfile::tempdir().unwrap());
            let mut mount = Command::new("mount");
            assert!(
                mount.args(["-t", "tmpfs", "-o", "size=1m", "tmpfs"]).arg(disk.0.path()).status().unwrap().success()
            );
            test(&disk);
        });
    }

    fn remount(&self, options: &str) {
        let mut mount = Command::new("mount");
        // The listed options have the user's id, which means nothing in this namespace.
        mount.args(["--options-mode", "ignore"]);
        assert!(mount.args(["-o", &format!("remount,{options}")]).arg(self.0.path()).status().unwrap().success());
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("-l").arg(self.0.path()).status();
    }
}

/// Waits longer than the pause after an error.
fn wait_for_recording(daemon: &DaemonProcess, wanted: usize) {
    let begin = Instant::now();
    while matrix(daemon, "")["history"]["columns"] != wanted {
        assert!(begin.elapsed() < Duration::from_secs(100), "{}", daemon.log());
        thread::sleep(Duration::from_millis(200));
    }
}

#[test]
fn a_full_disk_stops_only_recording_until_there_is_space() {
    SmallDisk::with(|disk| {
        let (start, node) = (start(), Node::start("n1"));
        let folder = disk.0.path();
        add_seconds(&node, start, 1..6, |_| 1);
        let daemon = DaemonProcess::start(&config(folder, &[&node], ""));
        wait_for_columns(&daemon, 5);
        let mut filler = fs::File::create(folder.join("filler")).unwrap();
        while filler.write_all(&[0; 1024]).is_ok() {}
        // Many rows need new pages.
        for nth in 6..11 {
            let rows: Vec<_> =
                (0..400).map(|row| count(&format!("a range with a long name, number {row}"), 1)).collect();
            node.add(start + nth * 1000, &[&rows[..], &[count("a", 1)]].concat());
        }
        wait_for(&daemon, "", "an error in the log", |_| daemon.log().contains("nothing is recorded"));
        let full = matrix(&daemon, "");
        assert_eq!(row(&full, "a"), [1; 10]);
        assert!(full["history"]["columns"].as_u64() < Some(10), "{}", full["history"]);
        drop(filler);
        fs::remove_file(folder.join("filler")).unwrap();
        wait_for_recording(&daemon, 10);
        assert_eq!(row(&matrix(&daemon, ""), "a"), [1; 10]);
        assert!(!daemon.log().contains("damaged"), "{}", daemon.log());
    });
}

#[test]
fn what_is_stored_can_be_read_after_a_start_on_a_full_disk() {
    SmallDisk::with(|disk| {
        let (start, node, folder) = (start(), Node::start("n1"), disk.0.path());
        add_seconds(&node, start, 1..6, |_| 1);
        let text = config(folder, &[&node], "");
        let daemon = DaemonProcess::start(&text);
        wait_for(&daemon, "series=read_bytes", "the last series", |matrix| matrix["history"]["columns"] == 5);
        drop(daemon);
        // After a clean end, there is only the main file.
        checkpoint(folder);
        node.forget_before(i64::MAX);
        let mut filler = fs::File::create(folder.join("filler")).unwrap();
        while filler.write_all(&[0; 1024]).is_ok() {}
        while filler.write_all(&[0]).is_ok() {}
        let daemon = DaemonProcess::start(&text);
        assert_eq!(row(&matrix(&daemon, ""), "a"), [1; 5], "{}", daemon.log());
        drop(filler);
        fs::remove_file(folder.join("filler")).unwrap();
        add_seconds(&node, start, 6..8, |_| 1);
        wait_for_recording(&daemon, 7);
    });
}

#[test]
fn a_read_only_folder_stops_only_recording() {
    SmallDisk::with(|disk| {
        let (start, node) = (start(), Node::start("n1"));
        add_seconds(&node, start, 1..6, |_| 1);
        disk.remount("ro");
        let daemon = DaemonProcess::start(&config(disk.0.path(), &[&node], ""));
        assert_eq!(row(&matrix(&daemon, ""), "a"), [1; 5]);
        assert!(daemon.log().contains("nothing is recorded"), "{}", daemon.log());
        disk.remount("rw");
        wait_for_recording(&daemon, 5);
    });
}

#[test]
fn a_node_that_stops_hides_no_finding_about_the_others() {
    const MINUTE: i64 = 60_000;
    let folder = tempfile::tempdir().unwrap();
    let mut nodes: Vec<_> = ["n1", "n2", "n3"].map(Node::start).into();
    // The next windows are not over for a minute, so only the node that has stopped seems to have something new.
    let now = Timestamp::now().as_millisecond();
    for minute in 0..60 {
        let hot = if minute < 45 { 1000 } else { 90_000 };
        let counts: Vec<_> =
            ('a'..='j').map(|row| count(&row.to_string(), if row == 'c' { hot } else { 1000 })).collect();
        for node in &nodes {
            node.add(now - (59 - minute) * MINUTE, &counts);
        }
    }
    let daemon = DaemonProcess::start(&config(folder.path(), &[&nodes[0], &nodes[1], &nodes[2]], ""));
    wait_for_columns(&daemon, 60);
    let about_writes = || {
        let answer = daemon.get("/admin/api/v1/keyviz/findings").body;
        let answer: Value = serde_json::from_str(&answer).unwrap();
        let findings = answer["findings"].as_array().unwrap();
        findings
            .iter()
            .filter(|finding| finding["series"] == "writes")
            .map(|finding| finding["kind"].clone())
            .collect::<Vec<_>>()
    };
    let before = about_writes();
    assert!(!before.is_empty());
    nodes.pop();
    assert_eq!(about_writes(), before);
}
