//! Lists directories as a command will find them, including the files that earlier commands have written by then.

use std::cell::RefCell;
use std::collections::{BTreeSet, HashMap, HashSet};
use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};

use super::budget::Budget;

/// What reading a directory takes from the budget, in addition to its entries.
const READ_DIR_COST: usize = 256;

#[derive(Debug, Default)]
pub(crate) struct Listings {
    /// The names of the files that have been written so far, by directory.
    written: RefCell<HashMap<PathBuf, BTreeSet<OsString>>>,
    /// The paths that may have been removed so far. They're still listed, because a removal can fail or be skipped.
    removed: RefCell<HashSet<PathBuf>>,
}

impl Listings {
    pub(crate) fn record_write(&self, path: &Path) {
        if let Some((dir, name)) = path.parent().zip(path.file_name()) {
            let mut written = self.written.borrow_mut();
            written.entry(dir.to_owned()).or_default().insert(name.to_owned());
        }
    }

    pub(crate) fn record_removal(&self, path: &Path) {
        self.removed.borrow_mut().insert(path.to_owned());
    }

    pub(super) fn may_be_removed(&self, path: &Path) -> bool {
        self.removed.borrow().contains(path)
    }

    pub(super) fn exists(&self, path: &Path) -> bool {
        let is_written = || Some(self.written.borrow().get(path.parent()?)?.contains(path.file_name()?));
        path.symlink_metadata().is_ok() || is_written() == Some(true)
    }

    /// Returns the names in a directory, or `None` if that's too expensive.
    pub(crate) fn list(&self, dir: &Path, budget: &Budget) -> Option<BTreeSet<OsString>> {
        if !budget.try_spend(READ_DIR_COST) {
            return None;
        }

        // Like a shell, skip whatever can't be read as a directory.
        let existing = fs::read_dir(dir).into_iter().flatten().flatten();
        let written = self.written.borrow();

        existing
            .map(|entry| entry.file_name())
            .chain(written.get(dir).into_iter().flatten().cloned())
            .map(|name| budget.try_spend(name.len() + Budget::WORD_COST).then_some(name))
            .collect()
    }
}
