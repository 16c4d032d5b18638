//! Reads one file, with limits for its size, its permissions, and the time that this may take.

use std::{
    fs::File,
    io::{self, Read},
    os::unix::fs::{OpenOptionsExt, PermissionsExt},
    path::{Path, PathBuf},
    sync::{Mutex, MutexGuard, PoisonError, mpsc},
    thread::{self, JoinHandle},
    time::Duration,
};

use rustix::{fs::OFlags, process::geteuid};

use super::{
    kind::{show_duration, show_size},
    secret::{REDACTED, is_file_name},
};

/// Maximum size of a configuration file, bytes. A file with 1024 peers has about 80 KiB.
const SIZE_MAX: u64 = 4 << 20;

/// Largest file that a configuration may name. The usual bundle of root certificates has a quarter of this.
const NAMED_SIZE_MAX: u64 = 1 << 20;

/// The most permissions that a file with a secret may have.
const SECRET_MODE: u32 = 0o640;

/// How long a file system may take. If all eight files of a configuration hang, `reload` still answers within its minute.
const PATIENCE: Duration = Duration::from_secs(5);

/// How long `check` waits for its file: it can be a pipe from a program that takes a while.
const PATIENCE_FOR_PIPES: Duration = Duration::from_mins(1);

/// The end of the message about a file that took too long.
pub(super) const HANGS: &str = "its file system hangs, or it is a pipe that nobody writes to";

/// A file that can't be read.
#[derive(Debug, thiserror::Error)]
#[error("read {}: {cause}", path.display())]
pub struct ReadError {
    /// The file.
    pub path: PathBuf,
    /// Why.
    pub cause: io::Error,
}

/// Which files may be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Access {
    /// Also a pipe, which can be read only once.
    Once,
    /// The same, and its writer may be slow.
    Patient,
    /// Only a file that can be read again later.
    Again,
    /// The same for a secret: the file may not have more permissions than [`SECRET_MODE`].
    Secret,
}

/// Resolves a path that `file` names. A relative path starts at the folder of that file, and `~` is the home folder of the
/// user who runs this process.
pub(crate) fn beside(file: &Path, path: &Path) -> PathBuf {
    let beside = file.parent().map_or_else(|| path.to_owned(), |folder| folder.join(path));
    // Earlier versions made a folder with the name `~`. If a history is in there, it must not get lost.
    let in_home = path.strip_prefix("~").ok().filter(|_| !in_time(&beside, Path::exists).unwrap_or(true));
    in_home.and_then(|rest| Some(std::env::home_dir()?.join(rest))).unwrap_or(beside)
}

/// Whether users other than the owner and the group may read the file.
pub(crate) fn is_open_to_others(path: &Path) -> bool {
    in_time(path, Path::metadata).flatten().is_ok_and(|file| file.permissions().mode() & 0o004 != 0)
}

pub(crate) fn read_config(path: &Path, access: Access) -> Result<Vec<u8>, ReadError> {
    read_file(path, access, SIZE_MAX)
}

/// Reads the file that the configuration `file` names as `written`. If that may be the secret itself, the error does not have
/// it, not even in its path.
pub(crate) fn read_named(file: &Path, written: &Path, access: Access) -> Result<Vec<u8>, ReadError> {
    read_file(&beside(file, written), access, NAMED_SIZE_MAX).map_err(|error| {
        let missing = in_time(&error.path, |path| {
            let existing = path.ancestors().find(|part| part.symlink_metadata().is_ok());
            existing.and_then(|existing| path.strip_prefix(existing).ok()).unwrap_or(path).to_owned()
        });
        if is_file_name(written, missing.as_deref().unwrap_or(written)) {
            return error;
        }
        let unusable = |kind, why| {
            io::Error::new(kind, format!("{why}, and the value may be a secret; this key takes the path of a file"))
        };
        let cause = match error.cause.kind() {
            io::ErrorKind::TimedOut => error.cause,
            kind @ io::ErrorKind::PermissionDenied => unusable(kind, "the service may not enter its folder"),
            _ => unusable(io::ErrorKind::NotFound, "there is no such file"),
        };
        ReadError { path: file.with_file_name(REDACTED), cause }
    })
}

/// Reads a file of at most `max` bytes.
pub(crate) fn read_file(path: &Path, access: Access, max: u64) -> Result<Vec<u8>, ReadError> {
    let limit = if access == Access::Patient { PATIENCE_FOR_PIPES } else { PATIENCE };
    let bytes = within(limit, path, move |path| read_now(path, access, max)).and_then(|bytes| bytes);
    bytes.map_err(|cause| ReadError { path: path.to_owned(), cause: explain(cause, path) })
}

fn read_now(path: &Path, access: Access, max: u64) -> io::Result<Vec<u8>> {
    let refuse = |kind, message: &str| Err(io::Error::new(kind, message));
    let may_be_pipe = matches!(access, Access::Once | Access::Patient);
    // Without this flag, opening a pipe waits for a writer.
    let flags = if may_be_pipe { OFlags::empty() } else { OFlags::NONBLOCK };
    let flags = i32::try_from(flags.bits()).unwrap_or_default();
    let file = File::options().read(true).custom_flags(flags).open(path)?;
    let about = file.metadata()?;
    let mode = about.permissions().mode() & 0o777;
    if about.is_dir() {
        return refuse(io::ErrorKind::IsADirectory, "is a directory, not a file");
    }
    if !may_be_pipe && !about.is_file() {
        return refuse(io::ErrorKind::InvalidInput, "is a pipe, a socket or a device, which can't be read again");
    }
    if access == Access::Secret && mode & !SECRET_MODE != 0 {
        let (must, path) = (format!("must be {SECRET_MODE:04o} or stricter"), path.display());
        let message = format!("its mode is {mode:04o}, but {must}; run `chmod 0640 {path}`");
        return refuse(io::ErrorKind::PermissionDenied, &message);
    }
    let mut bytes = Vec::new();
    file.take(max + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > max {
        return refuse(io::ErrorKind::FileTooLarge, &format!("is larger than {}", show_size(max)));
    }
    Ok(bytes)
}

/// Runs `work`, which uses the file at `path`, and fails if its file system takes too long.
pub(crate) fn in_time<T: Send + 'static>(
    path: &Path,
    work: impl FnOnce(&Path) -> T + Clone + Send + 'static,
) -> io::Result<T> {
    within(PATIENCE, path, work)
}

/// A call into a file system that hangs, such as NFS without its server, can't be cancelled. So it gets a thread of its own, which
/// is left behind after `limit`. Until that thread has ended, calls for the same path fail at once: the daemon reads its files
/// every second, and must not pile up threads.
fn within<T: Send + 'static>(
    limit: Duration,
    path: &Path,
    work: impl FnOnce(&Path) -> T + Clone + Send + 'static,
) -> io::Result<T> {
    let too_late =
        || io::Error::new(io::ErrorKind::TimedOut, format!("no result in {}: {HANGS}", show_duration(limit)));
    if left_behind().iter().any(|(hanging, _)| hanging == path) {
        return Err(too_late());
    }
    let ((done, result), own_path, own_work) = (mpsc::sync_channel(1), path.to_owned(), work.clone());
    // A process that has reached its limit of threads must still get its edits.
    let Ok(thread) = thread::Builder::new().spawn(move || drop(done.send(own_work(&own_path)))) else {
        return Ok(work(path));
    };
    result.recv_timeout(limit).map_err(|_| {
        left_behind().push((path.to_owned(), thread));
        too_late()
    })
}

/// The threads that still hang, each with its file.
fn left_behind() -> MutexGuard<'static, Vec<(PathBuf, JoinHandle<()>)>> {
    static THREADS: Mutex<Vec<(PathBuf, JoinHandle<()>)>> = Mutex::new(Vec::new());
    let mut threads = THREADS.lock().unwrap_or_else(PoisonError::into_inner);
    threads.retain(|(_, thread)| !thread.is_finished());
    threads
}

/// If the system denied access, adds to the message which user reads the file, and how to allow it.
fn explain(error: io::Error, path: &Path) -> io::Error {
    // An error without a number is one of our own and says everything.
    if error.kind() != io::ErrorKind::PermissionDenied || error.raw_os_error().is_none() {
        return error;
    }
    let (uid, path) = (geteuid().as_raw(), path.display());
    let message = format!(
        "permission denied; keyviz-fanout runs as uid {uid}; let the service read the file with \
         `chgrp keyviz-fanout {path} && chmod 0640 {path}`"
    );
    io::Error::new(error.kind(), message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn if_permission_is_denied_the_error_says_how_to_allow_access() {
        let explained = |error| explain(error, Path::new("/etc/x.toml")).to_string();
        let denied = explained(io::Error::from_raw_os_error(13));
        assert!(denied.starts_with("permission denied; keyviz-fanout runs as uid "), "{denied}");
        assert!(denied.contains("`chgrp keyviz-fanout /etc/x.toml && chmod 0640 /etc/x.toml`"), "{denied}");
        assert_eq!(explained(io::Error::new(io::ErrorKind::PermissionDenied, "its mode is 0644")), "its mode is 0644");
        assert!(explained(io::Error::from_raw_os_error(2)).contains("os error 2"));
    }

    #[test]
    fn a_secret_in_place_of_a_name_is_not_repeated_if_the_folder_hangs() {
        static SERVER: Mutex<()> = Mutex::new(());
        let (file, _down) = (Path::new("/hanging/config.toml"), SERVER.lock().unwrap());
        for (written, shown) in [("7c1e9b04a3f2d6e8", "/hanging/[redacted]"), ("token", "/hanging/token")] {
            within(Duration::from_millis(10), &file.with_file_name(written), |_| drop(SERVER.lock())).unwrap_err();
            let error = read_named(file, Path::new(written), Access::Secret).unwrap_err().to_string();
            assert_eq!(error, format!("read {shown}: no result in 5s: {HANGS}"));
        }
    }

    #[test]
    fn a_file_that_hangs_is_given_up_and_tried_again_only_when_it_has_answered() {
        static SERVER: Mutex<()> = Mutex::new(());
        let (path, down) = (Path::new("/nfs/token"), SERVER.lock().unwrap());
        let error = within(Duration::from_millis(10), path, |_| drop(SERVER.lock())).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
        assert!(in_time(path, |_| ()).is_err(), "no second thread for the same file");
        assert!(in_time(Path::new("/etc/token"), |_| ()).is_ok());
        drop(down);
        while in_time(path, |_| ()).is_err() {
            thread::yield_now();
        }
    }
}
