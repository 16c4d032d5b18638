//! Which entries of the peer list are the same node.

use std::{
    cell::LazyCell,
    net::{IpAddr, Ipv6Addr, SocketAddr},
};

use crate::words::words;

words! {
    /// What an entry of the peer list is.
    #[derive(Default)]
    pub enum Role {
        /// This node.
        Own = "self",
        /// Another node.
        #[default]
        Peer = "peer",
        /// The same node as an earlier entry.
        Duplicate = "duplicate",
    }
}

/// What we know about an entry.
#[derive(Clone, Debug, Default)]
pub struct Facts {
    /// Its `node_id`, as it says itself.
    pub node_id: Option<String>,
    /// The id that Raft lists for it. It can show that two entries are the same node, but not that they are two nodes.
    pub listed_id: Option<String>,
    /// What it resolves to.
    pub addresses: Vec<SocketAddr>,
    /// It answered with this process's own instance id.
    pub ourselves: bool,
}

/// An address at which this node answers: that of `local.url`, or `server.listen`.
#[derive(Clone, Debug)]
pub struct Anchor {
    /// The config key that it is from.
    pub key: &'static str,
    /// What it resolves to.
    pub addresses: Vec<SocketAddr>,
    /// Whether it answers at this host's other addresses too. True for a wildcard bind, and for a loopback
    /// `local.url`, because the node of this host most likely listens at other addresses too.
    pub whole_host: bool,
}

/// An entry's role, and why it has it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Assignment {
    /// The role.
    pub role: Role,
    /// Why, in words.
    pub why: String,
    /// For a duplicate, the index of the entry that counts.
    pub original: Option<usize>,
}

/// Gives every entry its role. Entries with the same id are the same node. Without an id, the addresses decide.
/// `interfaces` gives the addresses of this host; it is only called if they matter.
pub fn assign(
    local_id: Option<&str>,
    anchors: &[Anchor],
    interfaces: impl FnOnce() -> Vec<IpAddr>,
    entries: &[Facts],
) -> Vec<Assignment> {
    let interfaces = LazyCell::new(interfaces);
    let is_here = |ip: IpAddr| interfaces.contains(&ip);
    let mut assigned: Vec<Assignment> = Vec::with_capacity(entries.len());
    for (i, facts) in entries.iter().enumerate() {
        let assignment = match own(local_id, anchors, &is_here, facts) {
            Some(why) => Assignment { role: Role::Own, why, original: None },
            None => original(entries, &assigned, i).unwrap_or_else(|| Assignment {
                role: Role::Peer,
                why: facts.node_id.as_ref().map_or_else(|| "another address".into(), |id| format!("node_id {id}")),
                original: None,
            }),
        };
        assigned.push(assignment);
    }
    assigned
}

fn own(local_id: Option<&str>, anchors: &[Anchor], is_here: &impl Fn(IpAddr) -> bool, facts: &Facts) -> Option<String> {
    if facts.ourselves {
        return Some("its answer carries this process's instance id".into());
    }
    if let (Some(local), Some(id)) = (local_id, &facts.node_id) {
        return (local == id).then(|| format!("same node_id as the local node, {id}"));
    }
    let by_address = anchors.iter().find_map(|anchor| {
        let at = facts.addresses.iter().find(|at| anchor.reaches(**at, is_here))?;
        Some(format!("{at} is the address of {}", anchor.key))
    });
    by_address.or_else(|| {
        let id = facts.listed_id.as_deref().filter(|id| Some(*id) == local_id)?;
        Some(format!("Raft lists it as {id}, which is the local node"))
    })
}

fn original(entries: &[Facts], assigned: &[Assignment], i: usize) -> Option<Assignment> {
    let facts = &entries[i];
    (0..i).filter(|&j| assigned[j].role == Role::Peer).find_map(|j| {
        let why = if let (Some(a), Some(b)) = (&entries[j].node_id, &facts.node_id) {
            (a == b).then(|| format!("same node_id as an earlier entry, {a}"))?
        } else if let Some(shared) = facts.addresses.iter().find(|at| entries[j].addresses.contains(at)) {
            format!("resolves to {shared}, as an earlier entry does")
        } else {
            let likely_id = |facts: &Facts| facts.node_id.clone().or_else(|| facts.listed_id.clone());
            let id = likely_id(facts).filter(|id| Some(id) == likely_id(&entries[j]).as_ref())?;
            format!("Raft lists the id of an earlier entry for it, {id}")
        };
        Some(Assignment { role: Role::Duplicate, why, original: Some(j) })
    })
}

impl Anchor {
    fn reaches(&self, at: SocketAddr, is_here: &impl Fn(IpAddr) -> bool) -> bool {
        self.addresses.iter().any(|own| {
            own.port() == at.port()
                && (own.ip() == at.ip()
                    || (self.whole_host && !at.ip().is_loopback() && is_here(at.ip()))
                    || (own.ip().is_unspecified() && is_first_loopback(at.ip())))
        })
    }
}

/// `127.0.0.1` and `::1` reach a wildcard bind, while another loopback address may well be bound by somebody else.
fn is_first_loopback(ip: IpAddr) -> bool {
    ip == IpAddr::from([127, 0, 0, 1]) || ip == IpAddr::from(Ipv6Addr::LOCALHOST)
}

#[cfg(test)]
mod tests;
