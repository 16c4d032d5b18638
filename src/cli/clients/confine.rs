//! Limits what a process can do, for the case that what it reads takes control of it.

use std::io;

use rustix::{
    process::{self, Gid, Resource, Rlimit, Signal, Uid},
    thread::{self, CapabilitySet, CapabilitySets},
};

/// The user `nobody` and its group.
const NOBODY: u32 = 65534;

/// From here on, the process can't open a file or a socket, or start another process. Root
/// becomes `nobody`. If one step fails, the others are still made.
///
/// Linux keeps users by thread, so this must be called before there is a second one.
pub(super) fn give_up_rights() -> io::Result<()> {
    let no_limit = |resource| process::setrlimit(resource, Rlimit { current: Some(0), maximum: Some(0) });
    let none = CapabilitySet::empty();
    let steps = [
        if process::geteuid().is_root() { become_nobody() } else { Ok(()) },
        thread::set_capabilities(None, CapabilitySets { effective: none, permitted: none, inheritable: none }),
        thread::set_no_new_privs(true),
        no_limit(Resource::Nofile),
        no_limit(Resource::Nproc),
        // A core dump would store the packets in memory.
        process::set_dumpable_behavior(process::DumpableBehavior::NotDumpable),
    ];
    Ok(steps.into_iter().collect::<Result<(), _>>()?)
}

fn become_nobody() -> rustix::io::Result<()> {
    let (user, group) = (Uid::from_raw(NOBODY), Gid::from_raw(NOBODY));
    thread::set_thread_groups(&[])?;
    thread::set_thread_res_gid(group, group, group)?;
    thread::set_thread_res_uid(user, user, user)
}

/// Has the kernel kill this process when `parent` ends, however that happens. A change of the user undoes this.
pub(super) fn end_with(parent: u32) -> io::Result<()> {
    process::set_parent_process_death_signal(Some(Signal::KILL))?;
    if std::os::unix::process::parent_id() == parent { Ok(()) } else { Err(io::Error::other("the parent has ended")) }
}
