//! Keeps git commands from erasing other agents' uncommitted changes, whether or not those are locked.
//!
//! The [`Journal`] says who made them. If that agent is still running, the command is refused. Otherwise it may run, once
//! the files have been [saved](super::saving).

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use agentcoord::monitoring::outcome::Refusal;
use agentcoord_commit::{Author, Journal};
use agentcoord_git::{Git, GitError, RepoPath, find_root};
use agentcoord_shell::{Discard, Loss};
use agentcoord_system::files::real;
use agentcoord_util::escape::mention;
use agentcoord_util::text::summarize;

use super::objection::{Objection, Rejection};
use crate::context::Checkouts;
use crate::context::agent::Agent;
use crate::context::error::Result;
use crate::state::presence::{Presence, is_registered_and_alive};

const MAX_LISTED_FILES: usize = 10;

/// The agent that a change belongs to now.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Owner {
    name: String,
    is_running: bool,
}

/// Someone else's change that a command would erase.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct LostChange {
    path: RepoPath,
    owner: Owner,
}

/// The changes that a command line would erase.
#[derive(Default)]
pub(crate) struct Losses {
    /// The other agents' changes, by the root of their checkout.
    of_others: BTreeMap<PathBuf, BTreeSet<LostChange>>,
    files: BTreeSet<(PathBuf, RepoPath)>,
}

impl Losses {
    /// Finds them. If git can't say what a command applies to, that's added to `warnings`.
    pub(crate) async fn find(
        agent: &Agent,
        checkouts: Checkouts<'_>,
        discards: &[Discard],
        warnings: &mut Vec<String>,
    ) -> Result<Self> {
        let mut losses = Self::default();
        // Finding an owner may query the backend, so it's done once per author.
        let mut owners: Vec<(Author, Option<Owner>)> = Vec::new();

        for discard in discards {
            // In a team, the worktree and everything in it belong to the task.
            let is_shared = |root: &PathBuf| !(agent.is_in_team() && *root == checkouts.own_root);
            let Some(root) = find_real_root(&discard.dir).filter(is_shared) else {
                continue;
            };
            let changes = list_changes(&root, discard).unwrap_or_else(|error| {
                warnings.push(format!(
                    "AgentCoord couldn't check whose changes `{}` discards: {error}",
                    discard.command
                ));
                Vec::new()
            });

            for (path, author) in changes {
                losses.files.insert((root.clone(), path.clone()));
                let Some(author) = author else { continue };

                let owner = if let Some((_, owner)) = owners.iter().find(|(known, _)| *known == author) {
                    owner.clone()
                } else {
                    let owner = find_other_owner(agent, checkouts.state_dir, &author).await?;
                    owners.push((author, owner.clone()));
                    owner
                };
                if let Some(owner) = owner {
                    losses
                        .of_others
                        .entry(root.clone())
                        .or_default()
                        .insert(LostChange { path, owner });
                }
            }
        }
        Ok(losses)
    }

    /// Returns an objection if any of them belongs to a running agent.
    pub(crate) fn to_objection(&self, agent: &Agent) -> Option<Objection> {
        let changes: Vec<_> = self
            .of_others
            .values()
            .flatten()
            .filter(|change| change.owner.is_running)
            .collect();
        let holder = &changes.first()?.owner.name;
        let same_holder = changes.iter().filter(|change| change.owner.name == *holder);

        Some(Objection {
            problem: format!(
                "This command would erase the uncommitted changes of agents that are still running: {}.",
                describe(changes.iter().copied())
            ),
            advice: format!(
                "Leave those files out. To undo your own changes in them, edit them instead. {}",
                agent.audience.advise_on_discarding()
            ),
            cause: Refusal {
                paths: same_holder.map(|change| change.path.to_string()).collect(),
                holder: holder.clone(),
                lock: None,
                command: None,
            },
        })
    }

    /// Lists every file in which the command discards changes, whoever has made them, with the root of its checkout.
    pub(crate) fn list_discarded_files(&self) -> impl Iterator<Item = &(PathBuf, RepoPath)> {
        self.files.iter()
    }

    /// Returns a rejection if another agent's change has no copy. `explain_failure` says why a file has none.
    pub(crate) fn reject_if_unsaved(
        &self,
        agent: &Agent,
        explain_failure: impl Fn(&Path, &RepoPath) -> Option<String>,
    ) -> Option<Rejection> {
        let (root, changes, reason) = self.of_others.iter().find_map(|(root, changes)| {
            let reason = changes.iter().find_map(|change| explain_failure(root, &change.path))?;
            Some((root, changes, reason))
        })?;
        let unsaved = changes
            .iter()
            .filter(|change| explain_failure(root, &change.path).is_some());

        Some(Rejection {
            message: format!(
                "This command discards uncommitted changes that aren't yours: {}. They couldn't be saved ({reason}). {}",
                describe(unsaved),
                agent.audience.advise_on_discarding()
            ),
            cause: None,
        })
    }
}

fn describe<'a>(changes: impl IntoIterator<Item = &'a LostChange>) -> String {
    let name = |change: &LostChange| format!("{} ({})", mention(&change.path), mention(&change.owner.name));
    summarize(changes.into_iter().map(name), MAX_LISTED_FILES)
}

/// Asks git which files lose changes, by the root of their checkout.
pub(crate) fn list_discarded_paths(discards: &[Discard]) -> BTreeMap<PathBuf, BTreeSet<RepoPath>> {
    let mut paths: BTreeMap<PathBuf, BTreeSet<RepoPath>> = BTreeMap::new();
    for discard in discards {
        if let Some(root) = find_real_root(&discard.dir)
            && let Ok(lost) = list_changes(&root, discard)
        {
            paths
                .entry(root)
                .or_default()
                .extend(lost.into_iter().map(|(path, _)| path));
        }
    }
    paths
}

/// Returns the root of the checkout that a command runs in.
pub(crate) fn find_real_root(directory: &Path) -> Option<PathBuf> {
    find_root(&real(directory).ok()?).map(Path::to_owned)
}

/// Lists the files in which a command would lose changes, with their authors.
fn list_changes(root: &Path, discard: &Discard) -> Result<Vec<(RepoPath, Option<Author>)>, GitError> {
    let git = Git::at(&discard.dir);
    let list = |command: &str, options: &[String]| {
        git.command(command.split(' '))
            .args(options)
            .arg("--")
            .args(&discard.pathspecs)
            .list_paths()
    };
    let unstaged = || list("ls-files -z --full-name --modified", &[]);
    let staged = |options| list("diff -z --cached --name-only --no-renames --no-relative", options);
    let only_added = ["--diff-filter=A".to_owned()];

    let (files, kept) = match &discard.loss {
        Loss::Unstaged => (unstaged()?, staged(&[])?),
        Loss::Tracked => ([unstaged()?, staged(&[])?].concat(), Vec::new()),
        Loss::Added => (staged(&only_added)?, Vec::new()),
        Loss::Untracked(options) => (
            list("ls-files -z --full-name --others --exclude-standard", options)?,
            Vec::new(),
        ),
    };
    Journal::of(root).list_authors(&files, &kept)
}

/// Returns whom an author's changes belong to now, unless that's `agent`.
async fn find_other_owner(agent: &Agent, state_dir: &Path, author: &Author) -> Result<Option<Owner>> {
    let store = agent.store().await?;
    let other = |name: &str, is_running| {
        Some(Owner {
            name: name.to_owned(),
            is_running,
        })
    };

    let is_subagent = author.conversation.is_none();
    if is_subagent && author.name == agent.name {
        return Ok(None);
    }
    if is_subagent && is_registered_and_alive(&store, &author.name).await? {
        return Ok(other(&author.name, true));
    }

    let conversation = author.conversation.as_ref().or(author.parent_conversation.as_ref());
    let Some(presence) = conversation.and_then(|key| Presence::find_latest(state_dir, key)) else {
        // The hooks of an earlier release have only recorded a name.
        let (lead, _) = &author.lead;
        let is_running = is_registered_and_alive(&store, lead).await?;
        return Ok(other(lead, is_running).filter(|_| author.lead != agent.lead || agent.is_subagent));
    };

    if presence.conversation == agent.conversation && !agent.is_subagent {
        return Ok(None);
    }
    Ok(other(&presence.name, presence.is_running(&store).await?))
}
