//! The configuration: from a checked file to the one in use, and how it went with the attempts to replace it.

use std::{
    path::{Path, PathBuf},
    slice,
    sync::Arc,
};

use bytesize::ByteSize;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::watch::Watching;
use crate::{
    config::{Config, Loaded, NamedFiles, OpenError, Opened, Pending, Problem, Source, beside, is_open_to_others},
    http::{Identity, IdentityError, Trust},
    metrics::Metrics,
    nodes::{Credentials, INSTANCE_HEADER, Own, Snapshot},
    session::{Keys, Sessions, SigningKey, node_token},
    words::words,
};

pub(crate) const CERTIFICATE: &str = "server.tls_cert_file";
const PRIVATE_KEY: &str = "server.tls_key_file";

/// Files that are only renewed together. A new signing key without the previous one would end all sessions.
const PAIRS: [[&str; 2]; 2] = [[CERTIFICATE, PRIVATE_KEY], ["auth.signing_key_file", "auth.previous_key_file"]];

/// Most bytes of a bearer token.
const TOKEN_MAX: usize = 4096;

/// The generation of the configuration that was used.
const GENERATION_HEADER: &str = "X-Keyviz-Config-Generation";

/// A checked configuration that is ready to be applied.
#[derive(Clone, Debug)]
pub struct Candidate {
    pub(crate) loaded: Loaded,
    /// The file. `None` if the configuration was made in code.
    pub(crate) source: Option<Source>,
    pub(crate) files: NamedFiles,
    pub(crate) materials: Materials,
}

/// What is built from the files that a configuration names.
#[derive(Clone, Debug, Default)]
pub(crate) struct Materials {
    /// The SHA-256 of the token for `/metrics`. So the token can't be printed by mistake, and the time of a comparison says
    /// nothing about it.
    pub(crate) metrics_token: Option<[u8; 32]>,
    /// The credentials for the metrics of the nodes.
    pub(crate) for_metrics: Credentials,
    /// Checks sessions of callers, and makes sessions for calls to nodes. `None` without a signing key.
    pub(crate) sessions: Option<Arc<Sessions>>,
    /// Which certificates of nodes are accepted.
    pub(crate) trust: Trust,
    /// The certificate and key of this server. `None` if it speaks plain HTTP.
    pub(crate) identity: Option<Identity>,
    /// Problems that don't prevent the use of this configuration. They are logged when it is applied.
    pub(crate) warnings: Vec<String>,
}

impl Candidate {
    /// Builds keys, tokens and certificates from the files that the configuration names.
    pub fn build(opened: Opened) -> Result<Self, OpenError> {
        let Opened { loaded, source, files } = opened;
        let mut materials = match Materials::build(&loaded, &files) {
            Ok(materials) => materials,
            Err(problems) => return Err(OpenError::Invalid { origin: source, problems }),
        };
        materials.warnings.extend(loaded.warnings.iter().map(|warning| warning.in_file(&source.path)));
        let key = loaded.config.server.tls_key_file.as_ref().map(|key| beside(&source.path, key));
        if let Some(key) = key.filter(|key| is_open_to_others(key)) {
            materials.warnings.push(format!("{PRIVATE_KEY}: everybody on this host may read {}", key.display()));
        }
        Ok(Self { loaded, source: Some(source), files, materials })
    }

    /// If the configuration was made in code, reads the files that it names. Relative paths start at the folder of
    /// `file`.
    pub(super) fn read_files(&mut self, file: &Path) -> Result<(), Vec<Problem>> {
        if self.source.is_none() {
            let files = self.loaded.read_files(file)?;
            self.materials = Materials::build(&self.loaded, &files)?;
            self.files = files;
        }
        Ok(())
    }

    /// The same configuration with as many of the `newer` files as can be used, and what is wrong with the others.
    pub(super) fn renewed(&self, newer: &NamedFiles) -> (Self, Vec<Problem>) {
        let (mut candidate, mut problems) = (self.clone(), Vec::new());
        for (key, _) in self.loaded.files() {
            let keys = PAIRS.iter().find(|pair| pair.contains(&key)).map_or(slice::from_ref(&key), |pair| pair);
            let Some((files, source)) = candidate.files.renewed(keys, newer).zip(self.source.clone()) else { continue };
            match Self::build(Opened { loaded: self.loaded.clone(), source, files }) {
                Ok(renewed) => candidate = renewed,
                Err(OpenError::Invalid { problems: more, .. }) => problems.extend(more),
                Err(error) => problems.push(self.loaded.problem(key, error.to_string())),
            }
        }
        (candidate, problems)
    }

    /// The path of the file. Empty if the configuration was made in code.
    pub(crate) fn path(&self) -> &Path {
        self.source.as_ref().map_or(Path::new(""), |source| &source.path)
    }

    /// The SHA-256 of the file, in hexadecimal.
    pub(super) fn sha256(&self) -> Option<String> {
        self.source.as_ref().map(|source| source.sha256.clone())
    }
}

/// A configuration made in code. The files that it names are read when it is applied.
impl From<Loaded> for Candidate {
    fn from(loaded: Loaded) -> Self {
        Self { loaded, source: None, files: NamedFiles::default(), materials: Materials::default() }
    }
}

impl From<Config> for Candidate {
    fn from(config: Config) -> Self {
        Loaded::from(config).into()
    }
}

impl Materials {
    /// Fails with the problems of all files.
    fn build(loaded: &Loaded, files: &NamedFiles) -> Result<Self, Vec<Problem>> {
        let mut problems = Vec::new();
        let metrics_token = read("server.metrics_token_file", loaded, files, &mut problems, token);
        let metrics_token = metrics_token.map(|token| Sha256::digest(token).into());
        let for_metrics = read("node_metrics.token_file", loaded, files, &mut problems, node_token);
        let for_metrics = for_metrics.map(Credentials::bearer).unwrap_or_default();
        let mut signing_key = |key| read(key, loaded, files, &mut problems, SigningKey::parse);
        let (signing, previous) = (signing_key("auth.signing_key_file"), signing_key("auth.previous_key_file"));
        let sessions = signing.map(|signing| Arc::new(Sessions::new(Keys::new(signing, previous))));
        let trust = read("tls.ca_file", loaded, files, &mut problems, Trust::with_roots).unwrap_or_default();
        let identity = files.get(CERTIFICATE).zip(files.get(PRIVATE_KEY)).and_then(|(chain, key)| {
            let (key, message) = match Identity::from_pem(chain, key) {
                Ok(identity) => return Some(identity),
                Err(IdentityError::Certificate(message)) => (CERTIFICATE, message),
                Err(IdentityError::Key(message)) => (PRIVATE_KEY, message),
            };
            problems.push(loaded.problem(key, message));
            None
        });
        let warning = identity.as_ref().and_then(|identity| identity.warning.as_deref());
        let warning = warning.map(|warning| format!("{CERTIFICATE}: {warning}; callers will refuse it"));
        let warnings = warning.into_iter().collect();
        let materials = Self { metrics_token, for_metrics, sessions, trust, identity, warnings };
        if problems.is_empty() { Ok(materials) } else { Err(problems) }
    }
}

/// What `parse` makes of the file that `key` names. `None` if there is no such file, or after a problem.
fn read<'a, T, E: ToString>(
    key: &str,
    loaded: &Loaded,
    files: &'a NamedFiles,
    problems: &mut Vec<Problem>,
    parse: impl FnOnce(&'a [u8]) -> Result<T, E>,
) -> Option<T> {
    let parsed = parse(files.get(key)?);
    parsed.map_err(|error| problems.push(loaded.problem(key, error.to_string()))).ok()
}

/// The bearer token for our own metrics. tide passes on only the ASCII characters of a header unchanged.
fn token(file: &[u8]) -> Result<&str, &'static str> {
    let token = file.trim_ascii();
    let is_valid = (1..=TOKEN_MAX).contains(&token.len()) && token.iter().all(u8::is_ascii_graphic);
    let token = str::from_utf8(token).ok().filter(|_| is_valid);
    token.ok_or("the file has to hold the token alone: one line of visible ASCII characters without spaces")
}

/// The state of the service at one moment. A request reads it only once, so its answer is consistent.
#[derive(Clone)]
pub(crate) struct Active {
    pub(crate) snapshot: Arc<Snapshot>,
    /// The configuration, with the values that really run.
    pub(crate) candidate: Arc<Candidate>,
    pub(crate) loaded_at: Timestamp,
    /// Edited keys that need a restart to take effect.
    pub(crate) pending: Vec<Pending>,
    pub(crate) last_attempt: Arc<Attempt>,
    pub(crate) counts: Counts,
    /// `None` if there is no file to watch, because the configuration was made in code.
    pub(crate) watching: Option<Arc<Watching>>,
}

/// One attempt to load the file: the daemon found a change, or was told to read the file.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Attempt {
    pub(crate) at: Timestamp,
    pub(crate) trigger: Trigger,
    pub(crate) ok: bool,
    /// The SHA-256 of the file. `None` if it could not be read.
    pub(super) sha256: Option<String>,
    pub(crate) errors: Vec<Problem>,
}

/// How often each result occurred.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Counts {
    pub(crate) applied: u64,
    pub(crate) rejected: u64,
    pub(crate) unchanged: u64,
}

words! {
    /// Why the daemon read its file.
    pub(crate) enum Trigger {
        /// The process started.
        Start = "start",
        /// The system reported a change.
        Watch = "watch",
        /// The regular check found a change.
        Poll = "poll",
        /// SIGHUP.
        Signal = "signal",
        /// `keyviz-fanout reload`, or a program that embeds this crate.
        Control = "control",
    }
}

words! {
    /// The result of an attempt.
    pub(crate) enum Verdict {
        /// The file is valid and in use.
        Applied = "applied",
        /// The file is the same as before.
        Unchanged = "unchanged",
        /// The file is not valid. The old configuration stays in use.
        Rejected = "rejected",
    }
}

impl Active {
    /// Headers of every answer, as name and value.
    pub(crate) fn headers(&self, instance: &str) -> Vec<(&'static str, String)> {
        vec![(INSTANCE_HEADER, instance.to_owned()), (GENERATION_HEADER, self.snapshot.generation.to_string())]
    }

    /// This daemon itself, for calls that no user asked for.
    pub(crate) fn own(&self) -> Own {
        Own { snapshot: Arc::clone(&self.snapshot), sessions: self.candidate.materials.sessions.clone() }
    }

    /// The folder of the history that the configuration names.
    pub(super) fn history_folder(&self) -> Option<PathBuf> {
        Some(beside(self.candidate.path(), self.snapshot.config.history.dir.as_ref()?))
    }

    /// Notes an attempt and its result, here and in the metrics.
    pub(super) fn note(
        &mut self,
        (trigger, verdict): (Trigger, Verdict),
        sha256: Option<String>,
        errors: Vec<Problem>,
        metrics: &Metrics,
    ) {
        let (at, ok) = (Timestamp::now(), verdict != Verdict::Rejected);
        metrics.reloaded(trigger.as_str(), verdict.as_str());
        metrics.last_attempt(ok, at.as_second());
        self.last_attempt = Arc::new(Attempt { at, trigger, ok, sha256, errors });
        match verdict {
            Verdict::Applied => self.counts.applied += 1,
            Verdict::Unchanged => self.counts.unchanged += 1,
            Verdict::Rejected => self.counts.rejected += 1,
        }
    }

    /// Logs the warnings of a new configuration, and updates the metrics.
    pub(super) fn announce(&self, metrics: &Metrics) {
        self.candidate.materials.warnings.iter().for_each(|warning| log::warn!("{warning}"));
        let budget = self.snapshot.config.fanout.memory_budget;
        let in_use = self.snapshot.limits.budget();
        if in_use < budget {
            log::warn!(
                "fanout.memory_budget: {} are too much for the memory limit of this process, {} are used; lower the budget, or \
                 raise MemoryMax= with `systemctl edit keyviz-fanout`",
                ByteSize(budget),
                ByteSize(in_use)
            );
        }
        metrics.configured(self.snapshot.generation, self.candidate.sha256().as_deref());
        metrics.keep_nodes(self.snapshot.all().map(|node| node.name.as_str()));
    }
}
