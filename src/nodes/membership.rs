//! Who the peers are: the list in the configuration, what DNS knows, and what Raft knows.

use std::{
    collections::BTreeMap,
    net::{IpAddr, SocketAddr},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use async_std::{future::timeout, net::TcpStream};
use async_trait::async_trait;
use futures_util::{
    StreamExt,
    future::{join, join_all},
    stream,
};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use url::Url;

use super::{limits::own_timeout, node::Endpoint, routes::Routes};
use crate::{
    config::{AdminUrl, Config, PeerEntry, RaftAddress, host_and_port},
    elastickv::RAFT_PORT,
    lookup::{interface_addresses, look_up_current},
    raft::{self, RaftError},
    words::words,
};

/// What to do if no node of this host has the default port.
const OTHER_PORT: &str = "; if the node's --address has another port than 50051, write that port into membership.raft, such as \
                          \"auto:50061\"";

/// Most Raft addresses that are asked at the same time. More are asked only if these fail within [`ROUNDS`].
const MAX_CONCURRENT: usize = 64;

/// To ask all Raft addresses may take so many times as long as to ask one.
const ROUNDS: u32 = 2;

/// Says who the peers are. [`Discovery`] is what the daemon uses.
#[async_trait]
pub trait Membership: Send + Sync {
    /// The nodes to ask, by what is known now. Their answers are merged in this order.
    fn peers(&self, config: &Config) -> Vec<Peer> {
        #[expect(deprecated, reason = "programs written against an earlier version have only this method")]
        self.entries(config).into_iter().map(Peer::from).collect()
    }

    /// The nodes to ask, without those that were found by DNS or Raft.
    #[deprecated(note = "write `peers`")]
    fn entries(&self, config: &Config) -> Vec<PeerEntry> {
        config.fanout.peers.clone()
    }

    /// Finds out who the members of the cluster are now. This may take some seconds.
    async fn refresh(&self, _config: &Config) {}

    /// The routes of the cluster, as far as known.
    fn routes(&self) -> Arc<Routes> {
        Arc::default()
    }

    /// Where members were looked for, and what was found.
    fn sources(&self, _config: &Config) -> Vec<MemberSource> {
        Vec::new()
    }
}

/// A node to ask.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Peer {
    /// Its name in answers.
    pub name: String,
    /// Where it is asked.
    pub endpoint: Endpoint,
    /// Where we know it from.
    pub from: FoundIn,
    /// The id that Raft lists for it.
    pub node_id: Option<String>,
}

words! {
    /// Where we know a peer from.
    #[derive(Default)]
    pub enum FoundIn {
        /// The list `fanout.peers`.
        #[default]
        File = "file",
        /// A DNS name in that list.
        Dns = "dns",
        /// The members of the Raft group.
        Raft = "raft",
    }
}

impl From<PeerEntry> for Peer {
    fn from(PeerEntry { entry, url, .. }: PeerEntry) -> Self {
        Self { name: entry, endpoint: url.into(), from: FoundIn::File, node_id: None }
    }
}

/// A place where members are looked for, and what it said.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MemberSource {
    /// Its kind and address, such as `raft 10.0.0.1:50051`.
    pub source: String,
    /// Whether it answered the last time.
    pub ok: bool,
    /// When `members` were read. `None`: never.
    pub at: Option<Timestamp>,
    /// Why it did not answer the last time.
    pub error: Option<String>,
    /// The last known members.
    pub members: Vec<Member>,
}

/// A member of the cluster.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Member {
    /// Its id in the cluster. DNS does not know it.
    pub node_id: Option<String>,
    /// The address that the source has.
    pub address: String,
    /// Its admin address. `None` if none can be made of `address`.
    pub url: Option<String>,
}

/// The nodes in `fanout.peers`, with the addresses of DNS names, and the members that Raft knows.
#[derive(Default)]
pub struct Discovery(Mutex<Found>);

/// What the sources said the last time.
#[derive(Default)]
struct Found {
    /// DNS, by the entry in `fanout.peers`.
    names: BTreeMap<String, MemberSource>,
    /// `None` if `membership.raft` is empty. The members have no `url` yet, because that depends on the configuration.
    raft: Option<MemberSource>,
    /// The value of `membership.raft` that `raft` is from.
    raft_addresses: Vec<RaftAddress>,
    routes: Arc<Routes>,
}

#[async_trait]
impl Membership for Discovery {
    /// First `fanout.peers`, then each other member by its id.
    fn peers(&self, config: &Config) -> Vec<Peer> {
        let found = self.lock();
        let peer = |member: &Member, from, certificate_name| {
            let url = member.url.as_ref()?.parse().ok()?;
            let (name, node_id) = (host_and_port(&url), member.node_id.clone());
            Some(Peer { name, endpoint: Endpoint { url, certificate_name }, from, node_id })
        };
        let mut peers = Vec::new();
        for entry in &config.fanout.peers {
            match found.names.get(&entry.entry).filter(|names| entry.each_address && !names.members.is_empty()) {
                Some(names) => {
                    let name = entry.url.host_str().map(str::to_owned);
                    peers.extend(names.members.iter().filter_map(|member| peer(member, FoundIn::Dns, name.clone())));
                }
                // A name without known addresses is one node, so that answers show why it fails.
                None => peers.push(entry.clone().into()),
            }
        }
        let raft = found.raft(config).into_iter().flat_map(|raft| raft.members);
        for member in raft.filter_map(|member| peer(&member, FoundIn::Raft, None)) {
            // Roles sort out members that are listed under another name.
            if peers.iter().all(|peer| peer.endpoint.url != member.endpoint.url) {
                peers.push(member);
            }
        }
        peers
    }

    async fn refresh(&self, config: &Config) {
        let within = own_timeout(config);
        let names = config.fanout.peers.iter().filter(|entry| entry.each_address);
        let names = join_all(names.map(async |entry| (entry.entry.clone(), members_at(&entry.url, config).await)));
        let raft = async {
            let answer = timeout(ROUNDS * within, raft_members(&config.membership.raft, within)).await;
            answer.unwrap_or_else(|_| {
                Err(format!("no address answered within {}", humantime::format_duration(ROUNDS * within)))
            })
        };
        let (names, raft) = join(names, raft).await;
        let routes = match &raft {
            Ok((address, _)) => raft::routes(address, within).await.ok(),
            Err(_) => None,
        };
        let mut found = self.lock();
        let mut before = std::mem::take(&mut found.names);
        for (entry, answer) in names {
            let source = format!("dns {}", entry.trim_start_matches("dns+"));
            let known = before.remove(&entry).unwrap_or_else(|| MemberSource::unknown(&source));
            found.names.insert(entry, known.after(answer.map(|members| (source, members))));
        }
        if found.raft_addresses != config.membership.raft {
            found.raft_addresses.clone_from(&config.membership.raft);
            found.raft = None;
            found.routes = Arc::default();
        }
        if !config.membership.raft.is_empty() {
            let known = found.raft.take().unwrap_or_else(|| MemberSource::unknown("raft"));
            found.raft = Some(known.after(raft.map(|(address, members)| (format!("raft {address}"), members))));
        }
        if let Some(routes) = routes {
            found.routes = Arc::new((*found.routes).clone().with(routes));
        }
    }

    fn routes(&self) -> Arc<Routes> {
        Arc::clone(&self.lock().routes)
    }

    fn sources(&self, config: &Config) -> Vec<MemberSource> {
        let found = self.lock();
        found.names.values().cloned().chain(found.raft(config)).collect()
    }
}

impl Discovery {
    fn lock(&self) -> MutexGuard<'_, Found> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Found {
    /// What Raft said, unless other addresses are configured now.
    fn raft(&self, config: &Config) -> Option<MemberSource> {
        let mut raft = self.raft.clone().filter(|_| self.raft_addresses == config.membership.raft)?;
        let admin_url = config.membership.admin_url.clone();
        let admin_url = admin_url.unwrap_or_else(|| AdminUrl::like(config.local.node()));
        for member in &mut raft.members {
            let host = member.address.rsplit_once(':').map(|(host, _)| host);
            member.url = host.and_then(|host| admin_url.of_node(host)).map(|url| shown(&url));
        }
        Some(raft)
    }
}

impl MemberSource {
    /// A source that has not answered yet.
    fn unknown(source: &str) -> Self {
        Self { source: source.to_owned(), ok: true, at: None, error: None, members: Vec::new() }
    }

    /// After an answer: the source that answered and its members, or an error. With an error, the old members stay.
    fn after(self, answer: Result<(String, Vec<Member>), String>) -> Self {
        match answer {
            Ok((source, members)) => {
                if !self.ok {
                    log::info!("the members of the cluster can be read again ({source})");
                }
                Self { source, ok: true, at: Some(Timestamp::now()), error: None, members }
            }
            Err(error) => {
                if self.ok {
                    log::warn!("can't read the members of the cluster ({}): {error}", self.source);
                }
                Self { ok: false, error: Some(error), ..self }
            }
        }
    }
}

/// A URL as answers show it.
fn shown(url: &Url) -> String {
    url.as_str().trim_end_matches('/').to_owned()
}

/// The nodes at all addresses of the name in `url`, sorted by address.
async fn members_at(url: &Url, config: &Config) -> Result<Vec<Member>, String> {
    let found = look_up_current(url, own_timeout(config)).await.map_err(|error| error.to_string())?;
    let mut addresses = of_one_family(&found, config.fanout.connect_timeout).await;
    addresses.sort_unstable();
    addresses.dedup();
    let member = |address: SocketAddr| {
        let mut at = url.clone();
        at.set_ip_host(address.ip()).ok()?;
        Some(Member { node_id: None, address: host_and_port(&at), url: Some(shown(&at)) })
    };
    Ok(addresses.into_iter().filter_map(member).collect())
}

/// A host can have an IPv4 and an IPv6 address, and DNS does not say which two belong together. With both, each host would be
/// two nodes, and one of them may never answer. So if there are equally many of both, this returns the addresses of one family:
/// the one in which more nodes accept connections, or else IPv4.
async fn of_one_family(addresses: &[SocketAddr], within: Duration) -> Vec<SocketAddr> {
    let (v4, v6): (Vec<_>, Vec<_>) = addresses.iter().copied().partition(SocketAddr::is_ipv4);
    if v4.len() != v6.len() {
        return [v4, v6].concat();
    }
    let (answer_v4, answer_v6) = join(count_listening(&v4, within), count_listening(&v6, within)).await;
    if answer_v6 > answer_v4 { v6 } else { v4 }
}

async fn count_listening(addresses: &[SocketAddr], within: Duration) -> usize {
    let calls = addresses.iter().take(MAX_CONCURRENT).map(|address| timeout(within, TcpStream::connect(address)));
    join_all(calls).await.iter().filter(|answer| matches!(answer, Ok(Ok(_)))).count()
}

/// The members that the first of these nodes lists, ordered by id, and that node's address.
async fn raft_members(nodes: &[RaftAddress], within: Duration) -> Result<(String, Vec<Member>), String> {
    let calls = raft_addresses(nodes).into_iter().map(|address| async move {
        let answer = raft::members(&address, within).await;
        (address, answer)
    });
    let mut answers = stream::iter(calls).buffered(MAX_CONCURRENT);
    let mut errors = Vec::new();
    while let Some((address, answer)) = answers.next().await {
        match answer {
            Ok(mut members) => {
                members.sort_by(|a, b| a.id.cmp(&b.id));
                let member = |raft::Member { id, address }| Member { node_id: Some(id), address, url: None };
                return Ok((address, members.into_iter().map(member).collect()));
            }
            // This error names the address itself.
            Err(error @ RaftError::Connect(_)) => errors.push(error.to_string()),
            Err(error) => errors.push(format!("{address}: {error}")),
        }
    }
    // A host can have many addresses.
    let errors = match &errors[..] {
        [first, _, ..] => format!("{first}; {} more addresses failed too", errors.len() - 1),
        _ => errors.concat(),
    };
    let hint = if nodes.contains(&RaftAddress::Auto) { OTHER_PORT } else { "" };
    Err(errors + hint)
}

/// The addresses behind the entries of `membership.raft`.
///
/// Nodes bind Raft to one address, usually the host's private one. So `auto` means each address of this host, and so does
/// `auto:50061` with another port.
pub(crate) fn raft_addresses(nodes: &[RaftAddress]) -> Vec<String> {
    let expand = |node: &RaftAddress| {
        let port = match node {
            RaftAddress::Auto => RAFT_PORT,
            RaftAddress::At(address) => match address.strip_prefix("auto:").map(str::parse) {
                Some(Ok(port)) => port,
                _ => return vec![address.clone()],
            },
        };
        let mut addresses = interface_addresses();
        // Link-local addresses need a zone, and nobody runs a cluster on them.
        addresses.retain(|ip| !matches!(ip, IpAddr::V6(ip) if ip.is_unicast_link_local()));
        addresses.sort_by_key(|ip| !ip.is_loopback());
        addresses.into_iter().map(|ip| SocketAddr::new(ip, port).to_string()).collect()
    };
    nodes.iter().flat_map(expand).collect()
}
