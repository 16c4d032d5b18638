//! Replaces files in one step, so that the daemon never reads half of one, and nobody can read a secret before its mode is set.

use std::{
    fmt,
    fs::{self, Metadata, Permissions},
    io::{self, Write},
    os::unix::fs::{MetadataExt, PermissionsExt, fchown},
    path::Path,
};

use rustix::fs::{XattrFlags, fsetxattr, getxattr};

use crate::cli::draft::Draft;

/// The group of the package's service.
const SERVICE: &str = "keyviz-fanout";

/// The attribute in which `setfacl` keeps who else may read a file.
const ACCESS_LIST: &str = "system.posix_acl_access";

/// Who may read a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Readers {
    user: u32,
    group: u32,
    mode: u32,
}

impl Readers {
    pub(super) fn of(file: &Metadata) -> Self {
        Self { user: file.uid(), group: file.gid(), mode: file.mode() & 0o777 }
    }

    /// For a secret next to a configuration file with these readers. `groups` is the text of `/etc/group`.
    pub(super) fn for_secrets(self, groups: &str) -> Self {
        // If root lets one group read the file, the service is in it. If everybody may read it, its group says nothing.
        let chosen = (self.group != 0 && self.mode & 0o044 == 0o040).then_some(self.group);
        let packaged =
            || groups.lines().find_map(|line| line.strip_prefix(SERVICE)?.strip_prefix(':')?.split(':').nth(1));
        // A user's own daemon runs as that user, whose group may have many members.
        let group = chosen.or_else(|| packaged()?.parse().ok()).filter(|_| self.user == 0);
        group.map_or(Self { mode: 0o600, ..self }, |group| Self { group, mode: 0o640, ..self })
    }
}

impl fmt::Display for Readers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "owner {}:{}, mode {:04o}", self.user, self.group, self.mode)
    }
}

/// Whether [`replace`] would change nothing.
pub(super) fn is_current(path: &Path, contents: &[u8], readers: Readers) -> bool {
    let is_alike = fs::symlink_metadata(path).is_ok_and(|file| file.is_file() && Readers::of(&file) == readers);
    is_alike && fs::read(path).is_ok_and(|found| found == contents)
}

/// Replaces a secret. A link in its place is replaced too, not followed.
pub(super) fn replace(path: &Path, contents: &[u8], readers: Readers) -> io::Result<()> {
    write_beside(path, contents, readers, None)
}

/// A secret as it was before [`replace`]. `None` if there was no regular file.
pub(super) struct Before(Option<(Vec<u8>, Readers)>);

impl Before {
    pub(super) fn of(path: &Path) -> Self {
        let file = fs::symlink_metadata(path).ok().filter(Metadata::is_file);
        Self(file.and_then(|file| Some((fs::read(path).ok()?, Readers::of(&file)))))
    }

    pub(super) fn restore(&self, path: &Path) -> io::Result<()> {
        self.0.as_ref().map_or_else(|| fs::remove_file(path), |(contents, readers)| replace(path, contents, *readers))
    }
}

/// Changes the contents of a file, or of the one that a link points to. Everybody who could read it still can.
pub(super) fn rewrite(path: &Path, contents: &[u8]) -> io::Result<()> {
    let path = fs::canonicalize(path)?;
    let mut list = [0; 4096];
    let length = getxattr(&path, ACCESS_LIST, &mut list).ok();
    write_beside(&path, contents, Readers::of(&fs::metadata(&path)?), length.map(|length| &list[..length]))
}

fn write_beside(path: &Path, contents: &[u8], readers: Readers, access_list: Option<&[u8]>) -> io::Result<()> {
    let mut draft = Draft::new(path, 0o600)?;
    fchown(&draft.file, Some(readers.user), Some(readers.group))?;
    draft.file.set_permissions(Permissions::from_mode(readers.mode))?;
    if let Some(list) = access_list {
        fsetxattr(&draft.file, ACCESS_LIST, list, XattrFlags::empty())?;
    }
    draft.file.write_all(contents)?;
    draft.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_is_for_the_service_and_for_nobody_else() {
        let packaged = "keyviz-fanout-users:x:50:\nkeyviz-fanout:x:990:alice\n";
        for ((user, group, mode), groups, expected) in [
            ((0, 990, 0o640), packaged, "owner 0:990, mode 0640"),
            ((0, 65532, 0o440), packaged, "owner 0:65532, mode 0640"),
            ((0, 100, 0o644), packaged, "owner 0:990, mode 0640"),
            ((0, 100, 0o644), "", "owner 0:100, mode 0600"),
            ((1000, 100, 0o640), packaged, "owner 1000:100, mode 0600"),
        ] {
            assert_eq!(Readers { user, group, mode }.for_secrets(groups).to_string(), expected);
        }
    }
}
