//! Predicts what a landing does, by treating a tree as a set of independent facts and a commit as updates to them.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};

use super::git::Repo;

/// The files in which concurrent additions are supposed to merge. The second has CRLF line endings.
pub(super) const LISTS: [&str; 2] = ["CHANGELOG.md", "NEWS.md"];

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Key {
    /// The object id of a file that isn't a list.
    Content(OsString),
    Executable(OsString),
    /// How often a line occurs in a list, so that an entry that lands twice is noticed.
    Line(OsString, String),
}

impl Key {
    pub(super) fn path(&self) -> &OsStr {
        let (Self::Content(path) | Self::Executable(path) | Self::Line(path, _)) = self;
        path
    }
}

pub(super) type Facts = BTreeMap<Key, String>;

#[derive(Clone, Debug)]
pub(super) struct Update {
    pub(super) key: Key,
    pub(super) before: Option<String>,
    pub(super) after: Option<String>,
}

/// What one commit did. Its message is unique, and identifies it however often it's rewritten.
#[derive(Clone, Debug)]
pub(super) struct Change {
    pub(super) message: String,
    pub(super) updates: Vec<Update>,
}

impl Change {
    pub(super) fn deletes_file(&self) -> bool {
        let is_deletion = |update: &Update| matches!(update.key, Key::Content(_)) && update.after.is_none();
        self.updates.iter().any(is_deletion)
    }
}

pub(super) fn is_list(path: &OsStr) -> bool {
    LISTS.iter().any(|list| path == *list)
}

pub(super) fn read_facts(repo: &Repo, revision: &str) -> Facts {
    let mut facts = Facts::new();

    for entry in repo.list_tree(revision) {
        if entry.mode == "100755" {
            facts.insert(Key::Executable(entry.path.clone()), "yes".to_owned());
        }
        if !is_list(&entry.path) {
            facts.insert(Key::Content(entry.path), entry.id);
            continue;
        }

        let text = String::from_utf8(repo.read_blob(&entry.id)).unwrap();
        for line in text.split_inclusive('\n') {
            let count = text.split_inclusive('\n').filter(|other| *other == line).count();
            facts.insert(Key::Line(entry.path.clone(), line.to_owned()), format!("{count}x"));
        }
    }
    facts
}

pub(super) fn diff_facts(before: &Facts, after: &Facts) -> Vec<Update> {
    let keys: BTreeSet<_> = before.keys().chain(after.keys()).collect();

    keys.into_iter()
        .map(|key| Update {
            key: key.clone(),
            before: before.get(key).cloned(),
            after: after.get(key).cloned(),
        })
        .filter(|update| update.before != update.after)
        .collect()
}

/// Returns the net effect of a series of commits.
pub(super) fn squash_changes(changes: &[Change]) -> Vec<Update> {
    let mut net = BTreeMap::new();
    for update in changes.iter().flat_map(|change| &change.updates) {
        net.entry(&update.key)
            .or_insert_with(|| update.clone())
            .after
            .clone_from(&update.after);
    }
    net.into_values().collect()
}

/// Returns the tree after the changes have landed. Agents resolve every conflict in favor of their branch.
pub(super) fn apply_changes(facts: &Facts, changes: &[Change]) -> Facts {
    let mut facts = facts.clone();
    for update in squash_changes(changes) {
        match update.after {
            Some(value) => facts.insert(update.key, value),
            None => facts.remove(&update.key),
        };
    }
    facts
}

/// Records that the branch now starts from `base`.
pub(super) fn rebase_changes(changes: &mut [Change], base: &Facts) {
    let mut seen = BTreeSet::new();
    for update in changes.iter_mut().flat_map(|change| &mut change.updates) {
        if seen.insert(update.key.clone()) {
            update.before = base.get(&update.key).cloned();
        }
    }
}

/// Returns the updates to files that main has changed too.
pub(super) fn find_overlaps(main: &Facts, changes: &[Change]) -> Vec<Update> {
    let mut updates = squash_changes(changes);
    updates.retain(|update| matches!(update.key, Key::Content(_)) && main.get(&update.key) != update.before.as_ref());
    updates
}

/// Returns a file that can't be merged without asking the agent.
pub(super) fn find_conflict(main: &Facts, changes: &[Change]) -> Option<Key> {
    let mut overlaps = find_overlaps(main, changes).into_iter();
    overlaps
        .find(|update| main.get(&update.key) != update.after.as_ref())
        .map(|update| update.key)
}

pub(super) fn is_hazard(path: &OsStr) -> bool {
    path.to_string_lossy().ends_with(".hazard")
}

/// Mirrors the check script: `broken` and `unbuilt` fail by themselves, `left` and `right` only together.
pub(super) fn passes_check(facts: &Facts) -> bool {
    let has = |prefix| facts.keys().any(|key| key.path().to_string_lossy().starts_with(prefix));
    !(has("broken") || has("unbuilt") || (has("left") && has("right")))
}
