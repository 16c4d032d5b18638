//! Keeps the history within `history.max_size`, and gives the space of deleted data back to the disk.
//!
//! `SQLite` needs space even to delete: it first writes what changes into its log. So on a full disk, the history could never
//! become smaller. Therefore a second file holds some space, which is given up when it is needed for that.

use std::{
    fs::{self, File},
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use rustix::fs::{FallocateFlags, fallocate, statvfs};

use super::{
    MIN_FREE,
    file::{HistoryError, Store},
    upkeep::end_of_part,
};

/// The log can have a bit more than 1 MiB. To empty it, the file may have to grow by as much.
const RESERVE: u64 = 2 << 20;

/// Small histories have a smaller reserve: this part of `history.max_size`.
const PART_FOR_RESERVE: u64 = 8;

/// The disk must have so many times the reserve. The last space of a disk belongs to others.
const FREE_FACTOR: u64 = 4;

/// Pages that are given back in one transaction: 8 MB. If the disk is nearly full, it is so many that the log has place for
/// them twice. So there is more space for each next transaction.
const PAGES_AT_ONCE: u64 = 2000;
const MIN_PAGES_AT_ONCE: u64 = 20;
const PAGE: u64 = 4096;

/// Most parts that are deleted in one transaction. This hardly needs space: the pages of a deleted part are not written.
const PARTS_AT_ONCE: i64 = 256;

/// Nobody can read meanwhile, so the rest must wait for the next time.
const MAX_TIME: Duration = Duration::from_millis(200);

/// A file that only holds space.
#[derive(Debug)]
pub(super) struct Reserve(PathBuf);

impl Reserve {
    pub(super) fn beside(database: &Path) -> Self {
        Self(database.with_extension("db-reserve"))
    }

    /// Gives up the space. Returns whether there was any.
    pub(super) fn use_up(&self) -> bool {
        fs::remove_file(&self.0).is_ok()
    }

    /// Takes the space again, if the disk has enough.
    fn renew(&self, max_size: u64) {
        let wanted = RESERVE.min(max_size / PART_FOR_RESERVE);
        if self.bytes() == wanted || free_bytes(&self.0) < wanted.saturating_mul(FREE_FACTOR) {
            return;
        }
        self.use_up();
        // Some file systems can't do this. Then there is no reserve.
        let taken = File::create(&self.0).map(|file| fallocate(&file, FallocateFlags::empty(), 0, wanted));
        if !matches!(taken, Ok(Ok(()))) {
            self.use_up();
        }
    }

    fn bytes(&self) -> u64 {
        length(&self.0)
    }
}

impl Store {
    /// Deletes what ended before `oldest`, and the oldest data above `max_size`. Returns whether there may be more to do.
    pub(super) fn free(&mut self, oldest: i64, max_size: u64) -> Result<bool, HistoryError> {
        let mut result = self.free_some(oldest, max_size);
        if result.as_ref().is_err_and(HistoryError::is_about_space) && self.reserve.use_up() {
            self.empty_log()?;
            result = self.free_some(oldest, max_size);
        }
        if matches!(result, Ok(false)) {
            self.reserve.renew(max_size);
        }
        result
    }

    /// Whether this value of `history.max_size` has deleted data that `history.keep` would have kept.
    pub(crate) fn is_limited_by(&self, max_size: u64) -> bool {
        self.deleted_for == Some(max_size)
    }

    fn free_some(&mut self, oldest: i64, max_size: u64) -> Result<bool, HistoryError> {
        let started = Instant::now();
        // What is free in the file is used again. Without this distance, the limit would be reached again at once.
        let data_max = max_size - max_size / 16 - RESERVE.min(max_size / PART_FOR_RESERVE);
        loop {
            let excess = self.used_bytes()?.saturating_sub(data_max);
            // This takes long in a large file, so it is done when it may be enough.
            if self.has_unused_ranges && (1..data_max / 16).contains(&excess) {
                self.forget_ranges()?;
                continue;
            }
            if !self.delete_oldest(oldest, excess)? {
                break;
            }
            self.has_unused_ranges = true;
            self.deleted_for = Some(max_size).filter(|_| excess > 0).or(self.deleted_for);
            if started.elapsed() > MAX_TIME {
                return Ok(true);
            }
        }
        // A few free pages are soon needed again.
        while self.pragma("freelist_count")? > self.pragma("page_count")? / 4 || self.disk_bytes() > max_size {
            let free = self.pragma("freelist_count")?;
            self.give_back_pages()?;
            self.empty_log()?;
            // A database that was restored from its text can't give back pages.
            if self.pragma("freelist_count")? >= free {
                break;
            }
            if started.elapsed() > MAX_TIME {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Deletes some of the oldest parts: those of times that ended before `oldest`, and about `excess` bytes. All parts of the
    /// same time go together. So what is left is complete, and only what nodes have from before must be added to it.
    fn delete_oldest(&self, oldest: i64, excess: u64) -> Result<bool, HistoryError> {
        let mut parts = self.db.prepare_cached(
            "SELECT last_ms, step_ms, length(columns) + length(notes) + length(ranges) + length(marks) + length(counts)
             FROM part ORDER BY last_ms LIMIT ?1",
        )?;
        let mut parts = parts.query([PARTS_AT_ONCE])?;
        let (mut deleted, mut last) = (0, None);
        while let Some(part) = parts.next()? {
            let end = end_of_part(part.get(0)?, part.get(1)?);
            if end >= oldest && deleted >= excess {
                break;
            }
            deleted += part.get::<_, i64>(2)?.unsigned_abs();
            last = last.max(Some(end));
        }
        drop(parts);
        let Some(last) = last else { return Ok(false) };
        self.db.prepare_cached("DELETE FROM part WHERE last_ms <= ?1")?.execute([last])?;
        Ok(true)
    }

    fn give_back_pages(&self) -> Result<(), HistoryError> {
        let pages = (free_bytes(&self.path) / PAGE / 2).clamp(MIN_PAGES_AT_ONCE, PAGES_AT_ONCE);
        // Each row that is read gives back one page.
        let mut vacuum = self.db.prepare_cached(&format!("PRAGMA incremental_vacuum({pages})"))?;
        let mut rows = vacuum.query([])?;
        while rows.next()?.is_some() {}
        Ok(())
    }

    /// Moves everything from the log into the file. Only then does the file become smaller.
    fn empty_log(&self) -> Result<(), HistoryError> {
        Ok(self.db.query_row("PRAGMA wal_checkpoint(TRUNCATE)", [], |_| Ok(()))?)
    }

    /// The size of the data, bytes. The file can be larger.
    fn used_bytes(&self) -> Result<u64, HistoryError> {
        let pages = self.pragma("page_count")? - self.pragma("freelist_count")?;
        Ok((pages * self.pragma("page_size")?).unsigned_abs())
    }

    /// What the history takes on the disk, with the log and the reserve.
    pub(super) fn disk_bytes(&self) -> u64 {
        length(&self.path) + length(&self.path.with_extension("db-wal")) + self.reserve.bytes()
    }

    fn pragma(&self, name: &str) -> Result<i64, HistoryError> {
        Ok(self.db.pragma_query_value(None, name, |row| row.get(0))?)
    }
}

/// The free space of the disk that has this file. Zero if it is not known.
pub(super) fn free_bytes(path: &Path) -> u64 {
    let folder = path.parent().unwrap_or(path);
    statvfs(folder).map_or(0, |disk| disk.f_bavail.saturating_mul(disk.f_frsize))
}

/// `false` if that is not known: some file systems tell no sizes.
pub(super) fn is_disk_full(path: &Path) -> bool {
    statvfs(path.parent().unwrap_or(path))
        .is_ok_and(|disk| disk.f_blocks > 0 && disk.f_bavail.saturating_mul(disk.f_frsize) < MIN_FREE)
}

/// Whether the disk has space for more than new windows. These get 64 MiB, a week of 1,024 busy ranges, or a quarter of a small disk.
pub(super) fn has_spare_space(path: &Path) -> bool {
    let disk = statvfs(path.parent().unwrap_or(path)).map_or(0, |disk| disk.f_blocks.saturating_mul(disk.f_frsize));
    free_bytes(path) > (disk / 4).min(64 << 20)
}

fn length(path: &Path) -> u64 {
    fs::metadata(path).map_or(0, |file| file.size())
}
