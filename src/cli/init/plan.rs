//! Decides which values and files fit the node. Nothing is written here.

use std::{
    net::{IpAddr, SocketAddr},
    path::{Path, PathBuf},
    time::Duration,
};

use async_std::task;
use toml_edit::Value;
use url::{Host, Url};

use super::{
    edit::{Edit, shown},
    flags::Address,
    process::Process,
};
use crate::{
    config::{Access, beside, read_config},
    http::{Identity, IdentityError, Trust, certificates_alone, is_certificate_for, names_in_certificate},
    lookup::{interface_addresses, look_up},
    session::{SigningKey, node_token},
};

/// What the package's file guesses. Any other value is the user's own.
const GUESSES: [(&str, &str); 4] = [
    ("local.url", "\"\""),
    ("local.url", "\"http://127.0.0.1:8080\""),
    ("membership.raft", "[\"auto\"]"),
    ("node_metrics.url", "\"http://127.0.0.1:9090/metrics\""),
];

/// A key of the configuration, and the name of the copy that it gets. Only files with these names are ever replaced, so they
/// differ from the names that the manual suggests for files that people copy by hand.
type Target = (&'static str, &'static str);

const SIGNING_KEY: Target = ("auth.signing_key_file", "node-session.key");
const PREVIOUS_KEY: Target = ("auth.previous_key_file", "node-previous-session.key");
const METRICS_TOKEN: Target = ("node_metrics.token_file", "node-metrics.token");
const AUTHORITY: Target = ("tls.ca_file", "init-ca.crt");
const CERTIFICATE: Target = ("server.tls_cert_file", "init-tls.crt");
const PRIVATE_KEY: Target = ("server.tls_key_file", "init-tls.key");

/// Most bytes of the node's key file. A key has 90.
const KEY_FILE_MAX: u64 = 4096;
/// Most bytes of the node's certificate chain. A long one has 10 KiB.
const CHAIN_MAX: u64 = 256 << 10;

const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

/// Everything that `--write` would do.
pub(super) struct Plan {
    /// The configuration file.
    pub(super) path: PathBuf,
    pub(super) edit: Edit,
    pub(super) copies: Vec<FileCopy>,
    /// Names of earlier copies that the node has no original for.
    pub(super) obsolete: Vec<&'static str>,
    /// What the user should know.
    pub(super) notes: Vec<String>,
    /// Why the daemon will not work with this node yet.
    pub(super) problems: Vec<String>,
}

/// A file for the service, next to the configuration file.
pub(super) struct FileCopy {
    pub(super) name: &'static str,
    pub(super) original: Original,
}

/// It has no `Debug`, because most contents are secret.
pub(super) struct Original {
    /// The flag, variable or file that it is from.
    pub(super) source: String,
    pub(super) contents: Vec<u8>,
}

impl Plan {
    pub(super) fn new(path: PathBuf, edit: Edit) -> Self {
        Self { path, edit, copies: Vec::new(), obsolete: Vec::new(), notes: Vec::new(), problems: Vec::new() }
    }

    /// `--ca-file`. Call it before [`Self::fit`].
    pub(super) fn trust(&mut self, file: &Path) -> Result<(), String> {
        let original = certificates_in("--ca-file", file)?;
        Trust::with_roots(&original.contents).map_err(|error| format!("{}: {error}", original.source))?;
        self.copy(AUTHORITY, original);
        Ok(())
    }

    /// `--listen`, `--tls-cert` and `--tls-key`. Call it before [`Self::fit`].
    pub(super) fn serve(&mut self, listen: SocketAddr, certificate: &Path, key: &Path) -> Result<(), String> {
        let (certificate, key) = (certificates_in("--tls-cert", certificate)?, named_by_user("--tls-key", key)?);
        let identity = Identity::from_pem(&certificate.contents, &key.contents).map_err(|error| match error {
            IdentityError::Certificate(why) => format!("{}: {why}", certificate.source),
            IdentityError::Key(why) => format!("{}: {why}", key.source),
        })?;
        if let Some(why) = identity.warning {
            return Err(format!("{}: {why}; nothing was changed", certificate.source));
        }
        self.edit.set("server.listen", listen.to_string());
        self.copy(CERTIFICATE, certificate);
        self.copy(PRIVATE_KEY, key);
        Ok(())
    }

    /// Adds what the command line of the node says.
    pub(super) fn fit(&mut self, node: &Process) -> Result<(), String> {
        let of_node = |why| format!("process {} {why}", node.pid);
        let (admin, raft) = (node.flags.admin().map_err(of_node)?, node.flags.raft().map_err(of_node)?);
        let chain = node.flags.get("adminTLSCertFile").map(|path| file_of(node, "adminTLSCertFile", path, CHAIN_MAX));
        let chain = chain.transpose()?.map(|original| original.contents);
        self.suggest("local.source", "http");
        self.suggest("local.url", admin_url(&admin, &raft[0], chain.as_deref()));
        let written = |raft: &Address| if raft.is_any() { format!("auto:{}", raft.port) } else { raft.to_string() };
        self.suggest("membership.raft", raft.iter().map(written).collect::<Value>());
        self.fit_metrics(node, node.flags.metrics().map_err(of_node)?.as_ref(), &raft[0]);
        self.fit_keys(node)?;
        if let Some(chain) = &chain {
            self.check_certificate(chain)?;
        }
        self.check_reach(&admin, &raft[0], chain.as_deref());
        Ok(())
    }

    fn fit_metrics(&mut self, node: &Process, metrics: Option<&Address>, raft: &Address) {
        let url = metrics.map_or_else(String::new, |metrics| {
            // The other nodes are most likely set up like this one.
            let is_for_all = !metrics.is_loopback() && listens_on(metrics, raft);
            let host = if is_for_all { "{host}".into() } else { metrics.host_from_here() };
            format!("http://{host}:{}/metrics", metrics.port)
        });
        self.suggest("node_metrics.url", url);
        let token = node.flags.get("metricsToken").filter(|_| self.edit.text_of("node_metrics.url").is_some());
        if let Some(Err(why)) = token.map(|token| node_token(token.as_bytes())) {
            self.problems.push(format!("the node's --metricsToken can't be used: {why}"));
            return;
        }
        let token = token.map(|token| text_from("--metricsToken", token));
        self.share(METRICS_TOKEN, token, |a, b| node_token(a) == node_token(b));
    }

    fn fit_keys(&mut self, node: &Process) -> Result<(), String> {
        let signing = signing_key(node, "adminSessionSigningKey", "ELASTICKV_ADMIN_SESSION_SIGNING_KEY")?;
        let previous =
            signing_key(node, "adminSessionSigningKeyPrevious", "ELASTICKV_ADMIN_SESSION_SIGNING_KEY_PREVIOUS")?;
        if signing.is_none() {
            self.problems.push("the node has no --adminSessionSigningKeyFile, so its key can't be copied".into());
            return Ok(());
        }
        for (target, key) in [(SIGNING_KEY, signing), (PREVIOUS_KEY, previous)] {
            self.share(target, key, |a, b| SigningKey::parse(a) == SigningKey::parse(b));
        }
        Ok(())
    }

    /// Checks the certificate as the daemon will. It is never trusted just because the node has it.
    fn check_certificate(&mut self, chain: &[u8]) -> Result<(), String> {
        let url = self.edit.text_of("local.url").and_then(|url| Url::parse(url).ok());
        let Some(host) = url.as_ref().filter(|url| url.scheme() == "https").and_then(Url::host_str) else {
            return Ok(());
        };
        let trust = self.contents(AUTHORITY).map(|roots| Trust::with_roots(&roots?)).transpose();
        let trust = trust.map_err(|error| format!("tls.ca_file: {error}"))?.unwrap_or_default();
        if let Err(refusal) = trust.check(chain, host) {
            // The wrong authority must not replace one that works.
            if refusal.needs_root && self.copies.iter().any(|copy| copy.name == AUTHORITY.1) {
                let why = refusal.why;
                return Err(format!("--ca-file is not the CA of the node's certificate: {why}; nothing was changed"));
            }
            let advice =
                if refusal.needs_root { "; name the certificate of the cluster's CA with --ca-file" } else { "" };
            self.problems.push(format!("the daemon will refuse the node: {}{advice}", refusal.why));
        }
        Ok(())
    }

    /// Members are asked at the hosts of their Raft addresses. If that can't work for this node, it hardly will for the others.
    fn check_reach(&mut self, admin: &Address, raft: &Address, chain: Option<&[u8]>) {
        let has_peers = self.edit.get("fanout.peers").and_then(Value::as_array).is_some_and(|peers| !peers.is_empty());
        if raft.is_any() || raft.is_loopback() || has_peers || self.edit.text_of("membership.admin_url").is_some() {
            return;
        }
        let (host, list) = (raft.host.to_string(), "list the admin addresses of all nodes in fanout.peers");
        let own = self.contents(CERTIFICATE).and_then(Result::ok);
        if admin.is_loopback() {
            self.notes.push(
                "other hosts can't ask this node; start all nodes with --adminListen 0.0.0.0:8080 and a certificate \
                 (ADMIN_ADDRESS, ADMIN_TLS_CERT_FILE and ADMIN_TLS_KEY_FILE for rolling-update.sh)"
                    .into(),
            );
        } else if !listens_on(admin, raft) {
            self.notes.push(format!("the admin listener is not on {host}, where the other hosts look for it; {list}"));
        } else if chain.is_some_and(|chain| !is_certificate_for(chain, &host)) {
            self.notes
                .push(format!("the node's certificate is not for {host}, by which the other hosts know it; {list}"));
        } else if own.is_some_and(|own| !is_certificate_for(&own, &host)) {
            self.notes.push(format!("the daemon's certificate is not for {host}, so the other daemons will refuse it"));
        }
    }

    /// Sets a key, unless the user has chosen another value. That one is not repeated, because it is not checked yet.
    fn suggest(&mut self, key: &str, value: impl Into<Value>) {
        let value = value.into();
        match self.edit.get(key).map(shown) {
            Some(old) if old == shown(&value) => {}
            Some(old) if !GUESSES.contains(&(key, &old)) => self.notes.push(format!(
                "your {key} is kept, although {} would fit the node; delete its line to get that",
                shown(&value)
            )),
            _ => self.edit.set(key, value),
        }
    }

    /// Lets the service have the same secret as the node, or none if the node has none. A file of the user is only compared.
    fn share(&mut self, target: Target, secret: Option<Original>, is_same: fn(&[u8], &[u8]) -> bool) {
        let (key, name) = target;
        match (self.edit.text_of(key).map(|file| file == name), secret) {
            (None, None) => {}
            (None | Some(true), Some(secret)) => self.copy(target, secret),
            (Some(true), None) => {
                self.edit.set(key, "");
                self.obsolete.push(name);
            }
            (Some(false), None) => self.notes.push(format!("your {key} is kept, although the node has no such secret")),
            (Some(false), Some(Original { source, contents })) => {
                if !self.contents(target).is_some_and(|own| own.is_ok_and(|own| is_same(&own, &contents))) {
                    self.problems.push(format!(
                        "your file in {key} is kept, but does not hold what the node has in {source}; correct it, or delete that \
                         line to get a copy"
                    ));
                }
            }
        }
    }

    fn copy(&mut self, (key, name): Target, original: Original) {
        self.edit.set(key, name);
        self.copies.push(FileCopy { name, original });
    }

    /// What the file of this key holds after the edit. `None` if the key names no file.
    fn contents(&self, (key, name): Target) -> Option<Result<Vec<u8>, String>> {
        if let Some(copy) = self.copies.iter().find(|copy| copy.name == name) {
            return Some(Ok(copy.original.contents.clone()));
        }
        let file = beside(&self.path, Path::new(self.edit.text_of(key)?));
        Some(read_config(&file, Access::Again).map_err(|error| error.to_string()))
    }
}

/// With TLS, the host must also be in the certificate, which rarely has `127.0.0.1`.
fn admin_url(admin: &Address, raft: &Address, chain: Option<&[u8]>) -> String {
    let (here, port) = (admin.host_from_here(), admin.port);
    let Some(chain) = chain else { return format!("http://{here}:{port}") };
    let of_cluster = (admin.is_any() && !raft.is_any()).then(|| raft.host.to_string());
    let likely = of_cluster.into_iter().chain([here.clone(), raft.host.to_string()]);
    let fits = |host: &String| {
        let reaches = |host| listens_on(admin, &Address { host, port });
        is_certificate_for(chain, host) && Host::parse(host).is_ok_and(reaches)
    };
    let host = likely.chain(names_in_certificate(chain)).find(fits);
    format!("https://{}:{port}", host.unwrap_or(here))
}

/// Whether a call to the host of `other` arrives at `listener`.
fn listens_on(listener: &Address, other: &Address) -> bool {
    let is_ours = |ip: &IpAddr| {
        if listener.is_any() {
            ip.is_loopback() || interface_addresses().contains(ip)
        } else {
            ips(listener).contains(ip)
        }
    };
    listener.host == other.host || ips(other).iter().any(is_ours)
}

fn ips(address: &Address) -> Vec<IpAddr> {
    let found = address.url().and_then(|url| task::block_on(look_up(&url, LOOKUP_TIMEOUT)).ok());
    found.iter().flat_map(|found| found.iter()).map(SocketAddr::ip).collect()
}

/// As the node does it: the file counts first, then the variable, then the flag. `None` if the first of them is empty.
fn signing_key(node: &Process, flag: &str, variable: &str) -> Result<Option<Original>, String> {
    let file_flag = format!("{flag}File");
    let original = if let Some(path) = node.flags.get(&file_flag) {
        Some(file_of(node, &file_flag, path, KEY_FILE_MAX)?)
    } else if let Some(key) = node.variable(variable)? {
        Some(text_from(&format!("${variable}"), &key))
    } else {
        node.flags.get(flag).map(|key| text_from(&format!("--{flag}"), key))
    };
    let Some(original) = original.filter(|original| !original.contents.trim_ascii().is_empty()) else {
        return Ok(None);
    };
    SigningKey::parse(&original.contents).map_err(|error| format!("the node's {}: {error}", original.source))?;
    Ok(Some(original))
}

fn file_of(node: &Process, flag: &str, path: &str, max: u64) -> Result<Original, String> {
    let contents = node.read(Path::new(path), max).map_err(|error| {
        let advice = if error.kind() == std::io::ErrorKind::PermissionDenied { "; run this with sudo" } else { "" };
        // The path is not repeated: somebody may have written the key in its place.
        format!("can't read the file in --{flag} of process {}: {error}{advice}", node.pid)
    })?;
    Ok(Original { source: format!("--{flag} {}", crate::text::escape(path)), contents })
}

fn text_from(source: &str, text: &str) -> Original {
    Original { source: source.to_owned(), contents: format!("{text}\n").into_bytes() }
}

fn named_by_user(option: &str, file: &Path) -> Result<Original, String> {
    let contents = read_config(file, Access::Once).map_err(|error| format!("{option}: {error}"))?;
    Ok(Original { source: format!("{option} {}", file.display()), contents })
}

/// A file may have a private key besides its certificates, even that of the CA. The service must not get that.
fn certificates_in(option: &str, file: &Path) -> Result<Original, String> {
    let Original { source, contents } = named_by_user(option, file)?;
    let contents = certificates_alone(&contents).map_err(|error| format!("{source}: {error}"))?.into_bytes();
    Ok(Original { source, contents })
}
