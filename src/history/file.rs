//! The file of the history: an `SQLite` database. `schema.sql` describes its tables.

use std::{
    collections::{BTreeMap, HashSet},
    fs::{self, File},
    io, mem,
    os::unix::fs::{MetadataExt, OpenOptionsExt},
    path::{Path, PathBuf},
    sync::Arc,
    thread,
    time::Duration,
};

use rusqlite::{Connection, ErrorCode, OpenFlags, OptionalExtension, TransactionBehavior, params};
use url::Url;

use super::{
    COLUMNS_PER_PART, MIN_FREE, TIMES,
    codec::{Packed, Unreadable},
    ranges::Ranges,
    retention::Retention,
    space::{Reserve, free_bytes},
    upkeep::start_of_part,
};
use crate::{
    matrix::{Series, Table},
    nodes::Node,
    words::words,
};

/// The version of the tables. A file with a higher one was written by a newer program.
const VERSION: i64 = 1;

const FILE: &str = "history.db";

words! {
    /// What a part of the history counts.
    #[derive(PartialOrd, Ord)]
    pub(crate) enum Counted {
        /// Reads of key ranges.
        Reads = "reads",
        /// Writes to key ranges.
        Writes = "writes",
        /// Bytes read from key ranges.
        ReadBytes = "read_bytes",
        /// Bytes written to key ranges.
        WriteBytes = "write_bytes",
        /// Writes to user keys. Only the hottest keys are counted.
        Keys = "keys",
        /// The same writes by [key pattern](crate::patterns). All sampled keys are counted.
        Patterns = "patterns",
        /// The attempts to write a hot key beyond its requests, because writes collided.
        Repeated = "repeated",
        /// How many windows of the keys have their total from the nodes' metrics, and how many only from samples.
        Measured = "measured",
        /// Requests by command, result and time. See [`commands`](crate::commands).
        Commands = "commands",
        /// What requests cost, and how the nodes are doing. See [`signals`](crate::signals).
        Health = "health",
    }
}

impl Counted {
    /// The series with user keys. One daemon asks the nodes for them, and only with `history.hot_keys`.
    pub(crate) const OF_KEYS: [Self; 4] = [Self::Keys, Self::Patterns, Self::Repeated, Self::Measured];

    /// Whether it is one of the nodes' own series.
    pub(super) fn is_matrix(self) -> bool {
        matches!(self, Self::Reads | Self::Writes | Self::ReadBytes | Self::WriteBytes)
    }
}

impl From<Series> for Counted {
    fn from(series: Series) -> Self {
        match series {
            Series::Reads => Self::Reads,
            Series::Writes => Self::Writes,
            Series::ReadBytes => Self::ReadBytes,
            Series::WriteBytes => Self::WriteBytes,
        }
    }
}

/// Why the history can't be used.
#[derive(Debug, thiserror::Error)]
pub(crate) enum HistoryError {
    #[error("{}: {error}", folder.display())]
    Folder { folder: PathBuf, error: io::Error },
    #[error("{}: another keyviz-fanout uses this folder", .0.display())]
    InUse(PathBuf),
    #[error("{}: written by a newer version of keyviz-fanout", .0.display())]
    Newer(PathBuf),
    #[error("{}: not a history of keyviz-fanout; name another folder in history.dir", .0.display())]
    Foreign(PathBuf),
    #[error("the history: {0}")]
    Sqlite(#[from] rusqlite::Error),
    #[error("the history is damaged: {0}")]
    Damaged(String),
    #[error("can't read what another daemon has recorded: {0}")]
    Copied(String),
}

impl HistoryError {
    /// Whether the file can't be repaired.
    pub(crate) fn is_damage(&self) -> bool {
        match self {
            Self::Damaged(_) => true,
            Self::Sqlite(error) => {
                matches!(error.sqlite_error_code(), Some(ErrorCode::DatabaseCorrupt | ErrorCode::NotADatabase))
            }
            _ => false,
        }
    }

    /// Whether there was no space on the disk. `SQLite` reports some of these cases as a general I/O error.
    pub(super) fn is_about_space(&self) -> bool {
        let Self::Sqlite(error) = self else { return false };
        matches!(
            error.sqlite_error_code(),
            Some(ErrorCode::DiskFull | ErrorCode::SystemIoFailure | ErrorCode::CannotOpen)
        )
    }
}

impl From<Unreadable> for HistoryError {
    fn from(error: Unreadable) -> Self {
        Self::Damaged(error.to_string())
    }
}

/// A part that is in the file, without its counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Stored {
    pub(super) id: i64,
    /// The end of its first column, Unix milliseconds.
    pub(super) first_ms: i64,
    /// The end of its last column.
    pub(super) last_ms: i64,
    pub(super) step_ms: i64,
}

impl Stored {
    /// From a row that begins with these fields.
    pub(super) fn read(row: &rusqlite::Row<'_>) -> rusqlite::Result<Self> {
        Ok(Self { id: row.get(0)?, first_ms: row.get(1)?, last_ms: row.get(2)?, step_ms: row.get(3)? })
    }
}

/// The size on the disk in bytes, the ends of the oldest and the newest column, and the width of the newest columns.
type Facts = (u64, Option<(i64, i64)>, Option<i64>);

/// The open file.
pub(crate) struct Store {
    pub(super) db: Connection,
    pub(super) ranges: Ranges,
    /// Some descriptions of ranges may not be used any more.
    pub(super) has_unused_ranges: bool,
    /// Where each series began when nodes had nothing older.
    firsts: BTreeMap<&'static str, i64>,
    pub(super) reserve: Reserve,
    pub(super) retention: Retention,
    /// The value of `history.max_size` for which data was deleted before its time.
    pub(super) deleted_for: Option<u64>,
    pub(super) path: PathBuf,
    /// Nobody else can read the file, because there was no space for the index that processes share.
    pub(super) is_exclusive: bool,
    /// Locked as long as this process uses the folder.
    _lock: File,
}

impl Store {
    /// Opens the file in `folder`, or makes a new one. A damaged file is renamed. `damage` was found in it before.
    pub(super) fn open(folder: &Path, damage: Option<HistoryError>) -> Result<Self, HistoryError> {
        let failed = |error| HistoryError::Folder { folder: folder.to_owned(), error };
        fs::create_dir_all(folder).map_err(failed)?;
        let lock = lock(folder)?;
        let path = folder.join(FILE);
        let reserve = Reserve::beside(&path);
        // The lock file has a byte once there is a history.
        let had_history = lock.metadata().is_ok_and(|lock| lock.len() > 0);
        // A file that was cut to nothing would look like a new one. But if this program is killed very early, the file is
        // also empty.
        let is_cut = had_history && fs::metadata(&path).is_ok_and(|file| file.len() == 0);
        let mut is_exclusive = false;
        let found = match damage.or_else(|| is_cut.then(|| HistoryError::Damaged("it is empty".to_owned()))) {
            Some(damage) => Err(damage),
            // Even to read, SQLite needs some space on the disk.
            None => match connect(&path, false) {
                Err(error) if error.is_about_space() => {
                    let again = if reserve.use_up() { connect(&path, false) } else { Err(error) };
                    again.or_else(|error| {
                        // Some file systems have no memory that processes can share. There, it stays so.
                        is_exclusive = free_bytes(&path) < MIN_FREE;
                        if error.is_about_space() { connect(&path, true) } else { Err(error) }
                    })
                }
                opened => opened,
            },
        };
        let db = match found {
            Err(HistoryError::Sqlite(error))
                if error.sqlite_error_code() == Some(ErrorCode::NotADatabase) && !had_history =>
            {
                return Err(HistoryError::Foreign(path));
            }
            Err(error) if error.is_damage() => {
                let renamed = set_aside(&path).map_err(failed)?;
                log::error!(
                    "{} is damaged ({error}); it is now {}, and a new history begins",
                    path.display(),
                    renamed.display()
                );
                connect(&path, false)?
            }
            opened => opened?,
        };
        // If the disk is full, it is done the next time.
        let _ = lock.set_len(1);
        Ok(Self {
            db,
            ranges: Ranges::default(),
            has_unused_ranges: true,
            firsts: BTreeMap::new(),
            reserve,
            retention: Retention::default(),
            deleted_for: None,
            path,
            is_exclusive,
            _lock: lock,
        })
    }

    /// Runs `work` in a transaction.
    pub(super) fn change<T>(
        &mut self,
        work: impl FnOnce(&mut Writer<'_>) -> Result<T, HistoryError>,
    ) -> Result<T, HistoryError> {
        // Only a commit proves that new ranges are in the file. After an error or a panic, none are known.
        let mut ranges = mem::take(&mut self.ranges);
        let transaction = self.db.transaction_with_behavior(TransactionBehavior::Immediate)?;
        let result = work(&mut Writer { db: &transaction, ranges: &mut ranges })?;
        transaction.commit()?;
        self.ranges = ranges;
        Ok(result)
    }

    /// Stores columns of `step_ms` milliseconds, and that each of `nodes` is recorded up to a time. Either all of this is
    /// stored or nothing.
    pub(crate) fn add(
        &mut self,
        counted: Counted,
        step_ms: i64,
        table: &Table,
        nodes: &[(u32, Arc<Node>, i64)],
    ) -> Result<(), HistoryError> {
        let possible: Vec<i64> = table.ends.iter().copied().filter(|end| TIMES.contains(end)).collect();
        self.change(|writer| {
            for columns in possible.chunk_by(|&a, &b| start_of_part(a, step_ms) == start_of_part(b, step_ms)) {
                writer.insert(counted, step_ms, &table.only(columns[0]..columns[columns.len() - 1] + 1))?;
            }
            nodes.iter().try_for_each(|(number, node, until)| writer.set_recorded(counted, *number, node, *until))
        })
    }

    /// Notes that nodes have nothing from before `first`, where the history begins.
    pub(crate) fn set_first(&mut self, counted: Counted, first: i64) {
        self.firsts.insert(counted.as_str(), first);
    }

    /// Whether nodes have nothing from before this time.
    pub(crate) fn is_first(&self, counted: Counted, first: i64) -> bool {
        self.firsts.get(counted.as_str()) == Some(&first)
    }

    /// Since when everything is recorded that nodes counted, Unix milliseconds. What was before is deleted, or was never there.
    pub(crate) fn complete_since(&self, counted: Counted) -> Result<Option<i64>, HistoryError> {
        let part = format!("{COLUMNS_PER_PART} * step_ms");
        let oldest =
            format!("SELECT min((first_ms - 1) / ({part}) * {part}) FROM part WHERE series = ?1 AND last_ms > ?2");
        let shown = params![counted.as_str(), self.hidden_until_ms()];
        Ok(self.db.prepare_cached(&oldest)?.query_row(shown, |row| row.get(0))?)
    }

    /// The end of the oldest and of the newest column, Unix milliseconds. `None` if nothing is stored. The health of nodes does
    /// not count, because it is recorded even while none answers.
    pub(crate) fn times(&self) -> Result<Option<(i64, i64)>, HistoryError> {
        let mut select = self
            .db
            .prepare_cached("SELECT min(first_ms), max(last_ms) FROM part WHERE last_ms > ?1 AND series != 'health'")?;
        let times =
            select.query_row([self.hidden_until_ms()], |row| Ok(row.get::<_, Option<i64>>(0)?.zip(row.get(1)?)))?;
        Ok(times)
    }

    /// How much time is recorded, milliseconds. Gaps don't count.
    pub(crate) fn covered_ms(&self) -> Result<i64, HistoryError> {
        let parts = "SELECT first_ms - step_ms, last_ms FROM part WHERE series = ?1 AND last_ms > ?2 ORDER BY first_ms";
        let mut select = self.db.prepare_cached(parts)?;
        let parts = select.query_map(params![Counted::Writes.as_str(), self.hidden_until_ms()], |row| {
            Ok((row.get(0)?, row.get(1)?))
        })?;
        let (mut covered, mut until) = (0, i64::MIN);
        for part in parts {
            let (from, to): (i64, i64) = part?;
            covered += (to - from.max(until)).max(0);
            until = until.max(to);
        }
        Ok(covered)
    }

    /// The end of the newest column of a series.
    pub(crate) fn newest(&self, counted: Counted) -> Result<Option<i64>, HistoryError> {
        let newest = "SELECT max(last_ms) FROM part WHERE series = ?1";
        Ok(self.db.prepare_cached(newest)?.query_row([counted.as_str()], |row| row.get(0))?)
    }

    /// The width of the newest columns, milliseconds.
    pub(crate) fn step_ms(&self, counted: Counted) -> Result<Option<i64>, HistoryError> {
        let newest = "SELECT step_ms FROM part WHERE series = ?1 ORDER BY first_ms DESC, last_ms DESC LIMIT 1";
        Ok(self.db.prepare_cached(newest)?.query_row([counted.as_str()], |row| row.get(0)).optional()?)
    }

    /// Reads one part into `table`. If only some rows are `wanted`, the others are left out.
    pub(super) fn read(
        &mut self,
        part: Stored,
        table: &mut Table,
        wanted: Option<&HashSet<u32>>,
    ) -> Result<(), HistoryError> {
        Writer { db: &self.db, ranges: &mut self.ranges }.read(part, table, wanted)
    }

    /// What `status` shows.
    pub(crate) fn facts(&self) -> Result<Facts, HistoryError> {
        Ok((self.disk_bytes(), self.times()?, self.step_ms(Counted::Writes)?))
    }
}

/// Reads and writes parts.
pub(super) struct Writer<'a> {
    pub(super) db: &'a Connection,
    pub(super) ranges: &'a mut Ranges,
}

impl Writer<'_> {
    /// Replaces `table` by a part. To use the same table for many parts saves time, because it keeps its memory. If only some
    /// rows are `wanted`, the others are left out.
    pub(super) fn read(
        &mut self,
        part: Stored,
        table: &mut Table,
        wanted: Option<&HashSet<u32>>,
    ) -> Result<(), HistoryError> {
        let (packed, checksum) = Packed::read(self.db, part.id)?;
        let ranges = packed.unpack(part.step_ms, checksum, table, wanted)?;
        for (row, id) in table.rows.iter_mut().zip(ranges) {
            *row = self.range(id)?;
        }
        Ok(())
    }

    /// Stores a table as one part.
    pub(super) fn insert(&mut self, counted: Counted, step_ms: i64, table: &Table) -> Result<(), HistoryError> {
        let (Some(first), Some(last)) = (table.ends.first(), table.ends.last()) else { return Ok(()) };
        let ranges = table.rows.iter().map(|meta| self.range_id(meta)).collect::<Result<Vec<_>, _>>()?;
        let packed = Packed::new(table, step_ms, &ranges)?;
        let total = i64::try_from(table.total()).unwrap_or(i64::MAX);
        let rows = i64::try_from(table.rows.len()).unwrap_or(i64::MAX);
        let mut insert = self.db.prepare_cached(
            "INSERT INTO part (series, first_ms, last_ms, step_ms, rows, total, columns, notes, ranges, marks, counts, crc)
             VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10, ?11, ?12)",
        )?;
        let Packed { columns, notes, ranges, marks, counts } = &packed;
        let crc = packed.checksum();
        insert.execute(params![
            counted.as_str(),
            first,
            last,
            step_ms,
            rows,
            total,
            columns,
            notes,
            ranges,
            marks,
            counts,
            crc
        ])?;
        Ok(())
    }

    pub(super) fn delete(&self, part: Stored) -> Result<(), HistoryError> {
        self.db.prepare_cached("DELETE FROM part WHERE id = ?1")?.execute([part.id])?;
        Ok(())
    }
}

/// Makes sure that only this process uses the folder. Waits a moment, because requests in flight may still use the
/// history that was open before.
fn lock(folder: &Path) -> Result<File, HistoryError> {
    let failed = |error| HistoryError::Folder { folder: folder.to_owned(), error };
    let lock = File::options().create(true).truncate(false).write(true).open(folder.join("lock")).map_err(failed)?;
    for _ in 0..10 {
        match lock.try_lock() {
            Ok(()) => return Ok(lock),
            Err(fs::TryLockError::WouldBlock) => thread::sleep(Duration::from_millis(100)),
            Err(fs::TryLockError::Error(error)) => return Err(failed(error)),
        }
    }
    Err(HistoryError::InUse(folder.to_owned()))
}

/// Which file this is. Another one at the same path has another identity. `None` if there is none.
pub(super) fn identity(path: &Path) -> Option<(u64, u64)> {
    fs::metadata(path).ok().map(|file| (file.dev(), file.ino()))
}

/// Opens the database. A new one gets its tables.
fn connect(path: &Path, is_exclusive: bool) -> Result<Connection, HistoryError> {
    // It may have user keys, so it is only for this user.
    let failed = |error| HistoryError::Folder { folder: path.to_owned(), error };
    File::options().create(true).append(true).mode(0o600).open(path).map_err(failed)?;
    let db = Connection::open(path)?;
    db.busy_timeout(Duration::from_secs(1))?;
    if is_exclusive {
        db.pragma_update(None, "locking_mode", "EXCLUSIVE")?;
    }
    let count = |tables: &str| {
        let sql = format!("SELECT count(*) FROM sqlite_schema {tables}");
        db.query_row(&sql, [], |row| row.get::<_, i64>(0))
    };
    let is_new = count("")? == 0;
    // The database of another program must stay as it is.
    if !is_new && count("WHERE type = 'table' AND name IN ('part', 'recorded', 'range')")? < 3 {
        return Err(HistoryError::Foreign(path.to_owned()));
    }
    if is_new {
        // This must come first. Later, it has no effect. And it writes, which fails if the disk is full.
        db.pragma_update(None, "auto_vacuum", "INCREMENTAL")?;
    }
    db.pragma_update(None, "journal_mode", "WAL")?;
    // Otherwise, a power cut could lose hours.
    db.pragma_update(None, "synchronous", "FULL")?;
    // The log may have 1 MiB. So the reserve is large enough to move it into the file.
    db.pragma_update(None, "wal_autocheckpoint", 256)?;
    if is_new {
        db.execute_batch(&format!(
            "BEGIN IMMEDIATE; {} PRAGMA user_version = {VERSION}; COMMIT;",
            include_str!("schema.sql")
        ))?;
    }
    let version: i64 = db.pragma_query_value(None, "user_version", |row| row.get(0))?;
    if version > VERSION { Err(HistoryError::Newer(path.to_owned())) } else { Ok(db) }
}

/// Opens the file in `folder` without changing anything there, whether a daemon uses it or not.
pub(super) fn open_to_read(folder: &Path) -> Result<Connection, HistoryError> {
    let path = std::path::absolute(folder.join(FILE)).unwrap_or_default();
    let mut url = Url::from_file_path(&path).map_err(|()| HistoryError::Foreign(path.clone()))?;
    // Otherwise, SQLite would make the log, and the daemon might not be allowed to write to it.
    url.set_query(Some("immutable=1").filter(|_| !path.with_extension("db-wal").exists()));
    let db = Connection::open_with_flags(url.as_str(), OpenFlags::SQLITE_OPEN_READ_ONLY | OpenFlags::SQLITE_OPEN_URI)?;
    db.busy_timeout(Duration::from_secs(1))?;
    Ok(db)
}

/// The size of the file in `folder`, without its log. Bytes.
pub(crate) fn file_size(folder: &Path) -> Option<u64> {
    fs::metadata(folder.join(FILE)).ok().map(|file| file.len())
}

/// Looks for damage in the whole file. This takes about as long as reading it, which can be minutes. Therefore it has a
/// connection of its own, so that nobody must wait. It ends early if `is_needed` says so.
pub(super) fn check(path: &Path, is_needed: impl Fn() -> bool) -> Result<(), HistoryError> {
    let db = Connection::open_with_flags(path, OpenFlags::SQLITE_OPEN_READ_ONLY | OpenFlags::SQLITE_OPEN_NO_MUTEX)?;
    db.busy_timeout(Duration::from_secs(1))?;
    let found: String = db.query_row("PRAGMA integrity_check(1)", [], |row| row.get(0))?;
    if found != "ok" {
        return Err(HistoryError::Damaged(found));
    }
    // One part at a time: as long as a statement reads, the log of the database can't be emptied.
    let (mut next, mut last) = (db.prepare("SELECT min(id) FROM part WHERE id > ?1")?, i64::MIN);
    while is_needed()
        && let Some(id) = next.query_row([last], |row| row.get(0))?
    {
        // It may have been deleted meanwhile.
        if let Some((packed, checksum)) = Packed::read(&db, id).optional()?
            && packed.checksum() != checksum
        {
            return Err(Unreadable::Checksum.into());
        }
        last = id;
    }
    Ok(())
}

/// Renames a damaged database. Returns its new path.
fn set_aside(path: &Path) -> io::Result<PathBuf> {
    let at = jiff::Timestamp::now().strftime("%Y%m%dT%H%M%SZ").to_string();
    let renamed = path.with_extension(format!("db.damaged-{at}"));
    for suffix in ["-wal", "-shm"] {
        let with_suffix = |path: &Path| PathBuf::from(format!("{}{suffix}", path.display()));
        match fs::rename(with_suffix(path), with_suffix(&renamed)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
    }
    fs::rename(path, &renamed)?;
    Ok(renamed)
}
