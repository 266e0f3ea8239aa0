//! What agents share in one repository beside the files: git's stash, and operations such as a rebase that are under way. Git
//! does not record their agent, so hooks note it.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use agentcoord::cache_file;
use agentcoord_git::{Checkout, Git, Operation};
use agentcoord_shell::{HistoryRewrite, RepoCommand, StashUse};
use serde::{Deserialize, Serialize};

use super::scene::Scene;

/// Commits that are looked at.
const MOST: &str = "--max-count=20";
/// Commits that are kept with their agents.
const KEPT: usize = 100;

/// The content of the note.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
struct Known {
    /// The makers of the entries in the stash, by commit.
    stashes: BTreeMap<String, Maker>,
    /// Those of the operations under way, by the directory of the checkout.
    operations: BTreeMap<PathBuf, Maker>,
    /// Those of the newest commits, by the time at which they were noted.
    commits: Vec<(String, Maker)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Maker {
    /// The agent's name.
    name: String,
    /// The key of its conversation.
    conversation: String,
}

impl Scene<'_> {
    /// Says why a command may not use what another agent has begun: its entry in the stash, or its rebase.
    pub(super) fn belongs_to_others(&self) -> Option<String> {
        let (area, own) = (self.area, self.maker());
        if area.unstashes.is_empty() && area.commits.is_empty() && area.rewrites.is_empty() {
            return None;
        }
        let known = self.git_state(|known| known.clone());
        let rewritten = area.rewrites.iter().find_map(|HistoryRewrite { dir, command, base }| {
            // These commits are dropped, or written again with other ids.
            let dropped = Git::at(dir).command(["rev-list", MOST, &format!("{base}..HEAD")]).text().ok()?;
            let is_dropped = |commit: &str| dropped.lines().any(|line| line == commit);
            let (commit, maker) = known.commits.iter().find(|(commit, maker)| is_dropped(commit) && !maker.is(&own))?;
            let short = &commit[..10];
            Some(format!(
                "`{command}` replaces the commit {short}, which {} has made. It was not run. To undo it by a new commit: git \
                 revert {short}",
                maker.name
            ))
        });
        let unstashed = area.unstashes.iter().find_map(|StashUse { dir, command, entries: used }| {
            let entries = stash(dir);
            let mut taken = entries
                .iter()
                .enumerate()
                .filter(|(at, _)| used.contains(*at));
            let maker = taken.find_map(|(_, (commit, _))| known.stashes.get(commit).filter(|maker| !maker.is(&own)))?;
            // Entries move down when others stash, so the agent may not know the number of its own.
            let mine = entries
                .iter()
                .position(|(commit, _)| known.stashes.get(commit).is_some_and(|maker| maker.is(&own)));
            let mine = mine.map(|at| format!(" Yours is stash@{{{at}}}.")).unwrap_or_default();
            Some(format!(
                "`{command}` takes changes that {} has stashed: all worktrees share one stash.{mine} It was not run.",
                maker.name
            ))
        });
        rewritten.or(unstashed).or_else(|| {
            area.commits.iter().find_map(|RepoCommand { dir, command }| {
                let (root, operation) = operation(dir)?;
                let maker = known.operations.get(&root).filter(|maker| !maker.is(&own))?;
                Some(format!(
                    "`{command}` would become a part of the {operation} that {} has under way in this checkout. It was not \
                     run. Wait until that is done, or use a worktree of your own: git worktree add",
                    maker.name
                ))
            })
        })
    }

    /// Notes what a command that began at `since` has left in the stash or under way.
    pub(super) fn note_git_state(&self, command: &str, directory: &Path, since: u64) {
        // Each look calls git several times. `agentcoord commit` makes commits too.
        if !["git", "commit"].iter().any(|word| command.contains(word)) {
            return;
        }
        let (own, operation) = (self.maker(), operation(directory));
        let entries = if command.contains("stash") {
            stash(directory)
        } else {
            Vec::new()
        };
        let words = ["log", MOST, "--format=%H %ct", "HEAD", "--"];
        let made = if command.contains("commit") {
            commits(directory, &words)
        } else {
            Vec::new()
        };
        self.git_state(|known| {
            // Git counts in seconds.
            for (commit, _) in made.into_iter().filter(|(_, made)| *made >= since / 1_000) {
                if !known.commits.iter().any(|(known, _)| *known == commit) {
                    known.commits.push((commit, own.clone()));
                }
            }
            let old = known.commits.len().saturating_sub(KEPT);
            known.commits.drain(..old);
            // An empty list can also mean that the stash was not read.
            if !entries.is_empty() {
                known
                    .stashes
                    .retain(|commit, _| entries.iter().any(|(entry, _)| entry == commit));
            }
            for (commit, _) in entries.into_iter().filter(|(_, made)| *made >= since / 1_000) {
                // The command of another agent can run at the same time. The first one that has seen the entry keeps
                // it.
                known.stashes.entry(commit).or_insert_with(|| own.clone());
            }
            known.operations.retain(|root, _| self::operation(root).is_some());
            if let Some((root, _)) = operation {
                known.operations.entry(root).or_insert(own);
            }
        });
    }

    fn maker(&self) -> Maker {
        let conversation = self
            .context
            .invocation()
            .conversation()
            .map(|conversation| conversation.key)
            .unwrap_or_default();
        Maker {
            name: self.agent.name.clone(),
            conversation,
        }
    }

    /// Reads and changes the note.
    fn git_state<T>(&self, change: impl FnOnce(&mut Known) -> T) -> T {
        cache_file::update(&self.context.settings().state_dir.join("git-state"), change)
    }
}

impl Maker {
    /// Returns whether both are agents of one conversation: an agent and its subagents work together.
    fn is(&self, other: &Self) -> bool {
        self.conversation == other.conversation
    }
}

/// Returns the entries of the stash, the newest first, with the seconds at which they were made.
fn stash(directory: &Path) -> Vec<(String, u64)> {
    commits(directory, &["stash", "list", "--format=%H %ct"])
}

/// Returns the commits that a command of git lists, with the seconds at which they were made.
fn commits(directory: &Path, words: &[&str]) -> Vec<(String, u64)> {
    let list = Git::at(directory)
        .command(words.iter().copied())
        .run()
        .unwrap_or_default();
    let entry = |line: &str| {
        line.split_once(' ')
            .and_then(|(commit, at)| Some((commit.to_owned(), at.parse().ok()?)))
    };
    String::from_utf8_lossy(&list).lines().filter_map(entry).collect()
}

/// Returns the root of a checkout and the operation that is under way in it; none when there is none.
fn operation(directory: &Path) -> Option<(PathBuf, Operation)> {
    let checkout = Checkout::discover(directory).ok()?;
    checkout
        .operation_in_progress()
        .map(|operation| (checkout.root, operation))
}
