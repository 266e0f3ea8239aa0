//! The files at which a rebase or merge has stopped, and whether the agent has resolved them.

use std::collections::BTreeSet;

use agentcoord_git::{Checkout, CommitId, Git, Mode, RepoPath, UnmergedFile, list_in_batches};
use agentcoord_system::files::path_of;
use agentcoord_util::digest::short_digest;
use serde::{Deserialize, Serialize};

use crate::auto_merge::AutoMerge;
use crate::error::Result;

const DEFAULT_MARKER_SIZE: usize = 7;

/// The conflicts that the agent has to resolve.
#[derive(Clone, Debug, Default)]
pub struct Conflicts {
    /// The unresolved files.
    pub files: Vec<ConflictedFile>,
    /// The files that have been auto-merged so far.
    pub auto_merged: Vec<AutoMerge>,
    /// Whether it's a merge, in which HEAD is the branch. In a rebase, HEAD is the target.
    pub is_merge: bool,
}

/// A file that both sides have changed.
#[derive(Clone, Debug)]
pub struct ConflictedFile {
    /// The file.
    pub path: RepoPath,
    /// What the agent will find there.
    pub kind: ConflictKind,
    /// The last commit on the target that changed it, with its subject and author.
    pub last_change: String,
}

/// What a conflict looks like in the worktree.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ConflictKind {
    /// The file has conflict markers.
    Markers,
    /// There are no markers, as with a binary file or a symlink. The file shows only one side.
    WholeFile,
    /// Only one side has the file.
    Deleted,
    /// The sides point a submodule at different commits.
    Submodule,
}

/// The conflicted files as they were when we first saw them.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Stop {
    /// The commit being picked. It's `None` in a merge.
    pub(super) picked: Option<CommitId>,
    pub(super) head: CommitId,
    files: Vec<StoppedFile>,
}

#[derive(Debug, Serialize, Deserialize)]
struct StoppedFile {
    path: RepoPath,
    kind: ConflictKind,
    /// A hash of the file as git left it, which shows whether the agent has edited it. With `None`, any content
    /// counts as an edit.
    fingerprint: Option<String>,
    /// The marker lines that git wrote, without lines of the file itself that merely look like markers.
    markers: BTreeSet<String>,
}

/// How far the agent has got with a conflicted file.
enum Progress {
    Unresolved,
    /// It's resolved in the worktree, but the index may not have that version yet.
    NeedsStaging,
    Staged,
}

impl Stop {
    pub(super) fn observe(checkout: &Checkout, picked: Option<CommitId>, unmerged: &[UnmergedFile]) -> Result<Self> {
        let files = unmerged
            .iter()
            .map(|file| StoppedFile::observe(checkout, file))
            .collect::<Result<_>>()?;
        Ok(Self {
            picked,
            head: checkout.git.resolve("HEAD")?,
            files,
        })
    }

    /// Returns whether this stop already knows all of these files.
    pub(super) fn covers(&self, unmerged: &[UnmergedFile]) -> bool {
        unmerged
            .iter()
            .all(|file| self.files.iter().any(|known| known.path == file.path))
    }

    /// Stages the files that the agent has resolved, and returns the others.
    pub(super) fn stage_resolved(&mut self, checkout: &Checkout, onto: &CommitId) -> Result<Vec<ConflictedFile>> {
        let git = &checkout.git;
        let unmerged: BTreeSet<RepoPath> = git.unmerged_files()?.into_iter().map(|file| file.path).collect();

        let mut resolved = Vec::new();
        let mut unresolved = Vec::new();
        for file in &self.files {
            match file.assess(checkout, &unmerged) {
                Progress::Unresolved => unresolved.push(ConflictedFile {
                    path: file.path.clone(),
                    kind: file.kind,
                    last_change: git.describe_last_change(onto, &file.path)?,
                }),
                Progress::NeedsStaging => resolved.push(file.path.clone()),
                Progress::Staged => {}
            }
        }

        stage_tracked(checkout, resolved)?;
        if unresolved.is_empty() {
            self.add_staged_markers(checkout, onto)
        } else {
            Ok(unresolved)
        }
    }

    /// Finds staged files with conflict markers that neither side has, and adds them to this stop. Git puts markers in
    /// places where the index doesn't show them, such as in both copies of a file that was renamed twice.
    fn add_staged_markers(&mut self, checkout: &Checkout, onto: &CommitId) -> Result<Vec<ConflictedFile>> {
        let git = &checkout.git;
        let other_side = self.picked.as_ref().map_or("MERGE_HEAD", CommitId::as_str);
        let search = [
            "diff-index",
            "--cached",
            "--name-only",
            "--no-renames",
            "--diff-filter=AM",
            "-z",
            "-G^(<<<<<<<|>>>>>>>)",
        ];

        let mut found = Vec::new();
        for path in git.command(search).args(["HEAD", "--"]).list_paths()? {
            let markers = read_new_staged_markers(git, &path, other_side)?;
            // Git always names our side, whereas documentation about conflicts can have any labels.
            let is_from_git = markers
                .iter()
                .any(|marker| marker.contains(" HEAD") || marker.ends_with(" ours"));
            if !is_from_git {
                continue;
            }

            let kind = ConflictKind::Markers;
            found.push(ConflictedFile {
                path: path.clone(),
                kind,
                last_change: git.describe_last_change(onto, &path)?,
            });
            self.files.retain(|file| file.path != path);
            self.files.push(StoppedFile {
                path,
                kind,
                fingerprint: None,
                markers,
            });
        }
        Ok(found)
    }
}

impl StoppedFile {
    fn observe(checkout: &Checkout, file: &UnmergedFile) -> Result<Self> {
        let git = &checkout.git;
        let sides = || file.ours.iter().chain(&file.theirs);

        // The attribute is usually `unspecified`.
        let size = git
            .attribute("conflict-marker-size", &file.path)?
            .parse()
            .unwrap_or(DEFAULT_MARKER_SIZE);
        let mut markers = marker_lines(&read_regular_file(checkout, &file.path), size);
        let mut fingerprint = fingerprint(checkout, &file.path);

        // If the agent ran `git rebase --continue`, it may have edited the file before we first see it.
        if let Some(original) = read_if_edited(checkout, file)? {
            let written = marker_lines(&original, size);
            if !written.is_empty() {
                markers.extend(written);
                fingerprint = None;
            }
        }
        for side in sides().filter(|side| side.mode.is_file()) {
            markers = &markers - &marker_lines(&git.read_blob(&side.id)?, size);
        }

        let kind = if sides().count() < 2 {
            ConflictKind::Deleted
        } else if sides().any(|side| side.mode == Mode::Submodule) {
            ConflictKind::Submodule
        } else if markers.is_empty() {
            ConflictKind::WholeFile
        } else {
            ConflictKind::Markers
        };
        Ok(Self {
            path: file.path.clone(),
            kind,
            fingerprint,
            markers,
        })
    }

    /// `unmerged` has the files that are still conflicted in the index.
    fn assess(&self, checkout: &Checkout, unmerged: &BTreeSet<RepoPath>) -> Progress {
        let fingerprint = fingerprint(checkout, &self.path);
        // A file that's merely missing doesn't count as resolved. To delete it, the agent has to run `git rm`.
        let is_edited = fingerprint.is_some() && fingerprint != self.fingerprint;
        if self.has_markers(checkout) {
            return Progress::Unresolved;
        }

        if unmerged.contains(&self.path) {
            return if is_edited {
                Progress::NeedsStaging
            } else {
                Progress::Unresolved
            };
        }

        // The agent may have staged the file while it still had markers, and only then fixed it.
        if is_edited && self.kind == ConflictKind::Markers {
            Progress::NeedsStaging
        } else {
            Progress::Staged
        }
    }

    fn has_markers(&self, checkout: &Checkout) -> bool {
        if self.kind != ConflictKind::Markers {
            return false;
        }

        let content = read_regular_file(checkout, &self.path);
        String::from_utf8_lossy(&content)
            .lines()
            .map(str::trim_end)
            .any(|line| {
                // `git checkout --merge` writes the markers again with other labels.
                self.markers.contains(line) || line.ends_with("<<<<<<< ours") || line.ends_with(">>>>>>> theirs")
            })
    }
}

/// Lists the marker lines in the staged version of a file that neither HEAD nor `other_side` has there.
fn read_new_staged_markers(git: &Git, path: &RepoPath, other_side: &str) -> Result<BTreeSet<String>> {
    // To git, `:0:PATH` means the staged version.
    let staged = git
        .command(["cat-file", "blob"])
        .arg(path_of(&[b":0:", path.as_bytes()].concat()))
        .run()?;

    let mut markers = marker_lines(&staged, DEFAULT_MARKER_SIZE);
    for side in ["HEAD", other_side] {
        // A side may have a directory there, which has no lines.
        let content = git.read_file(side, path).ok().flatten().unwrap_or_default();
        markers = &markers - &marker_lines(&content, DEFAULT_MARKER_SIZE);
    }
    Ok(markers)
}

/// Stages the `paths` that are still in the index. The agent may have removed the others with `git rm`.
fn stage_tracked(checkout: &Checkout, mut paths: Vec<RepoPath>) -> Result<()> {
    if paths.is_empty() {
        return Ok(());
    }

    let git = &checkout.git;
    let tracked = list_in_batches(&paths, || git.command(["ls-files", "-z"]))?;
    paths.retain(|path| tracked.contains(path));
    if !paths.is_empty() {
        git.command(["add", "--update", "--sparse"]).many_paths(&paths).run()?;
    }
    Ok(())
}

/// Returns what git wrote into a conflicted text file, if the file has been changed since.
fn read_if_edited(checkout: &Checkout, file: &UnmergedFile) -> Result<Option<Vec<u8>>> {
    let git = &checkout.git;
    let is_text_conflict = [&file.ours, &file.theirs]
        .iter()
        .all(|side| side.as_ref().is_some_and(|side| side.mode.is_file()));
    // `AUTO_MERGE` is the tree that git wrote to the worktree, with the conflict markers in it.
    let has_result = git
        .command(["rev-parse", "--verify", "--quiet", "AUTO_MERGE"])
        .run_optional()?
        .is_some();
    if !is_text_conflict || !has_result || !file.path.under(&checkout.root).is_file() {
        return Ok(None);
    }

    let Some(written) = git.find_object("AUTO_MERGE", &file.path)? else {
        return Ok(None);
    };
    let current = git
        .command(["hash-object", "--"])
        .arg(path_of(file.path.as_bytes()))
        .text()?;
    if current == written.as_str() {
        Ok(None)
    } else {
        Ok(Some(git.read_blob(&written)?))
    }
}

/// Lists the lines that look like conflict markers, such as `<<<<<<< HEAD`. It leaves out the line of equals signs,
/// which can just as well underline a heading.
fn marker_lines(content: &[u8], size: usize) -> BTreeSet<String> {
    String::from_utf8_lossy(content)
        .lines()
        .map(str::trim_end)
        .filter(|line| is_marker(line, size))
        .map(str::to_owned)
        .collect()
}

/// Returns whether a line's first word is `<`, `|` or `>`, repeated at least `size` times.
fn is_marker(line: &str, size: usize) -> bool {
    let word = line.split(' ').next().unwrap_or_default();
    let consists_of = |sign: char| word.chars().all(|letter| letter == sign);
    word.len() >= size && ['<', '|', '>'].into_iter().any(consists_of)
}

fn read_regular_file(checkout: &Checkout, path: &RepoPath) -> Vec<u8> {
    let file = path.under(&checkout.root);
    // Whatever can't be read has no markers. It can't be staged either, so it doesn't pass for resolved.
    if file.is_symlink() {
        Vec::new()
    } else {
        std::fs::read(file).unwrap_or_default()
    }
}

/// Hashes a file or a link. It's `None` for anything else.
fn fingerprint(checkout: &Checkout, path: &RepoPath) -> Option<String> {
    let file = path.under(&checkout.root);
    match file.read_link() {
        Ok(target) => Some(short_digest([b"link", target.as_os_str().as_encoded_bytes()])),
        Err(_) => Some(short_digest([std::fs::read(file).ok()?])),
    }
}
