//! The session that the commands send, and `keyviz-fanout login`, which gets one.

use std::{
    ffi::OsString,
    fs::{self, DirBuilder},
    io::{self, IsTerminal, Write},
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
};

use jiff::Timestamp;
use serde::Deserialize;
use serde_json::json;
use surf::{
    StatusCode,
    http::{Method, headers::HeaderValue},
};

use super::{
    CommandError, Result,
    args::{LoginArgs, SessionArgs},
    client::{Client, ConfigFile},
    draft::Draft,
    environment, failed, misused,
};
use crate::{
    api::LOGIN_PATH,
    config::{Access, beside, read_file},
    nodes::{Credentials, Redactor},
    session::{Keys, Role, SigningKey, expiry},
    text::escape,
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
fn store(env: impl Fn(&str) -> Option<OsString>) -> Option<PathBuf> {
    // The XDG specification says to ignore relative paths.
    let folder = |name| env(name).map(PathBuf::from).filter(|path| path.is_absolute());
    let state = folder("XDG_STATE_HOME").or_else(|| Some(folder("HOME")?.join(".local/state")))?;
    Some(state.join("keyviz-fanout/session"))
}

/// Environment variables for the keys. There are no options for them, because all users of a host can see the arguments
/// of a process.
const ACCESS_KEY: &str = "KEYVIZ_ACCESS_KEY";
const SECRET_KEY: &str = "KEYVIZ_SECRET_KEY";

/// What the daemon says after a login.
#[derive(Deserialize)]
struct SignedIn {
    role: String,
    expires_at: Timestamp,
}

/// Signs in to the cluster, and stores the session for the other commands.
pub(super) fn login(args: &LoginArgs, config: Option<&Path>) -> Result {
    let (client, _) = Client::without_session(args.url.as_deref(), config)?;
    client.require_privacy("keys")?;
    let file = store(environment).ok_or_else(|| misused("can't store a session; set $HOME"))?;
    let not_stored = |error: io::Error| {
        let hint = "set $XDG_STATE_HOME to a folder that you may write";
        failed(format!("store the session in {}: {error}; {hint}", file.display()))
    };
    // Do this first, so that the user does not type the keys in vain.
    let folder = file.parent().unwrap_or(&file);
    DirBuilder::new().recursive(true).mode(0o700).create(folder).map_err(not_stored)?;
    let access_key = key(ACCESS_KEY, || ask("Access key: "))?;
    let secret_key = key(SECRET_KEY, || rpassword::prompt_password("Secret key: "))?;
    let mut request = client.request(Method::Post, LOGIN_PATH);
    request.set_body(json!({ "access_key": access_key, "secret_key": secret_key }).to_string());
    request.insert_header("Content-Type", "application/json");
    let (response, body) = client.send(request)?;
    if response.status() != StatusCode::Ok {
        let CommandError { code, message } = client.refused(response.status(), &body);
        return Err(CommandError { code, message: Redactor::new([&secret_key].into_iter()).clean(&message) });
    }
    let cookies = response.header("Set-Cookie").into_iter().flatten();
    let credentials = Credentials::from_cookies(cookies.map(HeaderValue::as_str));
    let (Some(session), Ok(SignedIn { role, expires_at })) =
        (credentials.admin_session(), serde_json::from_slice(&body))
    else {
        return Err(failed(format!("{} sent no session; is it a keyviz-fanout daemon?", client.origin())));
    };
    replace(&file, session).map_err(not_stored)?;
    let until = expires_at.strftime("%H:%M UTC");
    writeln!(io::stdout(), "signed in with the role {} until {until}", escape(&role))?;
    Ok(0)
}

/// Other commands never read a part of the session.
fn replace(file: &Path, session: &str) -> io::Result<()> {
    let mut draft = Draft::new(file, 0o600)?;
    writeln!(draft.file, "Cookie: admin_session={session}")?;
    draft.finish()
}

/// The key in an environment variable, or else the one that the user types.
fn key(variable: &str, ask: impl FnOnce() -> io::Result<String>) -> Result<String> {
    if let Some(key) = std::env::var(variable).ok().filter(|key| !key.is_empty()) {
        return Ok(key);
    }
    let cannot_ask = |why: String| misused(format!("can't ask for the keys{why}; set ${ACCESS_KEY} and ${SECRET_KEY}"));
    if !io::stdin().is_terminal() {
        return Err(cannot_ask(" without a terminal".to_owned()));
    }
    match ask() {
        Ok(key) if key.is_empty() => Err(misused("no key was typed")),
        answer => answer.map_err(|error| cannot_ask(format!(": {error}"))),
    }
}

/// Asks for a text that is visible while the user types it.
fn ask(prompt: &str) -> io::Result<String> {
    io::stderr().write_all(prompt.as_bytes())?;
    let mut line = String::new();
    io::stdin().read_line(&mut line)?;
    Ok(line.trim().to_owned())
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
