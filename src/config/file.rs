//! Finds the configuration file, and reads it together with the files that it names.

use std::{
    ffi::OsString,
    fmt::{self, Write},
    fs,
    hash::{DefaultHasher, Hash, Hasher},
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use serde::{Deserialize, Serialize, Serializer};
use sha2::{Digest, Sha256};

use super::{
    Loaded, Problem,
    load::{Surroundings, load_bytes},
    named::{Content, NamedFile, NamedFiles, contents},
    read::{Access, HANGS, ReadError, in_time, read_config},
};

/// The file for the whole system, which is tried last.
pub(crate) const ETC: &str = "/etc/keyviz-fanout/config.toml";

/// The environment variable that names a file.
const VARIABLE: &str = "KEYVIZ_FANOUT_CONFIG";

/// How the file was found.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum FoundBy {
    /// `--config`.
    Flag,
    /// `$KEYVIZ_FANOUT_CONFIG`.
    Env,
    /// `$XDG_CONFIG_HOME`, or `~/.config`.
    Xdg,
    /// `/etc`.
    Etc,
}

/// The file to read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Found {
    /// Its path.
    pub path: PathBuf,
    /// How it was found.
    pub found_by: FoundBy,
    /// All paths that were tried, in order. The last is `path`.
    pub searched: Vec<PathBuf>,
}

/// There is no configuration file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub struct NotFound {
    /// All paths that were tried, in order.
    pub searched: Vec<PathBuf>,
    /// How the path was named, if it was: no other path is tried then.
    pub named_by: Option<FoundBy>,
}

impl fmt::Display for NotFound {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let searched: Vec<_> = self.searched.iter().map(|path| path.display().to_string()).collect();
        let searched = searched.join(", ");
        match self.named_by {
            Some(FoundBy::Flag) => write!(f, "no config file at {searched}, named on the command line"),
            Some(_) => write!(f, "no config file at {searched}, named by ${VARIABLE}"),
            None => write!(f, "no config file; looked at {searched}; name one with --config or ${VARIABLE}"),
        }
    }
}

/// Finds the configuration file. `env` returns an environment variable; an empty one counts as unset.
///
/// A file named by `flag` or `$KEYVIZ_FANOUT_CONFIG` has to exist: after a typo, another file must not be used instead.
pub fn discover(flag: Option<&Path>, env: &impl Fn(&str) -> Option<OsString>) -> Result<Found, NotFound> {
    discover_with(flag, env, Path::new(ETC))
}

pub(super) fn discover_with(
    flag: Option<&Path>,
    env: &impl Fn(&str) -> Option<OsString>,
    etc: &Path,
) -> Result<Found, NotFound> {
    let variable = |name| env(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    // The XDG specification says to ignore relative paths.
    let folder = |name| variable(name).filter(|path| path.is_absolute());
    let flag = flag.map(|path| (path.to_owned(), FoundBy::Flag));
    let named = flag.or_else(|| Some((variable(VARIABLE)?, FoundBy::Env)));
    let named_by = named.as_ref().map(|(_, found_by)| *found_by);
    let candidates = named.map_or_else(
        || {
            let xdg = folder("XDG_CONFIG_HOME").or_else(|| Some(folder("HOME")?.join(".config")));
            let xdg = xdg.map(|folder| (folder.join("keyviz-fanout/config.toml"), FoundBy::Xdg));
            xdg.into_iter().chain([(etc.to_owned(), FoundBy::Etc)]).collect()
        },
        |named| vec![named],
    );
    let mut searched = Vec::new();
    for (path, found_by) in candidates {
        searched.push(path.clone());
        if is_there(&path) {
            return Ok(Found { path, found_by, searched });
        }
    }
    Err(NotFound { searched, named_by })
}

/// A path that can't be checked counts as present: reading it then fails with the reason, and no other file is used
/// instead.
fn is_there(path: &Path) -> bool {
    let absent = |error: io::Error| matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory);
    in_time(path, |path| fs::metadata(path)).and_then(|found| found).map_or_else(|error| !absent(error), |_| true)
}

/// The file that a configuration is from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Source {
    /// The file.
    #[serde(serialize_with = "shown")]
    pub path: PathBuf,
    /// How it was found.
    pub found_by: FoundBy,
    /// All paths that were tried, in order.
    #[serde(serialize_with = "all_shown")]
    pub searched: Vec<PathBuf>,
    /// SHA-256 of its bytes, in hex.
    pub sha256: String,
}

/// Serializes a path as text. JSON needs UTF-8, so other bytes are replaced.
fn shown<S: Serializer>(path: &Path, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&path.to_string_lossy())
}

fn all_shown<S: Serializer>(paths: &[PathBuf], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(paths.iter().map(|path| path.to_string_lossy()))
}

/// A valid configuration as it was read. What the named files hold is not checked yet.
#[derive(Clone, Debug)]
pub struct Opened {
    /// The checked values.
    pub loaded: Loaded,
    /// The file that they are from.
    pub source: Source,
    /// The contents of the files that the configuration names.
    pub files: NamedFiles,
}

/// Why there is no configuration.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// There is no file, or the named one is missing.
    #[error(transparent)]
    NotFound(#[from] NotFound),
    /// The file can't be read.
    #[error(transparent)]
    Unreadable(#[from] ReadError),
    /// The file has mistakes.
    #[error("{} has {} problem(s); the first: {}", origin.path.display(), problems.len(), first(problems))]
    Invalid {
        /// The file.
        origin: Source,
        /// At least one, in the order of the file.
        problems: Vec<Problem>,
    },
}

impl OpenError {
    /// Whether a file took too long, so that another try may succeed.
    pub(crate) fn is_timeout(&self) -> bool {
        match self {
            Self::NotFound(_) => false,
            Self::Unreadable(error) => error.cause.kind() == io::ErrorKind::TimedOut,
            Self::Invalid { problems, .. } => problems.iter().all(|problem| problem.message.ends_with(HANGS)),
        }
    }
}

fn first(problems: &[Problem]) -> String {
    problems.first().map(ToString::to_string).unwrap_or_default()
}

/// Finds, reads and checks the configuration, and reads the files that it names. `env` returns an environment variable.
pub fn open(flag: Option<&Path>, env: &impl Fn(&str) -> Option<OsString>) -> Result<Opened, OpenError> {
    Reading::take(discover(flag, env)?, &Surroundings::of_daemon(env), Access::Patient, None).finish()
}

/// [`open`] without the files that the configuration names. For commands that need no secrets, and whose user may not
/// be allowed to read them.
pub(crate) fn open_alone(flag: Option<&Path>, env: &impl Fn(&str) -> Option<OsString>) -> Result<Opened, OpenError> {
    let found = discover(flag, env)?;
    let text = Text::check(&read_config(&found.path, Access::Once)?, &Surroundings::default(), None);
    text.open(found, |_| Ok(NamedFiles::default()))
}

/// What the files held at one moment, or why they could not be read. A reload compares two readings, and applies the newer
/// one.
pub(crate) struct Reading {
    found: Found,
    text: Result<Arc<Text>, ReadError>,
    /// The files that the configuration names.
    named: Vec<NamedFile>,
    /// The files that only the configuration in use names.
    kept: Vec<NamedFile>,
    /// A hash of everything that was read. Two readings with the same hash give the same result.
    pub(crate) fingerprint: u64,
    /// Whether somebody may still be writing: a file is missing or empty, or there is a mistake in a last line without
    /// a line end.
    pub(crate) seems_unfinished: bool,
}

impl Reading {
    /// Reads the file, checks it, and reads what it names. Blocks. `before` is the [`Reading::text`] of the last time, with the
    /// same `surroundings`.
    pub(crate) fn take(found: Found, surroundings: &Surroundings, access: Access, before: Option<Arc<Text>>) -> Self {
        let text = read_config(&found.path, access).map(|bytes| Text::check(&bytes, surroundings, before));
        let loaded = text.as_ref().ok().and_then(|text| text.checked.as_ref().ok());
        let named = loaded.map_or_else(Vec::new, |loaded| NamedFile::read_all(loaded, &found.path));
        let is_cut_off = text.as_ref().map_or(true, |text| text.is_cut_off);
        let seems_unfinished = is_cut_off || named.iter().any(|file| file.contents.is_err());
        let sha256 = text.as_ref().map(|text| text.sha256.as_bytes()).map_err(ToString::to_string);
        let fingerprint = hash(sha256, named.iter().map(NamedFile::content));
        Self { found, text, named, kept: Vec::new(), fingerprint, seems_unfinished }
    }

    /// Also reads the files that `running` names. They are in use for as long as the file is refused, and may be renewed
    /// meanwhile.
    pub(crate) fn with_files_of(mut self, running: &Loaded) -> Self {
        let is_read = |key, written: &Path| self.named.iter().any(|file| file.key == key && file.written == written);
        let others = running.files().filter(|(key, written)| !is_read(*key, written));
        self.kept = others.map(|(key, written)| NamedFile::read(key, written, &self.found.path)).collect();
        if !self.kept.is_empty() {
            self.fingerprint = hash(Ok(&self.fingerprint.to_le_bytes()), self.kept.iter().map(NamedFile::content));
        }
        self
    }

    /// What the files that `running` names hold, and what is wrong with the others. Needs [`Reading::with_files_of`].
    pub(crate) fn files_of(&self, running: &Loaded) -> (NamedFiles, Vec<Problem>) {
        let is_in_use = |file: &&NamedFile| running.files().any(|named| named == (file.key, &file.written));
        contents(self.named.iter().chain(&self.kept).filter(is_in_use), running)
    }

    /// Whether both have the same configuration file, or valid ones with the same values.
    pub(crate) fn has_values_of(&self, other: &Self) -> bool {
        let is_same = self.text().map(|text| &text.sha256) == other.text().map(|text| &text.sha256);
        is_same || self.loaded().zip(other.loaded()).is_some_and(|(own, other)| own.effective() == other.effective())
    }

    fn loaded(&self) -> Option<&Loaded> {
        self.text()?.checked.as_ref().ok()
    }

    /// What the configuration file says. `None` if it can't be read.
    pub(crate) fn text(&self) -> Option<&Arc<Text>> {
        self.text.as_ref().ok()
    }

    /// The configuration file and the files that it names, also those that can't be read. If it has a mistake, these are the
    /// files of the configuration in use.
    pub(crate) fn paths(&self) -> Vec<PathBuf> {
        let named = if self.loaded().is_some() { &self.named } else { &self.kept };
        let named = named.iter().map(|file| file.path.clone());
        std::iter::once(self.found.path.clone()).chain(named).collect()
    }

    /// The configuration, or everything that is wrong with it.
    pub(crate) fn finish(self) -> Result<Opened, OpenError> {
        self.text?.open(self.found, |loaded| NamedFiles::whole(&self.named, loaded))
    }
}

/// What a configuration file says.
pub(crate) struct Text {
    /// SHA-256 of its bytes, hex.
    pub(crate) sha256: String,
    checked: Result<Loaded, Vec<Problem>>,
    is_cut_off: bool,
}

impl Text {
    /// The daemon reads its file every second. To check a large file takes seconds, so a text that is the same as `before` is
    /// not checked again.
    fn check(bytes: &[u8], surroundings: &Surroundings, before: Option<Arc<Self>>) -> Arc<Self> {
        let sha256 = Sha256::digest(bytes).iter().fold(String::new(), |mut hex, byte| {
            let _infallible = write!(hex, "{byte:02x}");
            hex
        });
        if let Some(before) = before.filter(|before| before.sha256 == sha256) {
            return before;
        }
        let checked = load_bytes(bytes, surroundings);
        let lines = bytes.split(|&byte| byte == b'\n').count();
        let in_last_line = |problem: &Problem| problem.line >= Some(lines) && !bytes.ends_with(b"\n");
        let is_cut_off = checked.as_ref().is_err_and(|problems| problems.iter().any(in_last_line));
        Arc::new(Self { sha256, checked, is_cut_off: is_cut_off || bytes.trim_ascii().is_empty() })
    }

    fn open(
        &self,
        Found { path, found_by, searched }: Found,
        files: impl FnOnce(&Loaded) -> Result<NamedFiles, Vec<Problem>>,
    ) -> Result<Opened, OpenError> {
        let source = Source { path, found_by, searched, sha256: self.sha256.clone() };
        match self.checked.clone().and_then(|loaded| Ok((files(&loaded)?, loaded))) {
            Ok((files, loaded)) => Ok(Opened { loaded, source, files }),
            Err(problems) => Err(OpenError::Invalid { origin: source, problems }),
        }
    }
}

/// The [`Reading::fingerprint`] of a valid configuration.
pub(crate) fn fingerprint(source: Option<&Source>, files: &NamedFiles) -> u64 {
    let sha256 = source.map_or("", |source| source.sha256.as_str());
    hash(Ok(sha256.as_bytes()), files.iter().map(|(key, bytes)| (key, Ok(bytes))))
}

/// `sha256` is that of the configuration file. `named` has the files that it names, in the order of their keys.
fn hash<'a>(sha256: Content<'a>, named: impl Iterator<Item = (&'static str, Content<'a>)>) -> u64 {
    let mut hasher = DefaultHasher::new();
    std::iter::once(("", sha256)).chain(named).for_each(|file| file.hash(&mut hasher));
    hasher.finish()
}
