//! The files that a configuration names: keys, tokens and certificates.

use std::{
    collections::BTreeMap,
    fmt,
    path::{Path, PathBuf},
};

use super::{
    Config, Loaded, Problem,
    read::{Access, ReadError, beside, read_named},
};

/// The contents of the files that a configuration names. Most are secrets, so `Debug` shows only the keys.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct NamedFiles(BTreeMap<&'static str, Vec<u8>>);

impl NamedFiles {
    /// The contents of the file that `key` names.
    pub fn get(&self, key: &str) -> Option<&[u8]> {
        self.0.get(key).map(Vec::as_slice)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&'static str, &[u8])> {
        self.0.iter().map(|(key, bytes)| (*key, bytes.as_slice()))
    }

    /// The contents of all `files`, or what is wrong with those that can't be read.
    pub(super) fn whole(files: &[NamedFile], loaded: &Loaded) -> Result<Self, Vec<Problem>> {
        let (read, problems) = contents(files.iter(), loaded);
        if problems.is_empty() { Ok(read) } else { Err(problems) }
    }

    /// These files, but with the contents that `newer` has for `keys`. `None` if nothing changes, or if `newer` lacks one.
    pub(crate) fn renewed(&self, keys: &[&str], newer: &Self) -> Option<Self> {
        let content = |(key, own): (&'static str, &[u8])| {
            Some((key, if keys.contains(&key) { newer.get(key)?.to_vec() } else { own.to_vec() }))
        };
        Some(Self(self.iter().map(content).collect::<Option<_>>()?)).filter(|renewed| renewed != self)
    }

    /// The keys that both have, with different contents.
    pub(crate) fn differing(&self, other: &Self) -> Vec<&'static str> {
        let differs = |key: &&str| other.get(key).is_some_and(|bytes| self.get(key) != Some(bytes));
        self.0.keys().copied().filter(differs).collect()
    }
}

impl fmt::Debug for NamedFiles {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

impl Config {
    /// The files that it names, with their keys. The control socket is not among them: the daemon creates it.
    pub fn files(&self) -> impl Iterator<Item = (&'static str, &Path)> {
        let Self { server, auth, tls, .. } = self;
        let files = [
            ("server.tls_cert_file", &server.tls_cert_file),
            ("server.tls_key_file", &server.tls_key_file),
            ("server.metrics_token_file", &server.metrics_token_file),
            ("auth.signing_key_file", &auth.signing_key_file),
            ("auth.previous_key_file", &auth.previous_key_file),
            ("tls.ca_file", &tls.ca_file),
        ];
        files.into_iter().filter_map(|(key, path)| Some((key, path.as_deref()?)))
    }
}

impl Loaded {
    /// The files that it names, with their keys, as [`Config::files`] does.
    pub(crate) fn files(&self) -> impl Iterator<Item = (&'static str, &Path)> {
        let token = self.additions.node_metrics_token_file.as_deref();
        self.config.files().chain(token.map(|path| ("node_metrics.token_file", path)))
    }

    /// Reads the files that it names. Relative paths start at the folder of `file`.
    pub(crate) fn read_files(&self, file: &Path) -> Result<NamedFiles, Vec<Problem>> {
        NamedFiles::whole(&NamedFile::read_all(self, file), self)
    }
}

/// A file's contents, or the text of the error.
pub(super) type Content<'a> = Result<&'a [u8], String>;

/// A file that a configuration names, or why it can't be read.
pub(super) struct NamedFile {
    pub(super) key: &'static str,
    /// The value of the key. If there is no such file, this may be a secret.
    pub(super) written: PathBuf,
    /// Where the file is. This may be shown.
    pub(super) path: PathBuf,
    pub(super) contents: Result<Vec<u8>, ReadError>,
}

impl NamedFile {
    /// Reads every file that the configuration names, in the order of the keys. `file` is the configuration file.
    pub(super) fn read_all(loaded: &Loaded, file: &Path) -> Vec<Self> {
        let mut files: Vec<_> = loaded.files().map(|(key, written)| Self::read(key, written, file)).collect();
        files.sort_unstable_by_key(|file| file.key);
        files
    }

    pub(super) fn read(key: &'static str, written: &Path, file: &Path) -> Self {
        // Whoever can read a signing key can create sessions of the cluster.
        let access = if key.starts_with("auth.") { Access::Secret } else { Access::Again };
        let contents = read_named(file, written, access);
        let path = contents.as_ref().map_or_else(|error| error.path.clone(), |_| beside(file, written));
        Self { key, written: written.to_owned(), path, contents }
    }

    pub(super) fn content(&self) -> (&'static str, Content<'_>) {
        (self.key, self.contents.as_deref().map_err(ToString::to_string))
    }
}

/// The contents of the files that could be read, and what is wrong with the others.
pub(super) fn contents<'a>(files: impl Iterator<Item = &'a NamedFile>, loaded: &Loaded) -> (NamedFiles, Vec<Problem>) {
    let (mut read, mut problems) = (BTreeMap::new(), Vec::new());
    for NamedFile { key, contents, .. } in files {
        match contents {
            Ok(bytes) => drop(read.insert(*key, bytes.clone())),
            Err(error) => problems.push(loaded.problem(key, error.to_string())),
        }
    }
    (NamedFiles(read), problems)
}
