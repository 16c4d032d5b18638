//! The session that the commands send.

use std::{ffi::OsString, fs, path::PathBuf};

use jiff::Timestamp;

use super::{Result, args::SessionArgs, config_file::ConfigFile, environment, misused};
use crate::{
    config::{Access, beside, read_file},
    nodes::Credentials,
    session::{Keys, Role, SigningKey, expiry},
};

/// The session for requests to the daemon or the nodes.
#[derive(Default)]
pub(super) struct Session {
    /// `None` in it if there is no session.
    pub(super) credentials: Credentials,
    /// Whether `keyviz-fanout login` stored it.
    pub(super) is_stored: bool,
    /// What to do if it is rejected.
    pub(super) advice: Option<String>,
}

/// The environment variable for a session. There is no option for its value, because all users of a host can see the
/// arguments of a process.
const VARIABLE: &str = "KEYVIZ_SESSION";

/// Most bytes of a file with a signing key.
const KEY_FILE_MAX: u64 = 4096;

impl Session {
    /// The session that the user gave, or the one that `keyviz-fanout login` stored. Otherwise a new one, signed with the
    /// cluster's key, if we can read that key. The new session has this `role`.
    pub(super) fn find(args: &SessionArgs, file: Option<&ConfigFile>, role: Role) -> Result<Self> {
        let advice = "run `keyviz-fanout login`; or give a valid session with --session @FILE or $KEYVIZ_SESSION; or run \
                      this as a user who may read auth.signing_key_file";
        let with = |session: String| Self {
            credentials: Credentials::session(session),
            advice: Some(advice.to_owned()),
            is_stored: false,
        };
        if let Some(session) = given(args)? {
            return Ok(with(session));
        }
        let stored = store(environment).and_then(|path| value_of(&fs::read_to_string(path).ok()?));
        let expired_at = stored.as_deref().and_then(expiry).filter(|at| *at <= Timestamp::now());
        if let Some(session) = stored.filter(|_| expired_at.is_none()) {
            return Ok(Self { is_stored: true, ..with(session) });
        }
        if let Some((session, key)) = file.and_then(|file| signed(file, role)) {
            let advice = format!(
                "the cluster rejected the session that we signed with {}: auth.signing_key_file must hold the signing key of \
                 the nodes",
                key.display()
            );
            return Ok(Self { advice: Some(advice), ..with(session) });
        }
        let expired = |at: Timestamp| {
            let at = at.strftime("%Y-%m-%d %H:%M UTC");
            format!("the session of `keyviz-fanout login` expired at {at}; sign in again")
        };
        Ok(Self { advice: Some(expired_at.map_or_else(|| advice.to_owned(), expired)), ..Self::default() })
    }
}

/// The session from `--session @FILE` or from the environment variable.
fn given(args: &SessionArgs) -> Result<Option<String>> {
    let (source, text) = match (&args.session, std::env::var(VARIABLE)) {
        (Some(named), _) => {
            let path = named.strip_prefix('@').ok_or_else(|| {
                misused("--session needs @FILE, because all users of this host can see the arguments of a process")
            })?;
            let text = fs::read_to_string(path);
            (path.to_owned(), text.map_err(|error| misused(format!("read the session from {path}: {error}")))?)
        }
        (None, Ok(text)) if !text.trim().is_empty() => (format!("${VARIABLE}"), text),
        (None, _) => return Ok(None),
    };
    let no_session = || misused(format!("{source} does not hold the value of one admin_session cookie"));
    value_of(&text).map(Some).ok_or_else(no_session)
}

/// The value of the cookie `admin_session` in `text`. The cookie's name may be before it, and the header's name before
/// that.
fn value_of(text: &str) -> Option<String> {
    let text = text.trim();
    let cookie = text.strip_prefix("Cookie:").map_or(text, str::trim_start);
    let value = cookie.strip_prefix("admin_session=").unwrap_or(cookie);
    let is_valid = value.bytes().all(|byte| byte.is_ascii_graphic() && !b"\",;\\".contains(&byte));
    (is_valid && !value.is_empty()).then(|| value.to_owned())
}

/// A new session, and the cluster's key that it is signed with. `None` if we can't read the key.
fn signed(file: &ConfigFile, role: Role) -> Option<(String, PathBuf)> {
    let path = beside(&file.path, file.config.auth.signing_key_file.as_deref()?);
    let key = SigningKey::parse(&read_file(&path, Access::Secret, KEY_FILE_MAX).ok()?).ok()?;
    Some((Keys::new(key, None).mint(Timestamp::now().as_second(), role).0, path))
}

/// The file in which `keyviz-fanout login` keeps the session. It is a complete header, so `curl -H @FILE` can use it too.
/// `None` if the user has no home folder.
pub(super) fn store(env: impl Fn(&str) -> Option<OsString>) -> Option<PathBuf> {
    // The XDG specification says to ignore relative paths.
    let folder = |name| env(name).map(PathBuf::from).filter(|path| path.is_absolute());
    let state = folder("XDG_STATE_HOME").or_else(|| Some(folder("HOME")?.join(".local/state")))?;
    Some(state.join("keyviz-fanout/session"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_file_is_in_the_state_folder_of_the_user() {
        let path = |state: &str, home: &str| {
            let store = store(|name| Some(if name == "HOME" { home.into() } else { state.into() }));
            store.map(|path| path.display().to_string())
        };
        assert_eq!(path("/state", "/home/a").as_deref(), Some("/state/keyviz-fanout/session"));
        for not_absolute in ["", "state"] {
            let expected = Some("/home/a/.local/state/keyviz-fanout/session");
            assert_eq!(path(not_absolute, "/home/a").as_deref(), expected);
        }
        assert_eq!(path("", ""), None);
    }
}
