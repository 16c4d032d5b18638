//! The settings that should be equal on all hosts of a cluster, as hashes that can be compared.
//!
//! Daemons of different versions compare them during an upgrade, so the hash of a given configuration must never change.

use std::{collections::BTreeSet, fmt};

use sha2::{Digest, Sha256};

use super::{Config, Dedupe, PeerEntry, Step};

/// A hash for each of the keys that decide what an answer holds. Other keys, such as `local.url` and `membership.raft`, may
/// well differ from host to host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SharedSettings([(&'static str, u64); 6]);

impl SharedSettings {
    pub(crate) fn of(Config { fanout, merge, .. }: &Config) -> Self {
        let peers: BTreeSet<_> = fanout.peers.iter().map(canonical).collect();
        let step = match merge.step {
            Step::Auto => "auto".to_owned(),
            Step::Off => "off".to_owned(),
            Step::Millis(step_ms) => step_ms.to_string(),
        };
        let dedupe = match merge.dedupe {
            Dedupe::Window => "window",
            Dedupe::Slot => "slot",
        };
        Self([
            ("fanout.peers", hash(&Vec::from_iter(peers).join(" "))),
            ("fanout.timeout", hash(&fanout.timeout.as_nanos().to_string())),
            ("fanout.connect_timeout", hash(&fanout.connect_timeout.as_nanos().to_string())),
            ("fanout.body_cap", hash(&fanout.body_cap.to_string())),
            ("merge.step", hash(&step)),
            ("merge.dedupe", hash(dedupe)),
        ])
    }

    /// One hash of all keys.
    pub(crate) fn hash(&self) -> u64 {
        hash(&self.to_string())
    }

    /// The keys for which another daemon has another value. `theirs` is its `Display`. `None` if it has none of our keys.
    pub(crate) fn differing(&self, theirs: &str) -> Option<Vec<&'static str>> {
        let find = |key| theirs.split(',').find_map(|pair| pair.trim().strip_prefix(key)?.strip_prefix('='));
        let compare = |&(key, own): &(&'static str, u64)| Some((key, u64::from_str_radix(find(key)?, 16).ok()? != own));
        let compared: Vec<_> = self.0.iter().filter_map(compare).collect();
        (!compared.is_empty())
            .then(|| compared.into_iter().filter_map(|(key, differs)| differs.then_some(key)).collect())
    }
}

/// `fanout.peers=e3b0c44298fc,fanout.timeout=…`
impl fmt::Display for SharedSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.map(|(key, hash)| format!("{key}={hash:012x}")).join(","))
    }
}

/// One spelling for an entry. The URL parser has already done this for capitals and for IPv6 addresses.
fn canonical(PeerEntry { url, each_address, .. }: &PeerEntry) -> String {
    let (dns, host) = (if *each_address { "dns+" } else { "" }, url.host_str().unwrap_or_default());
    let port = url.port_or_known_default().unwrap_or_default();
    format!("{dns}{}://{}:{port}", url.scheme(), host.trim_end_matches('.'))
}

/// The first 48 bits of the SHA-256. A metric is a floating-point number, and can't hold many more exactly.
fn hash(text: &str) -> u64 {
    Sha256::digest(text).iter().take(6).fold(0, |hash, byte| hash << 8 | u64::from(*byte))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::load;

    const PEERS: &str = "fanout.peers = ['n1:80', '[2001:db8::1]:8080']";

    fn settings(text: &str) -> SharedSettings {
        SharedSettings::of(&load(text, None).unwrap().config)
    }

    #[test]
    fn order_spelling_and_the_keys_of_one_host_do_not_count() {
        let other = "local = { source = 'http', url = 'http://n2:80' }\nlog.level = 'debug'\nmerge.step = 'auto'\n[fanout]\n\
                     body_cap = '65536KiB'\ntimeout = '2000ms'\npeers = ['[2001:DB8:0::1]:8080', 'HTTP://N1.', 'n1:80']";
        assert_eq!(settings(other).hash(), settings(PEERS).hash());
    }

    #[test]
    fn each_shared_key_changes_the_hash_and_is_named() {
        let own = settings(PEERS);
        let lines = [
            "fanout.timeout = '3s'",
            "fanout.connect_timeout = '1s'",
            "fanout.body_cap = '64MB'",
            "merge.step = '1m'",
            "merge.dedupe = 'slot'",
        ];
        let peers = ["n2:80", "n1:81", "https://n1:80", "dns+http://n1:80"].map(|peer| PEERS.replace("n1:80", peer));
        for text in lines.iter().map(|line| format!("{line}\n{PEERS}")).chain(peers) {
            let other = settings(&text);
            assert_ne!(other.hash(), own.hash(), "{text}");
            assert_eq!(own.differing(&other.to_string()), Some(vec![text.split(' ').next().unwrap()]));
        }
    }

    #[test]
    fn keys_that_only_one_daemon_knows_are_not_compared() {
        let own = settings(PEERS);
        assert_eq!(own.differing(&format!("fanout.new=1,{own}")), Some(Vec::new()));
        assert_eq!(own.differing("<html>"), None);
    }

    #[test]
    fn the_hash_is_the_same_in_every_version() {
        assert_eq!(format!("{:012x}", settings(PEERS).hash()), "bb67745ae0bc");
    }
}
