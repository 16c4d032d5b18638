//! `keyviz-fanout login`: gets a session, and stores it for the other commands.

use std::{
    fs::DirBuilder,
    io::{self, IsTerminal, Write},
    os::unix::fs::DirBuilderExt,
    path::Path,
};

use jiff::Timestamp;
use serde::Deserialize;
use serde_json::json;
use surf::{
    StatusCode,
    http::{Method, headers::HeaderValue},
};

use super::{
    CommandError, Result, args::LoginArgs, client::Client, draft::Draft, environment, failed, misused, session::store,
};
use crate::{
    api::LOGIN_PATH,
    nodes::{Credentials, Redactor},
    text::escape,
};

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
