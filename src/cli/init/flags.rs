//! The command line of a node, read as Go's package `flag` reads it.

use std::{collections::BTreeMap, fmt, net::IpAddr};

use url::{Host, Url};

/// The flags of a node. It has no `Debug`, because some values are secrets.
pub(super) struct Flags(BTreeMap<String, String>);

impl Flags {
    /// Parses `/proc/PID/cmdline`. A flag has one dash or two, and the last one of a name counts.
    pub(super) fn parse(command_line: &[u8]) -> Self {
        let text = String::from_utf8_lossy(command_line);
        let mut words = text.split_terminator('\0').skip(1).peekable();
        let mut flags = BTreeMap::new();
        // The node ignores everything from the first word that is no flag.
        while let Some(word) = words.next_if(|word| word.starts_with('-') && !["-", "--"].contains(word)) {
            let flag = word.strip_prefix("--").unwrap_or(&word[1..]);
            let (name, value) = flag.split_once('=').unwrap_or_else(|| {
                // Only the node knows which of its flags are switches, and later versions have more. So we go by the next
                // word, except where the names that matter to us tell: a random secret may begin with a dash.
                let has_value = ["Token", "Key", "Previous", "File"].iter().any(|end| flag.ends_with(end));
                let value = words.next_if(|next| has_value || !(flag.ends_with("Enabled") || next.starts_with('-')));
                (flag, value.unwrap_or("true"))
            });
            flags.insert(name.to_owned(), value.to_owned());
        }
        Self(flags)
    }

    /// The program has any name, `/app` in elastickv's image. But every node needs an id.
    pub(super) fn are_of_a_node(&self) -> bool {
        ["raftId", "adminEnabled"].iter().any(|name| self.0.contains_key(*name))
    }

    /// `None` if the flag is missing or blank.
    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(|value| value.trim()).filter(|value| !value.is_empty())
    }

    /// Where the admin listener is. The error is what to say about the process.
    pub(super) fn admin(&self) -> Result<Address, String> {
        let is_on = self.get("adminEnabled").is_some_and(|on| ["1", "t", "T", "true", "TRUE", "True"].contains(&on));
        if !is_on {
            return Err("runs without --adminEnabled (ADMIN_ENABLED=true for rolling-update.sh)".into());
        }
        Address::parse("adminListen", self.get("adminListen").unwrap_or("127.0.0.1:8080"))
    }

    /// The Raft address of each group.
    pub(super) fn raft(&self) -> Result<Vec<Address>, String> {
        let groups = self.get("raftGroups").unwrap_or_default().split(',').filter_map(|group| group.split_once('='));
        let groups: Vec<_> =
            groups.map(|(_, address)| Address::parse("raftGroups", address)).collect::<Result<_, _>>()?;
        if groups.is_empty() {
            return Ok(vec![Address::parse("address", self.get("address").unwrap_or("localhost:50051"))?]);
        }
        Ok(groups)
    }

    /// `None` if an empty address has switched the metrics off.
    pub(super) fn metrics(&self) -> Result<Option<Address>, String> {
        let address = self.0.get("metricsAddress").map_or("localhost:9090", |address| address.trim());
        (!address.is_empty()).then(|| Address::parse("metricsAddress", address)).transpose()
    }

    /// Where clients reach the node. An empty address switches a protocol off.
    pub(super) fn clients(&self) -> Result<Vec<Address>, String> {
        let flags = [
            ("redisAddress", "localhost:6379"),
            ("dynamoAddress", "localhost:8000"),
            ("s3Address", ""),
            ("sqsAddress", ""),
        ];
        let texts = flags.map(|(flag, default)| (flag, self.0.get(flag).map_or(default, |text| text.trim())));
        texts.into_iter().filter(|(_, text)| !text.is_empty()).map(|(flag, text)| Address::parse(flag, text)).collect()
    }

    /// All addresses of nodes in the flags, with the node's id where it is written next to one. Mistakes are left out.
    pub(super) fn members(&self) -> Vec<(Option<String>, Address)> {
        let lists = ["raftBootstrapMembers", "raftJoinMembers", "raftGroupPeers", "raftRedisMap"];
        let mut members = Vec::new();
        // An entry is `id=address`, `group=id@address`, `id@address` or `address=address`.
        for entry in lists.iter().filter_map(|flag| self.get(flag)).flat_map(|list| list.split([',', ';'])) {
            let parts: Vec<_> = entry.split(['=', '@']).map(str::trim).collect();
            let id = parts.iter().rfind(|part| !part.contains(':')).map(|id| (*id).to_owned());
            members.extend(parts.iter().filter_map(|part| Some((id.clone(), Address::parse("", part).ok()?))));
        }
        members
    }
}

/// An address at which a node listens.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Address {
    pub(super) host: Host,
    pub(super) port: u16,
}

impl Address {
    /// The error does not repeat the text: after a slip on the command line, it may be the next flag with its secret.
    fn parse(flag: &str, text: &str) -> Result<Self, String> {
        let address = text.trim().rsplit_once(':').and_then(|(host, port)| {
            let host = Host::parse(if host.is_empty() { "0.0.0.0" } else { host }).ok()?;
            Some(Self { host, port: port.parse().ok().filter(|port| *port != 0)? })
        });
        address.ok_or_else(|| format!("has a --{flag} that is not a host with a port number"))
    }

    /// `None` for a name. A node that is told `localhost` listens on IPv4 only.
    pub(super) fn ip(&self) -> Option<IpAddr> {
        match &self.host {
            Host::Ipv4(ip) => Some((*ip).into()),
            Host::Ipv6(ip) => Some(ip.to_canonical()),
            Host::Domain(name) => (name == "localhost").then(|| [127, 0, 0, 1].into()),
        }
    }

    /// Whether it stands for all addresses of the host.
    pub(super) fn is_any(&self) -> bool {
        self.ip().is_some_and(|ip| ip.is_unspecified())
    }

    pub(super) fn is_loopback(&self) -> bool {
        self.ip().is_some_and(|ip| ip.is_loopback())
    }

    /// The host by which a program on the same machine reaches it.
    pub(super) fn host_from_here(&self) -> String {
        match self.ip() {
            Some(ip) if ip.is_unspecified() || ip == IpAddr::from([127, 0, 0, 1]) => "127.0.0.1".into(),
            _ => self.host.to_string(),
        }
    }

    pub(super) fn url(&self) -> Option<Url> {
        format!("http://{self}").parse().ok()
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.host, self.port)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn flags(line: &str) -> Flags {
        Flags::parse(format!("/app {line} ").replace(' ', "\0").as_bytes())
    }

    #[test]
    fn all_ways_to_write_a_flag_are_read_and_the_last_one_counts() {
        for line in [
            "--adminEnabled --adminListen :81",
            "-adminListen=0.0.0.0:81 -adminEnabled=1",
            "--adminListen :80 --raftBootstrap --later value --adminEnabled --adminListen :81",
        ] {
            assert_eq!(flags(line).admin().unwrap().to_string(), "0.0.0.0:81", "{line}");
        }
        assert_eq!(flags("--metricsToken -a=b --raftId n1").get("metricsToken"), Some("-a=b"));
        assert!(flags("--adminEnabled=false").admin().unwrap_err().contains("ADMIN_ENABLED=true"));
    }

    #[test]
    fn what_the_node_ignores_is_ignored() {
        for line in ["--adminEnabled true --adminListen :81", "--adminEnabled -- --adminListen :81"] {
            assert_eq!(flags(line).admin().unwrap().to_string(), "127.0.0.1:8080", "{line}");
        }
        assert!(!flags("/app --raftId n1").are_of_a_node(), "a program that starts a node, such as sudo");
    }

    #[test]
    fn raft_groups_replace_the_address_and_metrics_can_be_off() {
        let raft = |line| flags(line).raft().unwrap().iter().map(Address::to_string).collect::<Vec<_>>();
        assert_eq!(raft("--address a:1 --raftGroups 1=b:2,2=[::1]:3,"), ["b:2", "[::1]:3"]);
        assert_eq!(raft("--address a:1"), ["a:1"]);
        assert_eq!(flags("--metricsAddress  --raftId n1").metrics(), Ok(None));
        assert_eq!(flags("--raftId n1").metrics().unwrap().unwrap().to_string(), "localhost:9090");
    }
}
