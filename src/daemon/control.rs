//! The control socket: a Unix stream socket over which `reload`, `status` and `query` reach the daemon.
//!
//! A client sends one line, such as `{"command":"status"}`. The daemon answers with one JSON document and closes the
//! connection. The answer to an invalid request is `{"error":"…"}`. Only the socket's owner and group may ask.

use std::{
    fs::{self, Metadata, Permissions},
    io,
    os::unix::fs::{FileTypeExt, MetadataExt, PermissionsExt},
    panic::AssertUnwindSafe,
    path::{Path, PathBuf},
    pin::pin,
    time::Duration,
};

use async_std::{
    future::timeout,
    io::{BufReader, prelude::*},
    os::unix::net::{UnixListener, UnixStream},
    task,
};
use futures_util::{FutureExt, StreamExt};
use rustix::{fs::Mode, process::umask};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::config::SOCKET_PATH_MAX;

/// Read and write for the owner and the group.
const MODE: u32 = 0o660;
/// Maximum size of a request, with its line end.
const MAX_LINE: u64 = 256;
/// Maximum number of connections at the same time. Further ones wait.
const MAX_CONNECTIONS: usize = 16;
/// Pause after a failed accept. It also limits how often the error is logged.
const ACCEPT_PAUSE: Duration = Duration::from_secs(1);

/// What a client asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Command {
    /// Read the file again and apply it.
    Reload,
    /// The same, and delete at once what `history.keep` cuts off.
    #[serde(rename = "delete_now")]
    DeleteNow,
    /// Return the state of the daemon.
    Status,
    /// Return the URL of the daemon.
    Address,
}

/// The line that a client sends.
#[derive(Debug, Serialize, Deserialize)]
struct Request {
    command: Command,
}

/// Why there is no answer.
#[derive(Debug, thiserror::Error)]
#[error("can't ask the daemon at {}: {why}", path.display())]
pub(crate) struct AskError {
    path: PathBuf,
    why: String,
    /// No daemon listens on this socket.
    pub(crate) is_absent: bool,
}

/// Sends `command` to the daemon whose control socket is at `path` and waits for its answer.
pub(crate) async fn ask(path: &Path, command: Command, within: Duration) -> Result<Value, AskError> {
    let failed = |why| AskError { path: path.to_owned(), why, is_absent: false };
    let answer = match timeout(within, exchange(path, command)).await {
        Ok(Ok(answer)) if answer.is_empty() => {
            return Err(failed("it closed the connection without an answer".to_owned()));
        }
        Ok(Ok(answer)) => answer,
        Ok(Err(error)) => {
            let (is_absent, why) = match error.kind() {
                io::ErrorKind::NotFound | io::ErrorKind::NotADirectory => (true, "there is no such socket".to_owned()),
                io::ErrorKind::ConnectionRefused => {
                    (true, "nobody listens there; the daemon that made it has ended".to_owned())
                }
                io::ErrorKind::PermissionDenied => {
                    let hint = "only the socket's owner and group get in: use sudo, or join that group";
                    (false, format!("permission denied; {hint}"))
                }
                _ => (false, error.to_string()),
            };
            return Err(AskError { is_absent, ..failed(why) });
        }
        Err(_) => return Err(failed(format!("no answer in {}", humantime::format_duration(within)))),
    };
    let answer: Value = serde_json::from_slice(&answer)
        .map_err(|error| failed(format!("its answer is not one JSON document: {error}")))?;
    match answer.get("error").and_then(Value::as_str) {
        Some(error) => Err(failed(format!("it refuses: {error}"))),
        None => Ok(answer),
    }
}

/// Like [`ask`], for a command that waits for nodes. Only the daemon knows how long they may take, so this waits as long as the
/// daemon answers another command `within` this time.
pub(crate) async fn ask_while_alive(path: &Path, command: Command, within: Duration) -> Result<Value, AskError> {
    /// Three times the largest `fanout.timeout`.
    const LONGEST: Duration = Duration::from_mins(15);
    let mut answer = pin!(ask(path, command, LONGEST));
    loop {
        if let Ok(answer) = timeout(within / 2, &mut answer).await {
            return answer;
        }
        if let Err(error) = ask(path, Command::Address, within).await {
            return answer.now_or_never().unwrap_or(Err(error));
        }
    }
}

async fn exchange(path: &Path, command: Command) -> io::Result<Vec<u8>> {
    let mut daemon = UnixStream::connect(path).await?;
    let request = serde_json::to_string(&Request { command })?;
    daemon.write_all(format!("{request}\n").as_bytes()).await?;
    let mut answer = Vec::new();
    daemon.read_to_end(&mut answer).await?;
    Ok(answer)
}

/// A control socket that clients can connect to. Dropping it removes its file, unless another file has replaced that.
#[derive(Debug)]
pub(crate) struct ControlSocket {
    listener: UnixListener,
    path: PathBuf,
    file: FileId,
    /// How long a client may take to send its request.
    reading: Duration,
    /// How long a client may take to read the answer.
    writing: Duration,
}

/// Device and inode of a file.
type FileId = (u64, u64);

/// Why there is no control socket.
#[derive(Debug, thiserror::Error)]
#[error("open the control socket {} (server.control_socket): {why}", path.display())]
pub(crate) struct BindError {
    path: PathBuf,
    why: String,
    /// A restart can't help, because the configuration or the folder has to change.
    pub(crate) is_lasting: bool,
}

impl ControlSocket {
    /// Opens a socket at `path`. Only its owner and group can connect. Replaces a socket that a stopped daemon left
    /// behind.
    ///
    /// This changes the umask for a moment, which all threads share. So call it before other threads create files.
    pub(crate) async fn bind(path: &Path) -> Result<Self, BindError> {
        remove_stale(path).await?;
        let (listener, file) = listen(path).await.map_err(|error| BindError::of(&error, path))?;
        let (reading, writing) = (Duration::from_secs(1), Duration::from_secs(10));
        Ok(Self { listener, path: path.to_owned(), file, reading, writing })
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Answers clients until dropped. A command that has begun runs to its end, even if its client goes away.
    pub(crate) async fn serve<F>(self, answer: impl Fn(Command) -> F)
    where
        F: Future<Output = Value> + Send + 'static,
    {
        // This looks at one client after the other, so after an error nobody is accepted for a moment.
        let clients = self.listener.incoming().filter_map(async |client| match client {
            Ok(client) => Some(client),
            Err(error) => {
                log::error!("accept a connection on the control socket: {error}");
                task::sleep(ACCEPT_PAUSE).await;
                None
            }
        });
        clients.for_each_concurrent(MAX_CONNECTIONS, |client| self.handle(client, &answer)).await;
    }

    /// Answers one client.
    async fn handle<F>(&self, client: UnixStream, answer: &impl Fn(Command) -> F)
    where
        F: Future<Output = Value> + Send + 'static,
    {
        let answer = match request(&client, self.reading).await {
            Ok(Some(command)) => run_to_end(answer(command)).await,
            // A new daemon connects without a request, to check whether the socket is in use.
            Ok(None) => return,
            Err(refused) => json!({ "error": refused }),
        };
        let text = format!("{answer}\n");
        // The client may have gone away.
        let _ = timeout(self.writing, (&client).write_all(text.as_bytes())).await;
    }
}

impl Drop for ControlSocket {
    fn drop(&mut self) {
        if fs::symlink_metadata(&self.path).is_ok_and(|found| file_id(&found) == self.file) {
            // If this fails, the next start replaces the file.
            let _ = fs::remove_file(&self.path);
        }
    }
}

impl BindError {
    fn new(path: &Path, is_lasting: bool, why: impl Into<String>) -> Self {
        Self { path: path.to_owned(), why: why.into(), is_lasting }
    }

    fn in_use(path: &Path) -> Self {
        Self::new(path, false, "in use: another daemon answers there; stop that one, or choose another path")
    }

    fn of(error: &io::Error, path: &Path) -> Self {
        let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
        let (folder, length) = (folder.display(), path.as_os_str().len());
        let why = match error.kind() {
            io::ErrorKind::NotFound | io::ErrorKind::NotADirectory => {
                format!("there is no folder {folder}; create it, or choose another path")
            }
            io::ErrorKind::PermissionDenied | io::ErrorKind::ReadOnlyFilesystem => {
                format!("{error}; allow the daemon's user to write in {folder}, or choose another path")
            }
            _ if length > SOCKET_PATH_MAX => {
                format!("the path has {length} bytes, at most {SOCKET_PATH_MAX} are allowed; choose a shorter one")
            }
            _ => return Self::new(path, false, error.to_string()),
        };
        Self::new(path, true, why)
    }
}

/// Removes a socket that nobody listens on.
async fn remove_stale(path: &Path) -> Result<(), BindError> {
    // If we can't look at the path, we can't bind it either, and that error says more.
    let Ok(found) = fs::symlink_metadata(path) else { return Ok(()) };
    if !found.file_type().is_socket() {
        let why = "there is already a file that is not a socket; remove it, or choose another path";
        return Err(BindError::new(path, true, why));
    }
    match UnixStream::connect(path).await {
        Ok(_) => Err(BindError::in_use(path)),
        Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => match fs::symlink_metadata(path) {
            // Another daemon may have started just now and replaced the socket.
            Ok(now) if file_id(&now) != file_id(&found) => Err(BindError::in_use(path)),
            _ => fs::remove_file(path).map_err(|error| BindError::of(&error, path)),
        },
        Err(error) => Err(BindError::of(&error, path)),
    }
}

async fn listen(path: &Path) -> io::Result<(UnixListener, FileId)> {
    // Remove only the permissions of other users. Another thread may create a folder now, and needs the other
    // permissions.
    let before = umask(Mode::RWXO);
    // `bind` does not wait, so no other task runs on this thread before the umask is restored.
    let bound = UnixListener::bind(path).await;
    umask(before);
    let listener = bound?;
    let file = file_id(&fs::symlink_metadata(path)?);
    fs::set_permissions(path, Permissions::from_mode(MODE)).inspect_err(|_| drop(fs::remove_file(path)))?;
    Ok((listener, file))
}

fn file_id(found: &Metadata) -> FileId {
    (found.dev(), found.ino())
}

/// The client's command. `None` if the client closed the connection without a request.
async fn request(client: &UnixStream, within: Duration) -> Result<Option<Command>, String> {
    let mut line = Vec::new();
    let mut reader = BufReader::new(client).take(MAX_LINE);
    let reading = reader.read_until(b'\n', &mut line);
    match timeout(within, reading).await {
        Err(_) => Err(format!("no request line in {}", humantime::format_duration(within))),
        Ok(Err(error)) => Err(format!("read the request: {error}")),
        Ok(Ok(0)) => Ok(None),
        Ok(Ok(_)) if line.len() as u64 == MAX_LINE && !line.ends_with(b"\n") => {
            Err(format!("the request line is longer than {MAX_LINE} bytes"))
        }
        Ok(Ok(_)) => serde_json::from_slice(&line)
            .map(|Request { command }| Some(command))
            .map_err(|error| format!("not a request such as {{\"command\":\"status\"}}: {error}")),
    }
}

/// Runs `work` in its own task, so that it continues if the client disconnects. If it panics, returns an error answer.
async fn run_to_end(work: impl Future<Output = Value> + Send + 'static) -> Value {
    let outcome = task::spawn(AssertUnwindSafe(work).catch_unwind()).await;
    outcome.unwrap_or_else(|_| {
        log::error!("a command on the control socket panicked");
        json!({ "error": "the command failed because of a bug; the daemon's log says where" })
    })
}

#[cfg(test)]
mod tests;
