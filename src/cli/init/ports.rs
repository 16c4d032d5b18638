//! Where the node on this host serves its clients, and where the other nodes are. `keyviz-fanout clients` needs both.

use std::{
    collections::BTreeMap,
    net::{IpAddr, SocketAddr, ToSocketAddrs},
    path::Path,
    sync::mpsc,
    thread,
    time::{Duration, Instant},
};

use super::{
    PROC,
    flags::{Address, Flags},
    process,
};

/// How long the names of nodes may take to be looked up. They only add a hint to the result.
const LOOKUP_TIME: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(in crate::cli) struct Ports {
    pub(in crate::cli) servers: Vec<SocketAddr>,
    /// The other nodes, with their ids if the flags have them.
    pub(in crate::cli) nodes: BTreeMap<IpAddr, Option<String>>,
}

/// Of the process with this number, or of the only node on this host.
pub(in crate::cli) fn of_node(pid: Option<u32>) -> Result<Ports, String> {
    let node = pid.map_or_else(|| process::find(Path::new(PROC)), |pid| process::named(Path::new(PROC), pid));
    let instead = "Or name its client ports with --address, such as --address 10.0.0.1:6379.";
    let node =
        node.map_err(|why| why.replace(process::WITHOUT_NODE, instead).replace(", and it finds the others", ""))?;
    of_flags(&node.flags).map_err(|why| format!("process {} {why}. {instead}", node.pid))
}

/// The ports that the user has named. The other nodes are in the flags of the process with this number, or of the node that has one
/// of these ports. A node in a container with a network of its own is found only by its number.
pub(in crate::cli) fn given(servers: Vec<SocketAddr>, pid: Option<u32>) -> Result<Ports, String> {
    let has_one = |flags: &Flags| servers_of(flags).is_ok_and(|own| own.iter().any(|server| servers.contains(server)));
    let node = if let Some(pid) = pid {
        Some(process::named(Path::new(PROC), pid)?)
    } else {
        let (nodes, _) = process::all(Path::new(PROC)).unwrap_or_default();
        nodes.into_iter().map(|(node, _)| node).find(|node| has_one(&node.flags))
    };
    let nodes = node.map(|node| other_nodes(&node.flags, &servers)).unwrap_or_default();
    Ok(Ports { servers, nodes })
}

/// The ports that the user has named for a capture. If they are on several hosts, each is a node to the others.
pub(in crate::cli) fn in_capture(servers: Vec<SocketAddr>) -> Ports {
    let nodes: BTreeMap<_, _> = servers.iter().map(|server| (server.ip(), None)).collect();
    Ports { servers, nodes: if nodes.len() > 1 { nodes } else { BTreeMap::new() } }
}

fn of_flags(flags: &Flags) -> Result<Ports, String> {
    let servers = servers_of(flags)?;
    Ok(Ports { nodes: other_nodes(flags, &servers), servers })
}

fn servers_of(flags: &Flags) -> Result<Vec<SocketAddr>, String> {
    let mut listeners = Vec::new();
    for address in flags.clients()? {
        listeners
            .extend(look_up(&address).ok_or_else(|| format!("listens on {address}, whose name has no address here"))?);
    }
    expanded(&listeners, true)
}

fn other_nodes(flags: &Flags, servers: &[SocketAddr]) -> BTreeMap<IpAddr, Option<String>> {
    let (sender, answers) = mpsc::channel();
    for (id, address) in flags.members() {
        let sender = sender.clone();
        thread::spawn(move || sender.send((id, look_up(&address).unwrap_or_default())));
    }
    drop(sender);
    let (mut nodes, began) = (BTreeMap::new(), Instant::now());
    while let Ok((id, addresses)) = answers.recv_timeout(LOOKUP_TIME.saturating_sub(began.elapsed())) {
        for ip in addresses.iter().map(SocketAddr::ip).filter(|ip| servers.iter().all(|own| own.ip() != *ip)) {
            let known: &mut Option<String> = nodes.entry(ip).or_default();
            *known = known.take().or_else(|| id.clone());
        }
    }
    nodes
}

fn look_up(address: &Address) -> Option<Vec<SocketAddr>> {
    match address.ip() {
        Some(ip) => Some(vec![SocketAddr::new(ip, address.port)]),
        None => Some(address.to_string().to_socket_addrs().ok()?.collect()),
    }
}

/// Replaces `0.0.0.0` and `::` with all addresses of this host. That makes sense only if the packets are `from_here`.
pub(in crate::cli) fn expanded(listeners: &[SocketAddr], from_here: bool) -> Result<Vec<SocketAddr>, String> {
    let mut all = Vec::new();
    for listener in listeners {
        if !listener.ip().is_unspecified() {
            all.push(SocketAddr::new(listener.ip().to_canonical(), listener.port()));
        } else if from_here {
            let own = if_addrs::get_if_addrs().map_err(|error| format!("can't list this host's addresses: {error}"))?;
            all.extend(own.iter().map(|interface| SocketAddr::new(interface.ip(), listener.port())));
        } else {
            return Err(format!(
                "with --read, --address needs the address that the node has in the capture, not {}",
                listener.ip()
            ));
        }
    }
    all.sort_unstable();
    all.dedup();
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ports(line: &str) -> Ports {
        of_flags(&Flags::parse(format!("/app {line} ").replace(' ', "\0").as_bytes())).unwrap()
    }

    fn servers(line: &str) -> Vec<String> {
        ports(line).servers.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn only_the_client_ports_that_are_on_are_watched() {
        assert_eq!(servers("--raftId n1"), ["127.0.0.1:6379", "127.0.0.1:8000"]);
        let line = "--redisAddress 10.0.0.1:1 --dynamoAddress  --s3Address [fd00::1]:3 --sqsAddress 10.0.0.1:4 --address 10.0.0.1:5";
        assert_eq!(servers(line), ["10.0.0.1:1", "10.0.0.1:4", "[fd00::1]:3"]);
        let all = servers("--redisAddress :7 --dynamoAddress=");
        assert!(all.contains(&"127.0.0.1:7".into()) && !all.contains(&"0.0.0.0:7".into()), "{all:?}");
    }

    #[test]
    fn the_other_nodes_are_known_from_any_list_of_members() {
        let line = "--redisAddress 10.0.0.1:1 --raftBootstrapMembers n1=10.0.0.1:5,n2=10.0.0.2:5 \
                    --raftGroupPeers 1=n1@10.0.0.1:5,n3@10.0.0.3:5;2=n4@10.0.0.4:6 --raftRedisMap 10.0.0.2:5=10.0.0.2:1,10.0.0.5:5=10.0.1.5:1";
        let nodes: Vec<_> =
            ports(line).nodes.into_iter().map(|(ip, id)| format!("{ip} {}", id.unwrap_or_default())).collect();
        assert_eq!(nodes, ["10.0.0.2 n2", "10.0.0.3 n3", "10.0.0.4 n4", "10.0.0.5 ", "10.0.1.5 "]);
    }
}
