//! Works out where `cp`, `mv` and similar programs put their sources.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use crate::effects::Doubt;
use crate::expansion::Scope;
use crate::syntax::word::UNKNOWN;

/// A call that copies, moves or links files.
pub(super) struct Transfer<'a> {
    pub(super) sources: &'a [&'a str],
    pub(super) destination: &'a str,
    /// Whether a source is a directory whose entries are copied, rather than the directory itself.
    pub(super) copies_entries: fn(&str) -> bool,
}

impl<'a> Transfer<'a> {
    /// Takes the destination from an option if there's one, and otherwise from the last operand.
    pub(super) fn new(operands: &'a [&'a str], target_dir: Option<&'a str>) -> Option<Self> {
        let (destination, sources) = match (target_dir, operands) {
            (Some(dir), sources) => (dir, sources),
            // This may expand to any number of operands.
            (None, [only]) if only.contains(UNKNOWN) => (*only, operands),
            (None, [] | [_]) => return None,
            (None, [sources @ .., last]) => (*last, sources),
        };

        Some(Self {
            sources,
            destination,
            copies_entries: |source| source == "." || source.ends_with("/."),
        })
    }

    /// Lists the files and directories that are created or overwritten.
    pub(super) fn written_paths(&self, scope: &Scope<'_>) -> Vec<PathBuf> {
        let Some(destination) = scope.resolve_target(self.destination) else {
            return Vec::new();
        };
        if !destination.is_dir() {
            return vec![destination];
        }

        let mut paths = Vec::new();
        for source in self.sources {
            match self.list_copied_names(source, scope) {
                Some(names) => paths.extend(names.iter().map(|name| destination.join(name))),
                None => scope.budget().raise_doubt(Doubt::UnknownTargets),
            }
        }
        paths
    }

    /// Returns the names that a source gets in the destination directory, if they're known.
    fn list_copied_names(&self, source: &str, scope: &Scope<'_>) -> Option<BTreeSet<OsString>> {
        let path = scope.resolve_path(source)?;

        if (self.copies_entries)(source) {
            return path.is_dir().then(|| scope.listings().list(&path, scope.budget()))?;
        }
        // A glob that matches nothing yet may match what an earlier program creates.
        if source.contains('*') && !path.exists() {
            return None;
        }
        Some(BTreeSet::from([Path::new(source).file_name()?.to_owned()]))
    }
}
