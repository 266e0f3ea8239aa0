//! Brings a copy of an ignored file or directory up to date, writing only what has changed.
//!
//! Nothing here writes through a link, because a link in the scratch worktree may lead into a checkout.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::{self, Metadata};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use agentcoord_git::{Interrupt, RepoPath};
use agentcoord_system::files::{self, normalize};

use super::ignored::{IgnoredEntry, MAX_COPIED_BYTES, Treatment};
use super::relocate::Relocator;

/// How much older a copy looks than its original, unless it's a dependency. It may have been generated from other
/// sources than the ones being checked, and `make` must not think it's up to date.
const BACKDATING: Duration = Duration::from_secs(20 * 365 * 24 * 3_600);
/// Larger files aren't searched for paths.
const MAX_RELOCATED_BYTES: u64 = 1 << 20;

/// Updates the scratch worktree's copy of one entry.
pub(super) struct Mirror<'a> {
    pub(super) entry: &'a IgnoredEntry,
    pub(super) relocator: &'a Relocator,
    pub(super) interrupt: &'a Interrupt,
    /// Whether the existing copy came from the same directory. Otherwise equal sizes and times prove nothing.
    pub(super) has_same_source: bool,
    /// Collects the links that the copy lacks, because they lead out of the repository.
    pub(super) unfollowed_links: &'a RefCell<Vec<PathBuf>>,
}

impl Mirror<'_> {
    pub(super) fn update(&self) -> io::Result<()> {
        let scratch = &self.relocator.scratch;
        if !create_parents(scratch, &self.entry.path)? {
            // The tree has a file or a link where the entry's directory would be.
            return Ok(());
        }

        // A link in the checkout, such as to another worktree's `node_modules`, stands for what it leads to.
        let source = match files::real(&self.entry.source) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
            source => source?,
        };
        let copy = self.entry.path.under(scratch);

        if self.is_link_to_sources(&source, &copy) {
            self.copy_link(&self.entry.source, &copy)
        } else if self.entry.treatment == Treatment::Link && !source.is_dir() {
            self.link(&source, &copy)
        } else {
            self.copy(&source, &copy)
        }
    }

    /// Returns whether the entry is a link whose `target` has a counterpart in the scratch worktree, as a tracked file
    /// does. Its `copy` then has to be a link too, which leads to the version that's being checked.
    fn is_link_to_sources(&self, target: &Path, copy: &Path) -> bool {
        if self.entry.treatment != Treatment::Copy || !self.entry.source.is_symlink() {
            return false;
        }
        let counterpart = self.relocator.relocate_path(target);
        counterpart.is_some_and(|inside| inside.as_path() != copy && inside.exists())
    }

    fn copy(&self, from: &Path, to: &Path) -> io::Result<()> {
        let original = from.symlink_metadata()?;
        if original.is_symlink() {
            self.copy_link(from, to)
        } else if original.is_dir() {
            self.copy_directory(from, to)
        } else if original.is_file() {
            self.copy_file(from, &original, to)
        } else {
            // Sockets and pipes belong to processes in the checkout.
            remove(to)
        }
    }

    /// A linked directory is a real one that's full of links. Git only ignores `data/` if it's a directory, and a
    /// command that empties it must not empty the original.
    fn copy_directory(&self, from: &Path, to: &Path) -> io::Result<()> {
        if self.interrupt.is_cancelled() {
            return Err(ErrorKind::Interrupted.into());
        }
        if !to.symlink_metadata().is_ok_and(|found| found.is_dir()) {
            remove(to)?;
            fs::create_dir(to)?;
        }

        let names = self.copy_children(from, to)?;
        self.remove_other_children(to, &names)
    }

    /// Copies or links what's in the directory `from`, and returns the names that `to` should now have.
    fn copy_children(&self, from: &Path, to: &Path) -> io::Result<BTreeSet<OsString>> {
        let mut names = BTreeSet::new();
        for child in fs::read_dir(from)? {
            let name = child?.file_name();
            let original = from.join(&name);
            if self.is_left_out(&original) {
                continue;
            }

            // Git doesn't read a `.gitignore` that's a link.
            let is_linked = self.entry.treatment == Treatment::Link && name != ".gitignore";
            let result = if is_linked {
                self.link(&original, &to.join(&name))
            } else {
                self.copy(&original, &to.join(&name))
            };
            match result {
                // The agent is still working in its checkout, and has just deleted this file.
                Err(error) if error.kind() == ErrorKind::NotFound => continue,
                done => done?,
            }
            names.insert(name);
        }
        Ok(names)
    }

    /// Returns whether something inside a directory must be missing from its copy.
    fn is_left_out(&self, original: &Path) -> bool {
        // A dependency that's a clone needs its repository, but one that's shared would let a check change it.
        let is_shared_repository =
            original.ends_with(".git") && (self.entry.treatment == Treatment::Link || !original.is_dir());
        let is_checkout = self.relocator.roots().iter().any(|root| root.as_path() == original);

        is_shared_repository || is_checkout || original.ends_with("__pycache__")
    }

    /// Removes whatever an earlier run has left in the directory `to`, unless it's one of `names`.
    fn remove_other_children(&self, to: &Path, names: &BTreeSet<OsString>) -> io::Result<()> {
        for child in fs::read_dir(to)? {
            let name = child?.file_name();
            // Compiling a whole environment again is slow, and Python notices when a source file has been replaced.
            let is_kept_cache = name == "__pycache__" && self.has_same_source;
            if !names.contains(&name) && !is_kept_cache {
                remove(&to.join(name))?;
            }
        }
        Ok(())
    }

    fn copy_file(&self, from: &Path, original: &Metadata, to: &Path) -> io::Result<()> {
        let modified = self.time_of_copy(original)?;
        if self.is_up_to_date(to, original, modified) {
            return Ok(());
        }

        let relocated = self.relocate_content(from, original)?;
        remove(to)?;
        match relocated {
            Some(content) => fs::write(to, content).and_then(|()| fs::set_permissions(to, original.permissions()))?,
            // This makes a reflink where the file system supports it.
            None => drop(fs::copy(from, to)?),
        }
        files::set_modified(to, modified)
    }

    fn is_up_to_date(&self, copy: &Path, original: &Metadata, modified: SystemTime) -> bool {
        let Ok(copy) = copy.symlink_metadata() else {
            return false;
        };
        let looks_same = copy.is_file()
            && copy.permissions() == original.permissions()
            && copy.modified().is_ok_and(|time| time == modified);

        // Installers set modification times as they like, so we also compare the ctime, which they can't set.
        self.has_same_source && looks_same && files::changed(&copy) > files::changed(original)
    }

    /// Returns a file's content with its paths redirected to the scratch worktree, if any of them lead to a checkout.
    fn relocate_content(&self, file: &Path, metadata: &Metadata) -> io::Result<Option<Vec<u8>>> {
        if !self.may_mention_checkout(file, metadata) {
            return Ok(None);
        }

        let content = fs::read(file)?;
        // A path of another length would corrupt a binary file.
        if content.contains(&0) {
            return Ok(None);
        }
        Ok(self.relocator.relocate_text(&content))
    }

    fn time_of_copy(&self, original: &Metadata) -> io::Result<SystemTime> {
        let modified = original.modified()?;
        if self.entry.treatment == Treatment::Dependency {
            return Ok(modified);
        }

        let backdated = modified.checked_sub(BACKDATING).unwrap_or(modified);
        Ok(backdated.max(SystemTime::UNIX_EPOCH + Duration::from_secs(1)))
    }

    /// Reading every dependency would be slow, and installers write absolute paths in only a few places.
    fn may_mention_checkout(&self, file: &Path, metadata: &Metadata) -> bool {
        const DIRECTORIES: [&str; 8] = [
            "bin",
            ".bin",
            "Scripts",
            "site-packages",
            "dist-packages",
            "node_modules",
            "composer",
            ".bundle",
        ];
        const NAMES: [&str; 2] = ["pyvenv.cfg", "direct_url.json"];

        if metadata.len() > MAX_RELOCATED_BYTES {
            return false;
        }
        if self.entry.treatment != Treatment::Dependency {
            return true;
        }

        let parent = file.parent().unwrap_or(file);
        DIRECTORIES.iter().any(|dir| parent.ends_with(dir)) || NAMES.iter().any(|name| file.ends_with(name))
    }

    fn copy_link(&self, from: &Path, to: &Path) -> io::Result<()> {
        let target = self.choose_link_target(from, to)?;

        // Writing through a link that leaves the worktree would change somebody's files. Installations can't do without
        // such links, as to a Python interpreter.
        let leads_outside = target.is_absolute() && !target.starts_with(&self.relocator.scratch);
        if leads_outside && !self.entry.is_dependency() {
            match target.metadata() {
                Ok(found) if found.is_file() && files::is_executable(&found) => {}
                Ok(found) if found.is_file() && found.len() <= MAX_COPIED_BYTES => {
                    return self.copy_file(&target, &found, to);
                }
                Ok(_) => {
                    self.unfollowed_links.borrow_mut().push(from.to_owned());
                    return remove(to);
                }
                Err(_) => return remove(to),
            }
        }

        if to.read_link().is_ok_and(|existing| existing == target) {
            return Ok(());
        }
        remove(to)?;
        files::copy_link(&target, to)
    }

    /// Decides where the copy of the link `from` should lead, when it's placed at `to`.
    fn choose_link_target(&self, from: &Path, to: &Path) -> io::Result<PathBuf> {
        let target = from.read_link()?;
        let resolve_at = |link: &Path| normalize(&link.parent().unwrap_or(link).join(&target));

        // A relative link that stays inside the scratch worktree is copied as it is.
        if target.is_relative() && resolve_at(to).starts_with(&self.relocator.scratch) {
            return Ok(target);
        }

        // A link into a checkout is redirected to the scratch worktree. Any other leads where the original does.
        let destination = resolve_at(from);
        Ok(self.relocator.relocate_path(&destination).unwrap_or(destination))
    }

    fn link(&self, from: &Path, to: &Path) -> io::Result<()> {
        if to.read_link().is_ok_and(|existing| existing == from) {
            return Ok(());
        }
        remove(to)?;
        files::link(from, to)
    }
}

/// Creates the directories above a path. Returns false if one of them is a file or a link.
pub(super) fn create_parents(root: &Path, path: &RepoPath) -> io::Result<bool> {
    for parent in path.parents() {
        let dir = parent.under(root);
        match dir.symlink_metadata() {
            Ok(found) if found.is_dir() => {}
            Ok(_) => return Ok(false),
            Err(_) => fs::create_dir(dir)?,
        }
    }
    Ok(true)
}

/// Returns whether a directory above a path is a link, which may lead out of the worktree at `root`.
pub(super) fn is_behind_link(root: &Path, path: &RepoPath) -> bool {
    path.parents().any(|dir| dir.under(root).is_symlink())
}

/// Removes whatever is at a path, without following links.
pub(super) fn remove(path: &Path) -> io::Result<()> {
    match path.symlink_metadata() {
        Ok(found) if found.is_dir() => fs::remove_dir_all(path),
        // On Windows, a link to a directory is removed as a directory.
        Ok(_) => fs::remove_file(path).or_else(|_| fs::remove_dir(path)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        Err(error) => Err(error),
    }
}
