//! Reads any bytes as what a process tells of itself.

use super::flags::Flags;
use crate::http::{certificates_alone, is_certificate_for, names_in_certificate};

/// As `/proc/PID/cmdline`, and as the certificate that it names. No name is looked up.
pub(crate) fn read_process(bytes: &[u8]) -> bool {
    let flags = Flags::parse(bytes);
    let members = flags.members().into_iter().map(|(_, address)| address);
    let lists = [flags.raft(), flags.clients(), flags.metrics().map(Vec::from_iter), flags.admin().map(|it| vec![it])];
    for list in lists.into_iter().chain([Ok(members.collect())]) {
        let texts = match list {
            Ok(addresses) => {
                addresses.iter().map(|it| format!("{it} {} {:?}", it.host_from_here(), it.url())).collect()
            }
            Err(why) => why,
        };
        assert!(!texts.contains(char::is_control), "{texts:?}");
    }
    let has_name = names_in_certificate(bytes).iter().any(|name| is_certificate_for(bytes, name));
    flags.are_of_a_node() || certificates_alone(bytes).is_ok() && has_name
}
