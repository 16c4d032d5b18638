//! The notes of people as a set with tombstones. No I/O.
//!
//! Each time that somebody writes a note, the set gets an entry with a new number. To delete a note turns the entries that are known
//! at that moment into tombstones. So [`NoteSet::merge`] gives the same result in any order and any number of times, and a note that
//! is written again stays, whatever other daemons have deleted meanwhile.

use std::{
    collections::{BTreeMap, HashMap, HashSet},
    ops::Range,
};

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::TIMES;

/// Ids are in this range, because JavaScript can't tell larger numbers apart.
pub(crate) const NOTE_IDS: Range<i64> = 1..1 << 53;

/// What somebody did, and when.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct UserNote {
    pub(crate) id: i64,
    pub(crate) unix_ms: i64,
    pub(crate) text: String,
}

/// Notes as JSON.
#[derive(Debug, Default, Serialize, Deserialize)]
#[expect(clippy::struct_field_names, reason = "the HTTP API has this name")]
pub(crate) struct Notes {
    pub(crate) notes: Vec<UserNote>,
    /// Whether the caller may add and delete notes.
    #[serde(default)]
    pub(crate) may_write: bool,
    /// The tombstones. Only other daemons get them. Of each text, there is only the checksum.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) deleted: Vec<UserNote>,
    /// Whether these are all entries of a [`NoteSet`]. Daemons of 0.1.0 have none.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_set: bool,
}

/// One time that somebody wrote a note. The number alone is not enough: version 0.1.0 counted from 1 on each host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Entry {
    pub(super) unix_ms: i64,
    pub(super) checksum: u32,
    pub(super) number: i64,
}

impl Entry {
    /// Entries with the same time and text are one note.
    fn note(&self) -> (i64, u32) {
        (self.unix_ms, self.checksum)
    }

    /// The id if another note has the same number. It is above all numbers that come from a clock.
    fn other_id(&self) -> i64 {
        let hash = Sha256::digest(format!("{} {} {}", self.unix_ms, self.checksum, self.number));
        hash.iter().take(6).fold(0, |id, byte| id << 8 | i64::from(*byte)) | 1 << 52
    }
}

/// The text of each entry. `None` is a tombstone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct NoteSet(pub(super) BTreeMap<Entry, Option<String>>);

impl NoteSet {
    /// Adds a note, and returns it. `number` must be new. If the same note is there already, it keeps its id.
    pub(crate) fn add(&mut self, number: i64, unix_ms: i64, text: String) -> UserNote {
        self.insert(UserNote { id: number, unix_ms, text: text.clone() }, false);
        self.find(unix_ms, &text).unwrap_or(UserNote { id: number, unix_ms, text })
    }

    /// The note with this time and text.
    pub(crate) fn find(&self, unix_ms: i64, text: &str) -> Option<UserNote> {
        self.listed(&(unix_ms..unix_ms.saturating_add(1))).into_iter().find(|note| note.text == text)
    }

    /// Adds one entry as another daemon sent it. Impossible ones are left out.
    pub(crate) fn insert(&mut self, UserNote { id, unix_ms, text }: UserNote, is_deleted: bool) {
        let checksum = if is_deleted { text.parse().ok() } else { Some(crc32fast::hash(text.as_bytes())) };
        if let Some(checksum) = checksum.filter(|_| NOTE_IDS.contains(&id) && TIMES.contains(&unix_ms)) {
            self.join(Entry { unix_ms, checksum, number: id }, (!is_deleted).then_some(text));
        }
    }

    /// A tombstone wins.
    fn join(&mut self, entry: Entry, text: Option<String>) {
        if text.is_none() || !self.0.contains_key(&entry) {
            self.0.insert(entry, text);
        }
    }

    /// Returns whether there was such a note.
    pub(crate) fn delete(&mut self, id: i64) -> bool {
        let entry = self.with_id(id);
        entry.inspect(|entry| self.delete_note(entry.note())).is_some()
    }

    /// A daemon of 0.1.0 deletes a note again and again if it has once seen it deleted. So its request counts only the first time.
    pub(crate) fn delete_once(&mut self, id: i64) {
        let is_first =
            |entry: &Entry| !self.0.iter().any(|(other, text)| other.note() == entry.note() && text.is_none());
        if let Some(entry) = self.with_id(id).filter(is_first) {
            self.delete_note(entry.note());
        }
    }

    fn with_id(&self, id: i64) -> Option<Entry> {
        self.alive().find(|(known, ..)| *known == id).map(|(_, entry, _)| *entry)
    }

    fn delete_note(&mut self, note: (i64, u32)) {
        self.0.iter_mut().filter(|(entry, _)| entry.note() == note).for_each(|(_, text)| *text = None);
    }

    /// Adds all entries of `other` from `oldest` on, Unix milliseconds.
    pub(crate) fn merge(&mut self, other: &Self, oldest: i64) {
        for (entry, text) in other.0.iter().filter(|(entry, _)| entry.unix_ms >= oldest) {
            self.join(*entry, text.clone());
        }
    }

    /// The same for a daemon of 0.1.0. It has one entry for each note, so what is deleted there is deleted with all entries.
    pub(crate) fn merge_earlier(&mut self, other: &Self, oldest: i64) {
        let alive = other.notes_alive();
        for (entry, _) in other.0.iter().filter(|(entry, _)| !alive.contains(&entry.note())) {
            if self.0.get(entry).is_some_and(Option::is_some) {
                self.delete_note(entry.note());
            }
        }
        self.merge(other, oldest);
    }

    /// The entries that would change `other`.
    pub(crate) fn news_for(&self, other: &Self) -> Self {
        let is_news = |(entry, text): &(&Entry, &Option<String>)| {
            other.0.get(entry).is_none_or(|known| known.is_some() && text.is_none())
        };
        Self(self.0.iter().filter(is_news).map(|(entry, text)| (*entry, text.clone())).collect())
    }

    /// What a daemon of 0.1.0 must be told: the notes that it lacks, and its numbers of those that are deleted.
    pub(crate) fn news_for_earlier(&self, other: &Self) -> (Vec<UserNote>, Vec<i64>) {
        let (own, theirs) = (self.notes_alive(), other.notes_alive());
        let mut lacking = self.listed(&TIMES);
        lacking.retain(|note| !theirs.contains(&(note.unix_ms, crc32fast::hash(note.text.as_bytes()))));
        let is_deleted = |entry: &&Entry| self.0.contains_key(entry) && !own.contains(&entry.note());
        (lacking, other.alive().map(|(_, entry, _)| entry).filter(is_deleted).map(|entry| entry.number).collect())
    }

    /// The notes about this time, the oldest first.
    pub(crate) fn listed(&self, times: &Range<i64>) -> Vec<UserNote> {
        let mut all: Vec<_> = self.alive().filter(|(_, entry, _)| times.contains(&entry.unix_ms)).collect();
        // Numbers grow with the time, so a note keeps the id of its first entry.
        all.sort_by_key(|(id, entry, _)| (entry.unix_ms, *id));
        let mut known = HashSet::new();
        all.retain(|(_, entry, _)| known.insert(entry.note()));
        all.into_iter()
            .map(|(id, entry, text)| UserNote { id, unix_ms: entry.unix_ms, text: text.to_owned() })
            .collect()
    }

    /// All entries, for another daemon.
    pub(crate) fn to_copy(&self) -> Notes {
        let note = |(entry, text): (&Entry, &Option<String>)| {
            Some(UserNote { id: entry.number, unix_ms: entry.unix_ms, text: text.clone()? })
        };
        let notes = self.0.iter().filter_map(note).collect();
        Notes { notes, deleted: self.tombstones(&HashSet::new()), may_write: false, is_set: true }
    }

    /// The same for a daemon of 0.1.0, which would take a tombstone for the note that was written again.
    pub(crate) fn to_earlier(&self) -> Notes {
        Notes { notes: self.listed(&TIMES), deleted: self.tombstones(&self.notes_alive()), ..Notes::default() }
    }

    fn tombstones(&self, except: &HashSet<(i64, u32)>) -> Vec<UserNote> {
        let deleted = self.0.iter().filter(|(entry, text)| text.is_none() && !except.contains(&entry.note()));
        let tombstone =
            |Entry { unix_ms, checksum, number }| UserNote { id: number, unix_ms, text: checksum.to_string() };
        deleted.map(|(entry, _)| tombstone(*entry)).collect()
    }

    fn notes_alive(&self) -> HashSet<(i64, u32)> {
        self.0.iter().filter(|(_, text)| text.is_some()).map(|(entry, _)| entry.note()).collect()
    }

    /// The entries that are not deleted, with their ids. A number that two notes have is the id of neither.
    fn alive(&self) -> impl Iterator<Item = (i64, &Entry, &str)> {
        let (mut owners, mut shared) = (HashMap::new(), HashSet::new());
        for entry in self.0.keys() {
            if *owners.entry(entry.number).or_insert_with(|| entry.note()) != entry.note() {
                shared.insert(entry.number);
            }
        }
        self.0.iter().filter_map(move |(entry, text)| {
            let text = text.as_deref()?;
            Some((if shared.contains(&entry.number) { entry.other_id() } else { entry.number }, entry, text))
        })
    }
}

impl From<Notes> for NoteSet {
    fn from(Notes { notes, deleted, .. }: Notes) -> Self {
        let mut set = Self::default();
        for (all, is_deleted) in [(notes, false), (deleted, true)] {
            for note in all {
                set.insert(note, is_deleted);
            }
        }
        set
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with(notes: &[(i64, &str)]) -> NoteSet {
        let mut set = NoteSet::default();
        for (number, text) in notes {
            set.add(*number, 1000, (*text).to_owned());
        }
        set
    }

    fn texts(set: &NoteSet) -> Vec<String> {
        let mut texts: Vec<_> = set.listed(&TIMES).into_iter().map(|note| note.text).collect();
        texts.sort();
        texts
    }

    #[test]
    fn a_number_that_two_hosts_have_given_deletes_neither_note() {
        let (mut one, mut other) = (with(&[(1, "deployed"), (2, "moved")]), with(&[(1, "a test")]));
        one.merge(&other, 0);
        other.merge(&one, 0);
        assert!(!one.delete(1));
        assert_eq!(one.listed(&TIMES), other.listed(&TIMES));
        assert_eq!(one.find(1000, "moved").unwrap().id, 2);
        let id = one.find(1000, "a test").unwrap().id;
        assert!(NOTE_IDS.contains(&id) && other.delete(id) && !other.delete(1));
        assert_eq!(texts(&other), ["deployed", "moved"]);
    }

    #[test]
    fn a_note_that_is_written_again_keeps_its_id_and_outlives_a_deletion_elsewhere() {
        let (mut one, mut other) = (with(&[(5, "deployed")]), with(&[(5, "deployed")]));
        assert!(one.delete(5));
        assert_eq!(other.add(9, 1000, "deployed".to_owned()).id, 5);
        assert_eq!(texts(&other), ["deployed"]);
        one.merge(&other, 0);
        other.merge(&one, 0);
        assert_eq!((texts(&one), &one), (vec!["deployed".to_owned()], &other));
    }

    #[test]
    fn an_earlier_daemon_can_not_delete_a_note_that_was_written_again() {
        let mut own = with(&[(5, "deployed")]);
        own.delete_once(5);
        let earlier = NoteSet::from(own.to_earlier());
        assert_eq!(texts(&own), [""; 0]);
        own.add(9, 1000, "deployed".to_owned());
        own.delete_once(9);
        own.merge_earlier(&earlier, 0);
        assert_eq!(texts(&own), ["deployed"]);
        assert_eq!(own.to_earlier().deleted, []);
        assert_eq!(own.news_for_earlier(&earlier), (own.listed(&TIMES), vec![]));
    }

    #[test]
    fn an_earlier_daemon_deletes_a_note_under_its_own_number() {
        let (mut own, mut earlier) =
            (with(&[(900, "deployed"), (901, "moved")]), with(&[(1, "deployed"), (2, "moved")]));
        own.merge_earlier(&earlier, 0);
        earlier.delete(1);
        own.merge_earlier(&earlier, 0);
        assert_eq!(texts(&own), ["moved"]);
        own.delete(901);
        assert_eq!(own.news_for_earlier(&earlier), (vec![], vec![2]));
    }
}
