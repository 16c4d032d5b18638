//! What the commands that ask a daemon take from its configuration file.

use std::path::{Path, PathBuf};

use super::{Result, environment, misused};
use crate::{
    config::{Access, Config, FoundBy, OpenError, beside, discover, read_config, read_named, readable_part},
    http::{Trust, is_certificate_for, names_in_certificate},
};

/// The configuration file, for commands that ask the daemon.
pub(super) struct ConfigFile {
    pub(super) path: PathBuf,
    /// Whether the user named it.
    pub(super) is_named: bool,
    pub(super) config: Config,
}

impl ConfigFile {
    /// Reads the file that `run` would use. Mistakes in it are ignored, because the user may want to ask the daemon
    /// about them. Returns `None` if the user named no file, and there is none or it can't be read.
    pub(super) fn read(flag: Option<&Path>) -> Result<Option<Self>, OpenError> {
        let found = match discover(flag, &environment) {
            Err(error) if error.named_by.is_none() => return Ok(None),
            found => found?,
        };
        let is_named = matches!(found.found_by, FoundBy::Flag | FoundBy::Env);
        match read_config(&found.path, Access::Once) {
            Err(_) if !is_named => Ok(None),
            bytes => {
                let config = readable_part(&String::from_utf8_lossy(&bytes?));
                Ok(Some(Self { path: found.path, is_named, config }))
            }
        }
    }

    /// The accepted root certificates: those of the system, and those in `tls.ca_file`.
    pub(super) fn trust(&self) -> Result<Trust> {
        let Some(path) = &self.config.tls.ca_file else { return Ok(Trust::default()) };
        let pem =
            read_named(&self.path, path, Access::Once).map_err(|error| misused(format!("tls.ca_file: {error}")))?;
        let path = beside(&self.path, path);
        Trust::with_roots(&pem).map_err(|error| misused(format!("tls.ca_file: {}: {error}", path.display())))
    }

    /// The certificate of the daemon on this host, and a name in it. The daemon is asked on loopback, for which certificates are
    /// rarely made.
    pub(super) fn own_certificate(&self) -> Option<(Vec<u8>, String)> {
        let path = beside(&self.path, self.config.server.tls_cert_file.as_deref()?);
        let chain = read_config(&path, Access::Again).ok()?;
        let mut names = names_in_certificate(&chain).into_iter().map(|name| name.replace('*', "any"));
        let name = names.find(|name| is_certificate_for(&chain, name))?;
        Some((chain, name))
    }

    /// `server.control_socket`.
    pub(super) fn control_socket(&self) -> Option<PathBuf> {
        self.config.server.control_socket.as_deref().map(|path| beside(&self.path, path))
    }
}
