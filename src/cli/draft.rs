//! A file that appears whole or not at all. Until then it has no name, so not even a command that is killed leaves anything behind.

use std::{
    env,
    fs::{self, File},
    io::{self, Seek},
    os::{
        fd::AsRawFd,
        unix::fs::{MetadataExt, OpenOptionsExt, fchown},
    },
    path::{Path, PathBuf},
};

use rustix::fs::{Access, AtFlags, CWD, OFlags, access, linkat};

use super::{CommandError, failed};

/// A file that is being written. If it is dropped, the one at its path stays as it was.
pub(super) struct Draft {
    pub(super) file: File,
    path: PathBuf,
    /// Its name before it gets the right one. Programs that read a whole folder skip names with a dot in front.
    hidden: PathBuf,
    /// Some file systems have no files without a name.
    is_named: bool,
    /// Whether it is copied to its path, because nothing can be renamed to that.
    is_copied: bool,
}

impl Draft {
    /// Begins a file that replaces whatever is at `path`, also a link.
    pub(super) fn new(path: &Path, mode: u32) -> io::Result<Self> {
        Self::in_folder(folder_of(path), path, mode)
    }

    /// Begins a file that a user has named. A link is followed, and a file that is there keeps its owner and mode.
    pub(super) fn for_user(path: &Path) -> io::Result<Self> {
        let Ok(before) = fs::metadata(path) else { return Self::new(path, 0o666) };
        if before.is_dir() {
            return Err(io::ErrorKind::IsADirectory.into());
        }
        access(path, Access::WRITE_OK)?;
        let path = fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
        // Such as `/dev/stdout`.
        if !before.is_file() || access(folder_of(&path), Access::WRITE_OK).is_err() {
            let mut draft = Self::in_folder(&env::temp_dir(), &path, 0o600)?;
            draft.is_copied = true;
            return Ok(draft);
        }
        let draft = Self::new(&path, 0o600)?;
        // Only root may give a file away.
        let _kept = fchown(&draft.file, Some(before.uid()), Some(before.gid()));
        draft.file.set_permissions(before.permissions())?;
        Ok(draft)
    }

    fn in_folder(folder: &Path, path: &Path, mode: u32) -> io::Result<Self> {
        let hidden = folder.join(format!(".keyviz-fanout-{}", uuid::Uuid::new_v4().simple()));
        let options = File::options().read(true).write(true).mode(mode).clone();
        let unnamed = options.clone().custom_flags(OFlags::TMPFILE.bits().cast_signed()).open(folder);
        let unnamed = unnamed.ok().filter(|file| descriptor(file).exists());
        let is_named = unnamed.is_none();
        let file = unnamed.map_or_else(|| options.clone().create_new(true).open(&hidden), Ok)?;
        Ok(Self { file, path: path.to_owned(), hidden, is_named, is_copied: false })
    }

    /// Gives the file its name.
    pub(super) fn finish(mut self) -> io::Result<()> {
        if self.is_copied {
            self.file.rewind()?;
            return io::copy(&mut self.file, &mut File::create(&self.path)?).map(drop);
        }
        self.file.sync_all()?;
        if !self.is_named {
            linkat(CWD, descriptor(&self.file), CWD, &self.hidden, AtFlags::SYMLINK_FOLLOW)?;
        }
        fs::rename(&self.hidden, &self.path)
    }
}

impl Drop for Draft {
    fn drop(&mut self) {
        let _removed = fs::remove_file(&self.hidden);
    }
}

/// The error of a command that could not write to `path`.
pub(super) fn not_written<E: Into<io::Error>>(path: &Path) -> impl Fn(E) -> CommandError {
    move |error| failed(format!("can't write {}: {}", path.display(), error.into()))
}

fn folder_of(path: &Path) -> &Path {
    path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

fn descriptor(file: &File) -> PathBuf {
    format!("/proc/self/fd/{}", file.as_raw_fd()).into()
}

#[cfg(test)]
mod tests {
    use std::{
        io::Write,
        os::unix::fs::{PermissionsExt, symlink},
    };

    use super::*;

    #[test]
    fn a_file_is_replaced_only_when_the_new_one_is_finished_and_keeps_its_mode_and_its_links() {
        let folder = tempfile::tempdir().unwrap();
        let [file, link] = ["incident.json", "link"].map(|name| folder.path().join(name));
        fs::write(&file, "good").unwrap();
        fs::set_permissions(&file, fs::Permissions::from_mode(0o640)).unwrap();
        symlink(&file, &link).unwrap();
        for (is_finished, expected) in [(false, "good"), (true, "new")] {
            let mut draft = Draft::for_user(&link).unwrap();
            draft.file.write_all(b"new").unwrap();
            if is_finished {
                draft.finish().unwrap();
            } else {
                drop(draft);
            }
            assert_eq!(fs::read_to_string(&file).unwrap(), expected);
            assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 2);
        }
        assert_eq!(fs::metadata(&file).unwrap().mode() & 0o777, 0o640);
    }
}
