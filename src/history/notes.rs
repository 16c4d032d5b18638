//! Stores the notes of people, such as "Deployed 4.2".
//!
//! A note is an event, with its text in the column `node` and its number as `rowid`. So a file of a released version needs no new
//! table, which could not be made on a full disk, and that version still finds its notes.

use std::{collections::HashMap, ops::Range};

use rusqlite::{Connection, params};

use super::{
    file::{HistoryError, Store},
    note_set::{Entry, NoteSet, UserNote},
};

/// The notes in the file, and the row of each entry.
struct StoredNotes {
    set: NoteSet,
    rows: HashMap<Entry, i64>,
}

impl StoredNotes {
    fn read(db: &Connection) -> Result<Self, HistoryError> {
        let select = "SELECT rowid, unix_ms, node, event FROM event WHERE event IN ('note', 'deleted', 'number')";
        let mut select = db.prepare_cached(select)?;
        let all = select.query_map([], |row| Ok((row.get(0)?, row.get(1)?, row.get(2)?, row.get(3)?)))?;
        let all: Vec<(i64, i64, String, String)> = all.collect::<Result<_, _>>()?;
        let (numbers, notes): (Vec<_>, Vec<_>) = all.into_iter().partition(|(.., event)| event == "number");
        let number = |(_, unix_ms, text, _): (i64, i64, String, String)| {
            let (row, number) = text.split_once(' ')?;
            Some(((row.parse().ok()?, unix_ms), number.parse().ok()?))
        };
        let numbers: HashMap<(i64, i64), i64> = numbers.into_iter().filter_map(number).collect();
        let mut stored = Self { set: NoteSet::default(), rows: HashMap::new() };
        for (row, unix_ms, text, event) in notes {
            let is_deleted = event == "deleted";
            let checksum = if is_deleted { text.parse().unwrap_or_default() } else { crc32fast::hash(text.as_bytes()) };
            let number = numbers.get(&(row, unix_ms)).copied().unwrap_or(row);
            stored.rows.insert(Entry { unix_ms, checksum, number }, row);
            stored.set.insert(UserNote { id: number, unix_ms, text }, is_deleted);
        }
        Ok(stored)
    }

    fn write(&self, db: &Connection, entry: Entry, text: Option<String>) -> Result<(), HistoryError> {
        let Entry { unix_ms, checksum, number } = entry;
        let (text, event) = text.map_or_else(|| (checksum.to_string(), "deleted"), |text| (text, "note"));
        if let Some(row) = self.rows.get(&entry) {
            db.execute("UPDATE event SET node = ?2, event = ?3 WHERE rowid = ?1", params![row, text, event])?;
            return Ok(());
        }
        let mut insert =
            db.prepare_cached("INSERT OR IGNORE INTO event (rowid, unix_ms, node, event) VALUES (?1, ?2, ?3, ?4)")?;
        if insert.execute(params![number, unix_ms, text, event])? == 0 {
            // Something else has this row, so one more event tells the number.
            insert.execute(params![None::<i64>, unix_ms, text, event])?;
            insert.execute(params![None::<i64>, unix_ms, format!("{} {number}", db.last_insert_rowid()), "number"])?;
        }
        Ok(())
    }
}

/// How many notes are about the time before this one.
pub(super) fn count_before(db: &Connection, unix_ms: i64) -> Result<usize, HistoryError> {
    Ok(StoredNotes::read(db)?.set.listed(&(0..unix_ms)).len())
}

impl Store {
    /// The notes about this time, the oldest first.
    pub(crate) fn notes(&self, times: &Range<i64>) -> Result<Vec<UserNote>, HistoryError> {
        Ok(StoredNotes::read(&self.db)?.set.listed(&(times.start.max(self.kept_from_ms())..times.end)))
    }

    /// All notes within the retention, and their tombstones.
    pub(crate) fn note_set(&self) -> Result<NoteSet, HistoryError> {
        let mut kept = NoteSet::default();
        kept.merge(&StoredNotes::read(&self.db)?.set, self.kept_from_ms());
        Ok(kept)
    }

    /// Stores what `edit` changes, all of it or nothing.
    pub(crate) fn edit_notes<T>(&mut self, edit: impl FnOnce(&mut NoteSet) -> T) -> Result<T, HistoryError> {
        let stored = StoredNotes::read(&self.db)?;
        let mut set = stored.set.clone();
        let result = edit(&mut set);
        let news = set.news_for(&stored.set).0;
        // Daemons compare their notes all the time, also on a full disk.
        if !news.is_empty() {
            self.change(|writer| news.into_iter().try_for_each(|(entry, text)| stored.write(writer.db, entry, text)))?;
        }
        Ok(result)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::{History, TIMES};

    #[test]
    fn notes_with_the_same_number_are_read_as_they_were_stored() {
        let folder = tempfile::tempdir().unwrap();
        let history = History::open(folder.path(), None).unwrap();
        let mut store = history.store();
        for (number, text) in [(1, "a"), (1, "b"), (2, "c"), (3, "d"), (1 << 50, "e")] {
            store.edit_notes(|notes| notes.add(number, 1000, text.to_owned())).unwrap();
        }
        let delete = |notes: &mut NoteSet| {
            assert!(notes.delete(notes.find(1000, "b").unwrap().id) && notes.delete(2));
            notes.clone()
        };
        assert_eq!(store.edit_notes(delete).unwrap(), store.note_set().unwrap());
        let texts: Vec<_> = store.notes(&TIMES).unwrap().into_iter().map(|note| note.text).collect();
        assert_eq!(texts, ["d", "e", "a"]);
    }
}
