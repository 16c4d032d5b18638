//! Edits take effect however the file is written, and no request fails in the meantime.

use std::{
    fs,
    io::Write,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    thread,
    time::{Duration, Instant},
};

use super::setup::Setup;
use crate::support::left_out;

/// How fast the daemon must find an edit. This is long, for busy machines. The tests also check that a watch found the
/// edit, and not a poll.
pub(super) const SOON: Duration = Duration::from_secs(8);
const FILE: &str = "config.toml";

/// Edits the file that `prepare` made three times. After the first edit, a wrong watch could still be on the old file.
#[track_caller]
fn check_edits(prepare: fn(&Path, &str) -> PathBuf, edit: fn(&Path, &str, u64)) {
    let mut setup = Setup::start(prepare);
    for _ in 0..3 {
        setup.edit(edit);
    }
    setup.assert_applied("watch", SOON);
    setup.end();
}

/// A plain file.
fn plain(root: &Path, text: &str) -> PathBuf {
    let file = root.join(FILE);
    fs::write(&file, text).unwrap();
    file
}

/// A plain file in a folder in a folder.
fn nested(root: &Path, text: &str) -> PathBuf {
    fs::create_dir_all(root.join("a/b")).unwrap();
    plain(&root.join("a/b"), text)
}

/// A symlink to a file in another folder.
fn linked(root: &Path, text: &str) -> PathBuf {
    let [here, there] = ["here", "there"].map(|name| root.join(name));
    fs::create_dir(&here).unwrap();
    fs::create_dir(&there).unwrap();
    fs::write(there.join("real.toml"), text).unwrap();
    symlink("../there/real.toml", here.join(FILE)).unwrap();
    here.join(FILE)
}

/// Writes a new file and renames it over `file`.
pub(super) fn write_and_rename(file: &Path, text: &str) {
    let new = file.with_extension("new");
    fs::write(&new, text).unwrap();
    fs::rename(new, file).unwrap();
}

/// Replaces a file in a volume as Kubernetes does: writes it into a new folder, lets the symlink `..data` point there,
/// and removes the old folder.
pub(super) fn update_volume(volume: &Path, name: &str, text: &str, number: u64) {
    let folder = format!("..2026_{number}");
    fs::create_dir(volume.join(&folder)).unwrap();
    fs::write(volume.join(&folder).join(name), text).unwrap();
    let before = fs::read_link(volume.join("..data"));
    symlink(&folder, volume.join("..data_tmp")).unwrap();
    fs::rename(volume.join("..data_tmp"), volume.join("..data")).unwrap();
    match before {
        Ok(before) => fs::remove_dir_all(volume.join(before)).unwrap(),
        Err(_) => symlink(Path::new("..data").join(name), volume.join(name)).unwrap(),
    }
}

#[test]
fn write_in_place() {
    check_edits(plain, |root, text, _| fs::write(root.join(FILE), text).unwrap());
}

#[test]
fn a_slow_write_takes_effect_only_when_it_is_complete() {
    check_slow_write("watch", || Setup::start(plain), |setup| (0..2).all(|_| write_slowly(setup, 5)));
}

#[test]
fn a_slow_write_during_the_regular_poll_takes_effect_only_when_it_is_complete() {
    let edit = |setup: &mut Setup| {
        thread::sleep(Duration::from_millis(4800));
        write_slowly(setup, 8)
    };
    check_slow_write("watch", || Setup::start(plain), edit);
}

/// Checks that the daemon never applies an incomplete file. `edit` returns false if the machine was too busy to write in
/// time: the daemon then sees a pause, and takes it for the end of the file. In this case, the test tries again.
#[track_caller]
pub(super) fn check_slow_write(trigger: &str, start: impl Fn() -> Setup, edit: fn(&mut Setup) -> bool) {
    for _ in 0..20 {
        let mut setup = start();
        if edit(&mut setup) {
            setup.assert_applied(trigger, SOON);
            return setup.end();
        }
    }
    left_out("this machine is too busy for a write in pieces");
}

/// Writes the file in this many pieces, with pauses. Without the last one or two pieces, the text is valid but another
/// configuration. Returns false if a piece came too late.
pub(super) fn write_slowly(setup: &mut Setup, pieces: usize) -> bool {
    const PAUSE: Duration = Duration::from_millis(150);
    const LATE: Duration = Duration::from_millis(40);
    let mut in_time = true;
    let path = setup.daemon.file.clone();
    setup.edit(|_, text, _| {
        let lines: Vec<_> = text.split_inclusive('\n').collect();
        let (valid, rest) = lines.split_at(lines.len() - 2);
        let valid = valid.concat();
        let (half, other) = valid.split_at(valid.len() / 2);
        let pieces = [half, other].into_iter().chain(vec!["# more to come\n"; pieces - 4]).chain(rest.iter().copied());
        let mut file = fs::File::create(&path).unwrap();
        let begun = Instant::now();
        for (piece, due) in pieces.zip((0..).map(|piece| PAUSE * piece)) {
            thread::sleep(due.saturating_sub(begun.elapsed()));
            file.write_all(piece.as_bytes()).unwrap();
            in_time &= begun.elapsed() < due + LATE;
        }
    });
    in_time
}

/// Commands for sed and vim that turn the old configuration into `text`.
fn substitutions(text: &str) -> impl Iterator<Item = String> {
    let marked = text.lines().skip_while(|line| !line.starts_with("fanout.peers"));
    marked.filter_map(|line| Some(format!("s/^{} .*/{line}/", line.split(' ').next()?)))
}

#[test]
fn sed() {
    check_edits(plain, |root, text, _| {
        let mut sed = Command::new("sed");
        sed.arg("-i").args(substitutions(text).flat_map(|command| ["-e".to_owned(), command]));
        assert!(sed.arg(root.join(FILE)).status().unwrap().success());
        assert_eq!(fs::read_to_string(root.join(FILE)).unwrap(), text);
    });
}

#[test]
fn vim() {
    if Command::new("vim").arg("--version").stdout(Stdio::null()).status().is_err() {
        return left_out("vim is not installed");
    }
    check_edits(plain, |root, text, number| {
        // With "no", vim renames the old file and writes a new one. With "yes", it makes a copy and writes in place.
        let copy = if number.is_multiple_of(2) { "no" } else { "yes" };
        let mut vim = Command::new("vim");
        vim.args(["-es", "-N", "-u", "NONE", "-i", "NONE", "-c", &format!("set backupcopy={copy}")]);
        vim.args(substitutions(text).flat_map(|command| ["-c".to_owned(), format!("%{command}")]));
        let status = vim.args(["-c", "wq"]).arg(root.join(FILE)).stdin(Stdio::null()).status();
        assert!(status.unwrap().success());
        assert_eq!(fs::read_to_string(root.join(FILE)).unwrap(), text);
    });
}

#[test]
fn an_editor_that_makes_a_backup_first() {
    check_edits(plain, |root, text, number| {
        let [file, probe, kept] = [FILE, "4913", "config.toml~"].map(|name| root.join(name));
        fs::write(&probe, "").unwrap();
        fs::remove_file(&probe).unwrap();
        if number.is_multiple_of(2) {
            fs::copy(&file, &kept).unwrap();
            write_and_rename(&file, text);
        } else {
            fs::rename(&file, &kept).unwrap();
            fs::write(&file, text).unwrap();
        }
        fs::remove_file(&kept).unwrap();
    });
}

#[test]
fn rename_over_the_file() {
    check_edits(plain, |root, text, _| write_and_rename(&root.join(FILE), text));
}

#[test]
fn delete_and_create_the_file() {
    check_edits(plain, |root, text, _| {
        fs::remove_file(root.join(FILE)).unwrap();
        thread::sleep(Duration::from_millis(300));
        fs::write(root.join(FILE), text).unwrap();
    });
}

#[test]
fn replace_a_symlink_with_a_rename() {
    check_edits(linked, |root, text, number| {
        fs::write(root.join(format!("there/{number}.toml")), text).unwrap();
        symlink(format!("../there/{number}.toml"), root.join("here/new")).unwrap();
        fs::rename(root.join("here/new"), root.join("here").join(FILE)).unwrap();
    });
}

#[test]
fn delete_and_create_a_symlink() {
    check_edits(linked, |root, text, number| {
        fs::write(root.join(format!("there/{number}.toml")), text).unwrap();
        fs::remove_file(root.join("here").join(FILE)).unwrap();
        symlink(format!("../there/{number}.toml"), root.join("here").join(FILE)).unwrap();
    });
}

#[test]
fn write_the_target_of_a_symlink_in_place() {
    check_edits(linked, |root, text, _| fs::write(root.join("there/real.toml"), text).unwrap());
}

#[test]
fn replace_the_target_of_a_symlink() {
    check_edits(linked, |root, text, _| write_and_rename(&root.join("there/real.toml"), text));
}

#[test]
fn update_a_kubernetes_volume() {
    let mounted = |root: &Path, text: &str| {
        update_volume(root, FILE, text, 1);
        root.join(FILE)
    };
    check_edits(mounted, |root, text, number| update_volume(root, FILE, text, number));
}

#[test]
fn delete_and_create_the_folder() {
    check_edits(nested, |root, text, _| {
        fs::remove_dir_all(root.join("a/b")).unwrap();
        nested(root, text);
    });
}

#[test]
fn delete_and_create_the_folder_and_its_parent() {
    check_edits(nested, |root, text, _| {
        fs::remove_dir_all(root.join("a")).unwrap();
        thread::sleep(Duration::from_millis(300));
        nested(root, text);
    });
}
