//! The file in a checkout's git directory in which hooks record changes.
//!
//! It has one JSON value per line, so that the hook before an edit only has to append. A line that a kill has cut short
//! is skipped, which leaves a change without an author.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};

use agentcoord_git::{Checkout, Git, GitError, RepoPath, Result, find_root, git_dir_of};
use agentcoord_system::files;
use agentcoord_system::locks::{self, LockFile};
use agentcoord_util::duration::now_millis;
use serde::{Deserialize, Serialize};

use super::history::{Author, Histories, Step, compare_with_head};
use super::state::FileState;

/// How long a tool may run. After that, whatever has happened to its files isn't attributed to it.
const MAX_CALL_TIME_MS: u64 = 3_600_000;
/// A journal is worth compacting once it's this large.
const LARGE_BYTES: u64 = 64 << 10;

/// One line of a journal.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Entry {
    /// A file was found or left in some state.
    Step(RepoPath, Step),
    /// A tool is about to run.
    Began(OpenCall),
    /// A call is over. The fields are the agent's name and the call's ID.
    Ended(String, String),
}

/// A tool that's been allowed to change some files and directories, and hasn't finished. Most of the fields come
/// from its [`ToolCall`](super::ToolCall).
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct OpenCall {
    pub(super) id: String,
    pub(super) author: Author,
    /// When it began, in milliseconds since the epoch.
    pub(super) at: u64,
    pub(super) paths: BTreeSet<RepoPath>,
    pub(super) is_edit: bool,
    /// Whether it's an inline script that only mentions its paths, which therefore aren't locked.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_script: bool,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) index_only: Vec<RepoPath>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) removed_by_git: Vec<RepoPath>,
    /// The files that other tools have been seen to change since it began.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) overtaken: BTreeSet<RepoPath>,
}

impl OpenCall {
    /// Returns whether this is the call that an agent has made with this ID.
    pub(super) fn is(&self, agent: &str, id: &str) -> bool {
        self.author.name == agent && self.id == id
    }
}

/// What a journal had at one moment.
#[derive(Debug, Default)]
pub(super) struct Contents {
    pub(super) histories: Histories,
    pub(super) calls: Vec<OpenCall>,
    /// The bytes that this was parsed from, which show where any later additions start.
    text: Vec<u8>,
}

impl Contents {
    pub(super) fn apply(&mut self, entry: Entry) {
        match entry {
            Entry::Step(path, mut step) => {
                // Another tool may be the first to see what a running script has done.
                if step.author.is_none()
                    && let Some(script) = self
                        .calls
                        .iter()
                        .rfind(|call| call.is_script && call.paths.contains(&path))
                    && !script.overtaken.contains(&path)
                    && self
                        .histories
                        .get(&path)
                        .is_some_and(|history| history.state() != Some(&step.state))
                {
                    step.author = Some(script.author.clone());
                }

                // Other agents' tools that are still running mustn't get the credit for this change.
                if let Some(author) = &step.author {
                    for call in self.calls.iter_mut().filter(|call| call.author != *author) {
                        call.overtaken.insert(path.clone());
                    }
                }
                self.histories.entry(path).or_default().push(step);
            }
            // A call that began this long ago is treated as if it had ended.
            Entry::Began(call) if now_millis().saturating_sub(call.at) > MAX_CALL_TIME_MS => {}
            Entry::Began(call) => self.calls.push(call),
            Entry::Ended(agent, id) => self.calls.retain(|call| !call.is(&agent, &id)),
        }
    }
}

/// The record of who has changed the files of one checkout or submodule.
#[derive(Clone, Debug)]
pub struct Journal {
    pub(super) root: PathBuf,
    file: PathBuf,
}

impl Journal {
    /// Returns the journal of the checkout at `root`.
    pub fn of(root: &Path) -> Self {
        Self {
            root: root.to_owned(),
            file: git_dir_of(root).join("agentcoord/changes"),
        }
    }

    /// Finds the checkout that a file or directory is in, and its name there. If it's a link, that means the link itself.
    pub fn locate(path: &Path) -> Option<(PathBuf, RepoPath)> {
        // Resolve the links in the directories above the path. Some of those directories may not exist yet.
        let existing = path.ancestors().skip(1).find(|dir| dir.is_dir())?;
        let resolved = files::real(existing).ok()?.join(path.strip_prefix(existing).ok()?);
        let root = find_root(resolved.parent()?)?;

        let parts = resolved.strip_prefix(root).ok()?.iter();
        let name = parts.fold(RepoPath::default(), |dir, part| dir.join(part.as_encoded_bytes()));
        Some((root.to_owned(), name))
    }

    /// Forgets what has been committed or undone, if the journal has grown large or `has_committed` is set.
    pub fn tidy_up(&self, has_committed: bool) -> Result<()> {
        let size = self.file.metadata().map_or(0, |found| found.len());
        if size == 0 || (size < LARGE_BYTES && !has_committed) {
            return Ok(());
        }

        // During a rebase, changes may have been stashed for the moment.
        let checkout = Checkout::discover(&self.root)?;
        let mut contents = self.read()?;
        if contents.histories.is_empty() || checkout.operation_in_progress().is_some() {
            return Ok(());
        }

        // A history is still needed if its file has uncommitted changes, or a running tool may be changing it.
        let paths: Vec<RepoPath> = contents.histories.keys().cloned().collect();
        let mut needed = BTreeSet::from_iter(checkout.git.uncommitted_files(&paths)?);
        needed.extend(contents.calls.iter().flat_map(|call| call.paths.clone()));
        contents.histories.retain(|path, _| needed.contains(path));
        compare_with_head(&checkout.git, &mut contents.histories)?;

        let entries = list_entries_to_keep(contents.histories, contents.calls);
        self.replace(&contents.text, &entries)
            .map_err(GitError::io("write", &self.file))
    }

    /// Reads the histories of the `changed` files, and brings them up to date with the disk. Calls that are still
    /// running count too, if `is_own` accepts their author.
    pub(crate) fn read_histories(
        &self,
        changed: &BTreeSet<&RepoPath>,
        is_own: impl Fn(&Author) -> bool,
    ) -> Result<Histories> {
        let mut contents = self.read()?;

        // One command can change files and then commit them, so we may be running inside the call that made the
        // changes.
        for call in contents.calls.clone().iter().filter(|call| is_own(&call.author)) {
            for (path, step) in self.observe(call, &contents.histories)? {
                contents.apply(Entry::Step(path, step));
            }
        }

        let mut histories = contents.histories;
        histories.retain(|path, _| changed.contains(path));
        for (path, history) in &mut histories {
            history.push(Step::new(None, self.read_state(path)));
        }
        compare_with_head(&self.git(), &mut histories)?;
        Ok(histories)
    }

    /// Lists the files that tools have been allowed to change since a time, and may not have changed yet.
    pub(crate) fn list_expected_changes(&self, since: u64) -> Result<Vec<RepoPath>> {
        let calls = self.read()?.calls.into_iter();
        Ok(calls
            .filter(|call| call.at > since && !call.is_script)
            .flat_map(|call| call.paths)
            .collect())
    }

    pub(crate) fn add_steps(&self, steps: impl IntoIterator<Item = (RepoPath, Step)>) -> Result<()> {
        self.append(steps.into_iter().map(|(path, step)| Entry::Step(path, step)).collect())
    }

    pub(super) fn read(&self) -> Result<Contents> {
        let text = match std::fs::read(&self.file) {
            Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
            text => text.map_err(GitError::io("read", &self.file))?,
        };

        // The last line may still be being written.
        let end = text.iter().rposition(|byte| *byte == b'\n').unwrap_or_default();
        let mut contents = Contents::default();
        for line in text[..end].split(|byte| *byte == b'\n') {
            // A line that doesn't parse is empty, or was cut short by a kill.
            if let Ok(entry) = serde_json::from_slice(line) {
                contents.apply(entry);
            }
        }
        contents.text = text[..end].to_vec();
        Ok(contents)
    }

    pub(super) fn append(&self, entries: Vec<Entry>) -> Result<()> {
        if entries.is_empty() {
            return Ok(());
        }

        let append = || {
            let _lock = self.lock()?;
            let mut file = File::options().append(true).create(true).open(&self.file)?;
            file.write_all(&encode(&entries)?)
        };
        append().map_err(GitError::io("write", &self.file))
    }

    pub(super) fn git(&self) -> Git {
        Git::at(&self.root)
    }

    pub(super) fn read_state(&self, path: &RepoPath) -> FileState {
        FileState::read(&self.root, path)
    }

    /// Replaces the `old` start of the journal with `entries`, and keeps whatever has been appended since it was read.
    fn replace(&self, old: &[u8], entries: &[Entry]) -> io::Result<()> {
        let _lock = self.lock()?;
        let text = std::fs::read(&self.file)?;
        let Some(added) = text.strip_prefix(old) else {
            // Another process has already compacted the journal.
            return Ok(());
        };

        let draft = self.file.with_extension("new");
        std::fs::write(&draft, [&encode(entries)?, added].concat())?;
        files::replace(&draft, &self.file)
    }

    fn lock(&self) -> io::Result<LockFile> {
        let path = self.file.with_extension("lock");
        let open = || LockFile::open(|| File::options().append(true).read(true).create(true).open(&path));
        // The directory doesn't exist yet the first time. Any other error comes up again on the second attempt.
        let file = open().or_else(|_| {
            files::create_private_directories(path.parent().unwrap_or(&path))?;
            open()
        })?;

        locks::lock(&file)?;
        Ok(file)
    }
}

/// Lists the entries of a compacted journal: the uncommitted steps of each history, and the calls that are still open.
fn list_entries_to_keep(histories: Histories, calls: Vec<OpenCall>) -> Vec<Entry> {
    let mut entries = Vec::new();

    for (path, history) in histories {
        // The last settled step stays too, since the next one is compared with it.
        let first_kept = history.settled.saturating_sub(1);
        let kept = history.steps.into_iter().skip(first_kept);
        entries.extend(kept.map(|step| Entry::Step(path.clone(), step)));
    }
    entries.extend(calls.into_iter().map(Entry::Began));
    entries
}

/// Writes one line for each entry. The text starts with a line break, in case the last writer was killed in the
/// middle of a line.
fn encode(entries: &[Entry]) -> io::Result<Vec<u8>> {
    let mut text = vec![b'\n'];
    for entry in entries {
        serde_json::to_writer(&mut text, entry)?;
        text.push(b'\n');
    }
    Ok(text)
}
