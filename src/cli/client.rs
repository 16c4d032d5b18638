//! How the commands reach a daemon: over HTTP, or over the control socket of the one on this host.

use std::{
    io::{self, IsTerminal},
    net::{Ipv4Addr, Ipv6Addr, SocketAddr},
    path::{Path, PathBuf},
    time::Duration,
};

use async_std::{future::timeout, task};
use bytesize::ByteSize;
use crossterm::terminal::is_raw_mode_enabled;
use futures_util::AsyncReadExt;
use log::Level;
use rustix::process::geteuid;
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::Value;
use sha2::{Digest, Sha256};
use surf::{
    HttpClient, StatusCode,
    http::{Method, Request, Response},
};
use url::{Host, Url};

use super::{
    CommandError, Result,
    args::{ControlArgs, DaemonArgs},
    config_file::ConfigFile,
    environment, failed, misused, print_message,
    session::Session,
};
use crate::{
    config::ETC,
    daemon::control::{self, Command},
    http::{CertificateName, ConnectTimeout, HyperClient, Trust, accept_compressed, unpacked},
    nodes::{FanoutBlock, interface_addresses},
    session::Role,
};

/// An answer can take so many times `fanout.timeout`: for findings, the daemon asks its nodes several times in a row.
const ROUNDS: u32 = 10;

/// No answer is larger than the daemon's `fanout.memory_budget`. This is eight times its default, for daemons of other hosts.
const LARGEST: u64 = 2 << 30;

/// A daemon, and what is sent to it.
pub(super) struct Client {
    url: Url,
    trust: Trust,
    /// The name that the daemon's certificate must have, if it is not the host of the URL.
    certificate_name: Option<String>,
    session: Session,
    timeout: Duration,
    connect_timeout: ConnectTimeout,
    /// Most bytes of an answer that is read into memory.
    largest: u64,
}

impl Client {
    /// For the daemon that the user named, or the one on this host. If the session is made here, it has this `role`.
    pub(super) fn new(args: &DaemonArgs, role: Role, config: Option<&Path>) -> Result<Self> {
        let (client, file) = Self::without_session(args.url.as_deref(), config)?;
        let session = Session::find(&args.session, file.as_ref(), role)?;
        if session.is_stored {
            client.require_privacy("session")?;
        }
        Ok(Self { session, timeout: args.timeout.unwrap_or(client.timeout), ..client })
    }

    /// Also returns the configuration file of this host, if there is one.
    pub(super) fn without_session(url: Option<&str>, config: Option<&Path>) -> Result<(Self, Option<ConfigFile>)> {
        let file = match ConfigFile::read(config) {
            // With --url, the file is needed only for a session and certificates. So the command works without it.
            Err(_) if url.is_some() => None,
            file => file.map_err(|error| misused(format!("{error}; name the daemon with --url")))?,
        };
        let text = url.map_or_else(|| url_on_this_host(file.as_ref()), str::to_owned);
        let is_own = url.is_none();
        let url = Url::parse(&text).ok().filter(|url| ["http", "https"].contains(&url.scheme()) && url.has_host());
        let url = url.ok_or_else(|| misused(format!("{text:?} is not the URL of a daemon; write http://host:port")))?;
        let trust = match &file {
            Some(file) if url.scheme() == "https" => file.trust()?,
            _ => Trust::default(),
        };
        let own = file.as_ref().filter(|_| is_own).and_then(ConfigFile::own_certificate);
        let (trust, certificate_name) = match own {
            Some((chain, name)) => (trust.with_pinned(&chain), Some(name)),
            None => (trust, None),
        };
        let fanout = file.as_ref().map(|file| &file.config.fanout);
        let timeout = fanout.map_or(Duration::ZERO, |fanout| ROUNDS * fanout.timeout).max(Duration::from_mins(1));
        let connect_timeout = fanout.map_or(Duration::ZERO, |fanout| fanout.connect_timeout);
        let connect_timeout = ConnectTimeout(connect_timeout.max(ConnectTimeout::default().0));
        let (session, largest) = (Session::default(), fanout.map_or(0, |fanout| fanout.memory_budget).max(LARGEST));
        Ok((Self { url, trust, certificate_name, session, timeout, connect_timeout, largest }, file))
    }

    /// Scheme, host and port of the daemon.
    pub(super) fn origin(&self) -> String {
        self.url.origin().ascii_serialization()
    }

    /// Fails if others on the network could read `secrets` that are sent: the connection is not encrypted, and leaves this
    /// host.
    pub(super) fn require_privacy(&self, secrets: &str) -> Result<()> {
        let is_own = |ip| interface_addresses().contains(&ip);
        let is_here = match self.url.host() {
            Some(Host::Ipv4(ip)) => ip.is_loopback() || is_own(ip.into()),
            Some(Host::Ipv6(ip)) => ip.is_loopback() || is_own(ip.into()),
            Some(Host::Domain(name)) => name == "localhost",
            None => false,
        };
        if is_here || self.url.scheme() == "https" {
            return Ok(());
        }
        Err(misused(format!(
            "{} is not encrypted, so others on the network could read your {secrets}; use https://, or run this on the \
             daemon's own host",
            self.origin()
        )))
    }

    /// The status and the body of the answer.
    pub(super) fn get(&self, path: &str, query: &str) -> Result<(StatusCode, Vec<u8>)> {
        let mut request = self.request(Method::Get, path);
        request.url_mut().set_query(Some(query));
        let (response, body) = self.send(request)?;
        Ok((response.status(), body))
    }

    /// The body of a successful answer. Any other answer becomes an error.
    pub(super) fn get_ok(&self, path: &str, query: &str) -> Result<Vec<u8>> {
        match self.get(path, query)? {
            (StatusCode::Ok, body) => Ok(body),
            (status, body) => Err(self.refused(status, &body)),
        }
    }

    /// The same for a body that may not fit into memory. `write` gets it piece by piece, and the timeout is for each of them.
    pub(super) fn download(&self, path: &str, query: &str, mut write: impl FnMut(&[u8]) -> Result<()>) -> Result<()> {
        let mut request = self.request(Method::Get, path);
        request.url_mut().set_query(Some(query));
        wait_for(&self.origin(), async {
            let mut response = self.in_time(call(request)).await?;
            if response.status() != StatusCode::Ok {
                return Err(self.refused(response.status(), &self.in_time(self.body(&mut response)).await?));
            }
            let mut piece = vec![0; 256 << 10];
            loop {
                match self.in_time(response.read(&mut piece)).await? {
                    0 => return Ok(()),
                    length => write(&piece[..length])?,
                }
            }
        })
    }

    async fn in_time<T>(&self, step: impl Future<Output = Result<T, impl ToString>>) -> Result<T> {
        let no_answer = |_| Err(format!("no answer in {}", humantime::format_duration(self.timeout)));
        let result =
            timeout(self.timeout, step).await.map_or_else(no_answer, |done| done.map_err(|error| error.to_string()));
        result.map_err(|error| failed(format!("the request to {} failed: {error}", self.origin())))
    }

    pub(super) fn request(&self, method: Method, path: &str) -> Request {
        let mut url = self.url.clone();
        url.set_path(&format!("{}{path}", prefix(self.url.path())));
        url.set_query(None);
        let mut request = Request::new(method, url);
        request.ext_mut().insert(self.trust.clone());
        if let Some(name) = &self.certificate_name {
            request.ext_mut().insert(CertificateName(name.clone()));
        }
        request.ext_mut().insert(self.connect_timeout);
        if let Some(cookies) = self.session.credentials.cookie_header() {
            request.insert_header("Cookie", cookies);
        }
        request
    }

    /// Sends a request. Returns the answer and its body.
    pub(super) fn send(&self, request: Request) -> Result<(Response, Vec<u8>)> {
        let answer = async {
            let mut response = call(request).await?;
            let body = self.body(&mut response).await?;
            Ok::<_, surf::Error>((response, body))
        };
        wait_for(&self.origin(), self.in_time(answer))
    }

    /// A few compressed megabytes can unpack to more than fits into memory.
    async fn body(&self, response: &mut Response) -> io::Result<Vec<u8>> {
        let mut body = Vec::new();
        if response.take_body().take(self.largest + 1).read_to_end(&mut body).await? as u64 > self.largest {
            let largest = ByteSize(self.largest);
            return Err(io::Error::other(format!("the answer is larger than {largest}; ask for a shorter time")));
        }
        Ok(body)
    }

    /// Turns an error of the daemon into a message.
    pub(super) fn refused(&self, status: StatusCode, body: &[u8]) -> CommandError {
        let Ok(ErrorAnswer { error, message, fanout }) = serde_json::from_slice(body) else {
            return failed(format!("status {status}, and the answer is not from a keyviz-fanout daemon"));
        };
        let mut lines = vec![format!("{error}: {message}")];
        let nodes = fanout.into_iter().flat_map(|fanout| fanout.nodes).filter(|node| !node.ok);
        lines.extend(nodes.map(|node| format!("{}: {}", node.node, node.error.unwrap_or_default())));
        if status == StatusCode::Unauthorized {
            lines.extend(self.session.advice.clone());
        }
        let redactor = self.session.credentials.redactor();
        failed(lines.iter().map(|line| redactor.clean(line)).collect::<Vec<_>>().join("\n"))
    }
}

async fn call(mut request: Request) -> surf::Result<Response> {
    accept_compressed(&mut request);
    HyperClient.send(request).await.map(unpacked)
}

/// The path under which a proxy serves the daemon. People also paste the address of the page, or of a node's admin page.
fn prefix(path: &str) -> &str {
    let path = path.trim_end_matches('/');
    let own = ["/admin/keyviz", "/admin/api/"].into_iter().find_map(|own| path.find(own));
    own.map(|start| &path[..start])
        .or_else(|| path.strip_suffix("/admin"))
        .or_else(|| path.strip_suffix("/metrics"))
        .unwrap_or(path)
}

/// An error as the daemon sends it.
#[derive(Deserialize)]
struct ErrorAnswer {
    error: String,
    message: String,
    fanout: Option<FanoutBlock>,
}

/// The URL of the daemon on this host. It asks the daemon itself, because its file may have been edited since the
/// start. If there is no answer, the URL comes from the file.
fn url_on_this_host(file: Option<&ConfigFile>) -> String {
    let socket = match file {
        Some(file) => file.control_socket().or_else(|| default_socket(&file.path)),
        None => Some(PACKAGED.into()),
    };
    let ask = |socket: PathBuf| {
        let answer = task::block_on(control::ask(&socket, Command::Address, Duration::from_secs(1))).ok()?;
        Some(answer.get("url")?.as_str()?.to_owned())
    };
    socket.and_then(ask).unwrap_or_else(|| {
        let server = file.map(|file| file.config.server.clone()).unwrap_or_default();
        url(server.listen, server.tls_cert_file.is_some())
    })
}

/// The URL that reaches a daemon from its own host.
pub(super) fn url(listen: SocketAddr, is_https: bool) -> String {
    let ip = match listen.ip() {
        ip if !ip.is_unspecified() => ip,
        ip if ip.is_ipv4() => Ipv4Addr::LOCALHOST.into(),
        _ => Ipv6Addr::LOCALHOST.into(),
    };
    let scheme = if is_https { "https" } else { "http" };
    format!("{scheme}://{}", SocketAddr::new(ip, listen.port()))
}

/// The control socket of the Debian package.
const PACKAGED: &str = "/run/keyviz-fanout/control.sock";

/// The socket of a daemon whose configuration file names none. It depends on the file, so that nobody asks another daemon
/// of this host by mistake. `None` if there is no folder for it.
pub(super) fn default_socket(file: &Path) -> Option<PathBuf> {
    // systemd sets this for the service, and for its `ExecReload=`.
    if let Some(folder) = environment("RUNTIME_DIRECTORY") {
        return Some(Path::new(&folder).join("control.sock"));
    }
    let of_user = environment("XDG_RUNTIME_DIR").map(PathBuf::from).filter(|folder| folder.is_absolute());
    let folder = of_user.or_else(|| geteuid().is_root().then(|| "/run".into()))?;
    let hash = Sha256::digest(std::path::absolute(file).ok()?.as_os_str().as_encoded_bytes());
    let id: String = hash.iter().take(8).map(|byte| format!("{byte:02x}")).collect();
    Some(folder.join(format!("keyviz-fanout-{id}.sock")))
}

/// Asks the daemon on this host through its control socket. Returns the answer as JSON and as `T`.
pub(super) fn ask_control<T: DeserializeOwned>(
    args: &ControlArgs,
    config: Option<&Path>,
    command: Command,
    within: Duration,
) -> Result<(Value, T)> {
    if let Some(url) = &args.url {
        return Err(misused(format!(
            "this command works only on the daemon's own host. From here, `keyviz-fanout peers --url {url}` shows its nodes, and \
             `keyviz-fanout findings --url {url}` what is unusual"
        )));
    }
    let (socket, hint) = match &args.socket {
        Some(socket) => (socket.clone(), String::new()),
        None => find_socket(ConfigFile::read(config).map_err(misused)?)?,
    };
    let answer = match command {
        Command::Status => wait_for("the daemon", control::ask_while_alive(&socket, command, within)),
        _ => wait_for("the daemon", control::ask(&socket, command, within)),
    };
    let answer = answer.map_err(|error| failed(format!("{error}{}", if error.is_absent { &hint } else { "" })))?;
    let parsed = T::deserialize(&answer).map_err(|error| failed(format!("can't read the daemon's answer: {error}")))?;
    Ok((answer, parsed))
}

/// The control socket of the daemon that runs with this configuration file, if there can be one.
pub(super) fn control_socket(file: &Path) -> Option<PathBuf> {
    find_socket(ConfigFile::read(Some(file)).ok()?).ok().map(|(socket, _)| socket)
}

/// The path of the socket, and a hint for the user in case no daemon answers.
fn find_socket(file: Option<ConfigFile>) -> Result<(PathBuf, String)> {
    let Some(file) = file else {
        return Ok((PACKAGED.into(), "\nstart the daemon, or name its socket with --socket".to_owned()));
    };
    let path = file.path.display();
    if let Some(socket) = file.control_socket() {
        let hint = format!(
            "\n{path} names that socket: either its daemon does not run, or server.control_socket was edited, which \
             takes a restart"
        );
        return Ok((socket, hint));
    }
    let hint = format!(
        "no daemon runs with {path}, or it has no control socket: set server.control_socket and restart the daemon, or \
         name the socket with --socket; you don't need it to apply an edit, the daemon does that by itself"
    );
    match default_socket(&file.path).filter(|socket| socket.exists()) {
        Some(socket) => Ok((socket, "\nstart the daemon".to_owned())),
        None if file.is_named && file.path != Path::new(ETC) => Err(misused(hint)),
        None => Ok((PACKAGED.into(), format!("\n{hint}"))),
    }
}

/// Waits for `work`. If this takes longer than a second, tells the user in a terminal what the program waits for.
pub(super) fn wait_for<T>(what: &str, work: impl Future<Output = T>) -> T {
    task::block_on(async {
        let mut work = std::pin::pin!(work);
        if let Ok(done) = timeout(Duration::from_secs(1), &mut work).await {
            return done;
        }
        // `top` draws on the whole screen, and another line would shift its picture.
        if io::stderr().is_terminal() && !is_raw_mode_enabled().unwrap_or_default() {
            print_message(Level::Info, &format!("waiting for {what} …"));
        }
        work.await
    })
}
