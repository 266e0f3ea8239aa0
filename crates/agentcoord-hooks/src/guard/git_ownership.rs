//! Protects what agents share in a repository apart from files: the stash, recent commits, and operations in progress
//! such as a rebase.
//!
//! Git doesn't know which agent made them, so hooks record that after each git command. Once that agent has exited, they
//! are anyone's to use.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use agentcoord::backend::state_file::CacheFile;
use agentcoord::monitoring::outcome::Refusal;
use agentcoord_commit::CommitCredits;
use agentcoord_git::{Checkout, CommitId, DatedCommit, Git, Operation};
use agentcoord_shell::{HistoryRewrite, RepoCommand, StashUse};
use agentcoord_util::escape::mention;
use serde::{Deserialize, Serialize};

use super::objection::Objection;
use crate::context::agent::Agent;
use crate::context::error::Result;
use crate::event::targets::RepoChanges;
use crate::state::presence::{Presence, is_registered_and_alive};

/// How far back from `HEAD` we look for new or dropped commits.
const MAX_EXAMINED_COMMITS: usize = 20;

const MAX_RECORDED_COMMITS: usize = 100;

const SHORT_ID_DIGITS: usize = 10;

/// Who made what, as stored in the state directory.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
struct Ownership {
    stashes: BTreeMap<CommitId, Author>,
    /// By the root of the checkout that they're in progress in.
    operations: BTreeMap<PathBuf, Author>,
    /// In the order in which they were recorded.
    commits: Vec<(CommitId, Author)>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Author {
    name: String,
    /// The key of the agent's conversation. An agent and its subagents work together, so this is what's compared.
    conversation: String,
}

/// An objection that only counts while its author is running.
type Conflict<'a> = (&'a Author, Objection);

impl Author {
    fn object(&self, problem: String, advice: String) -> Conflict<'_> {
        let cause = Refusal {
            paths: Vec::new(),
            holder: self.name.clone(),
            lock: None,
            command: None,
        };
        (self, Objection { problem, advice, cause })
    }

    async fn is_running(&self, agent: &Agent, state_dir: &Path) -> Result<bool> {
        let store = agent.store().await?;

        Ok(match Presence::find_latest(state_dir, &self.conversation) {
            Some(presence) => presence.is_running(&store).await?,
            None => is_registered_and_alive(&store, &self.name).await?,
        })
    }
}

/// Returns an objection if the event's command would take over the commit, stash entry or operation of another agent
/// that's still running.
pub(crate) async fn check_git_ownership(
    agent: &Agent,
    changes: &RepoChanges,
    state_dir: &Path,
) -> Result<Option<Objection>> {
    if changes.rewrites.is_empty() && changes.stash_uses.is_empty() && changes.commits.is_empty() {
        return Ok(None);
    }

    let file = ownership_file(state_dir);
    let mut ownership = file.read();
    ownership.pass_to_successors(state_dir);

    let conversation = &agent.conversation;
    let mut conflicts = Vec::new();
    for rewrite in &changes.rewrites {
        conflicts.extend(ownership.check_rewrite(rewrite, conversation));
    }
    for stash_use in &changes.stash_uses {
        conflicts.extend(ownership.check_stash_use(stash_use, conversation));
    }
    for commit in &changes.commits {
        conflicts.extend(ownership.check_commit(commit, agent));
    }

    let mut exited = BTreeSet::new();
    for (author, objection) in conflicts {
        if !exited.contains(&author.conversation) && author.is_running(agent, state_dir).await? {
            return Ok(Some(objection));
        }
        exited.insert(&author.conversation);
    }

    // An abandoned operation passes to whoever continues it, since a command is credited with one that has no author.
    for (root, author) in &ownership.operations {
        if exited.contains(&author.conversation) {
            file.update(|stored| stored.operations.remove(root));
        }
    }
    Ok(None)
}

/// Records the commits, stash entries and operations that a command in `directory` has left behind since `started_at`.
pub(crate) fn record_git_ownership(agent: &Agent, state_dir: &Path, command: &str, directory: &Path, started_at: u64) {
    // Each question costs a call to git, so only ask the likely ones. `agentcoord commit` makes commits too.
    let may_have_committed = command.contains("commit");
    if !may_have_committed && !command.contains("git") {
        return;
    }

    let operation = find_operation(directory);

    let mut stash = Vec::new();
    if command.contains("stash") {
        stash = list_stash(directory);
    }

    let mut commits = Vec::new();
    if may_have_committed {
        // If git fails, as it does before the first commit, there's nothing to record.
        let latest = Git::at(directory).latest_commits(MAX_EXAMINED_COMMITS);
        commits = latest.unwrap_or_default();
    }

    let author = Author {
        name: agent.name.clone(),
        conversation: agent.conversation.clone(),
    };

    // Leave out the commits that are known to be another agent's.
    let credits = CommitCredits::read(state_dir);
    let is_own = |name: &str| name == agent.name || name == agent.lead.0;
    commits.retain(|commit| credits.find_by_id(&commit.id).is_none_or(is_own));

    ownership_file(state_dir).update(|ownership| {
        // Another agent's command that ran at the same time may have seen our commit first, and recorded it as its own.
        // The commits that still have a credit are known to be ours, so drop any such record.
        for id in made_since(&commits, started_at).filter(|id| credits.find_by_id(id).is_some()) {
            ownership.commits.retain(|(known, _)| known != id);
        }
        ownership.record_commits(&commits, started_at, &author);
        ownership.record_stash(&stash, started_at, &author);
        ownership.record_operation(operation, author);
    });
}

fn ownership_file(state_dir: &Path) -> CacheFile<Ownership> {
    CacheFile::new(state_dir.join("git-state"))
}

impl Ownership {
    /// Gives what a conversation has made to the one that has replaced it, as after `/clear`.
    fn pass_to_successors(&mut self, state_dir: &Path) {
        let committers = self.commits.iter_mut().map(|(_, author)| author);
        for author in committers
            .chain(self.stashes.values_mut())
            .chain(self.operations.values_mut())
        {
            if let Some(Presence { name, conversation, .. }) = Presence::find_latest(state_dir, &author.conversation)
                && conversation != author.conversation
            {
                *author = Author { name, conversation };
            }
        }
    }

    fn check_rewrite(&self, rewrite: &HistoryRewrite, conversation: &str) -> Vec<Conflict<'_>> {
        // If git can't resolve the revision, the command will fail anyway.
        let replaced = Git::at(&rewrite.dir).commits_after(&rewrite.base, MAX_EXAMINED_COMMITS);
        let replaced = replaced.unwrap_or_default();

        let mut conflicts = Vec::new();
        for (commit, author) in &self.commits {
            if !replaced.contains(commit) || author.conversation == conversation {
                continue;
            }
            let short_id = &commit.as_str()[..SHORT_ID_DIGITS];
            let problem = format!(
                "`{}` would replace commit {short_id}, which {} made.",
                rewrite.command,
                mention(&author.name)
            );
            conflicts.push(author.object(problem, format!("To undo it with a new commit: git revert {short_id}")));
        }
        conflicts
    }

    fn check_stash_use(&self, stash_use: &StashUse, conversation: &str) -> Vec<Conflict<'_>> {
        let authors: Vec<Option<&Author>> = list_stash(&stash_use.dir)
            .iter()
            .map(|entry| self.stashes.get(&entry.id))
            .collect();

        // Entries move down as others stash, so the agent may not know where its own is now.
        let own_index = authors
            .iter()
            .position(|author| author.is_some_and(|author| author.conversation == conversation));
        let advice = match own_index {
            Some(index) => format!("Yours is stash@{{{index}}}."),
            None => "To see the entries: git stash list".to_owned(),
        };

        let others = authors
            .into_iter()
            .enumerate()
            .filter(|(index, _)| stash_use.entries.contains(*index))
            .filter_map(|(_, author)| author.filter(|author| author.conversation != conversation));

        let mut conflicts = Vec::new();
        for other in others {
            let problem = format!(
                "`{}` would take changes that {} stashed, because all worktrees share one stash.",
                stash_use.command,
                mention(&other.name)
            );
            conflicts.push(other.object(problem, advice.clone()));
        }
        conflicts
    }

    fn check_commit(&self, commit: &RepoCommand, agent: &Agent) -> Option<Conflict<'_>> {
        let RunningOperation { root, operation } = find_operation(&commit.dir)?;
        let author = self.operations.get(&root)?;
        if author.conversation == agent.conversation {
            return None;
        }

        let problem = format!(
            "`{}` would become part of the {operation} that {} has in progress in this checkout.",
            commit.command,
            mention(&author.name)
        );
        Some(author.object(problem, agent.audience.offer_own_worktree("Wait until that's done")))
    }

    fn record_commits(&mut self, commits: &[DatedCommit], started_at: u64, author: &Author) {
        for id in made_since(commits, started_at) {
            if !self.commits.iter().any(|(recorded, _)| recorded == id) {
                self.commits.push((id.clone(), author.clone()));
            }
        }

        let excess = self.commits.len().saturating_sub(MAX_RECORDED_COMMITS);
        self.commits.drain(..excess);
    }

    fn record_stash(&mut self, stash: &[DatedCommit], started_at: u64, author: &Author) {
        // An empty list may just mean that the stash wasn't read.
        if stash.is_empty() {
            return;
        }
        self.stashes.retain(|id, _| stash.iter().any(|entry| entry.id == *id));

        // Another agent's command may have been running at the same time. The first to see an entry keeps it.
        for id in made_since(stash, started_at) {
            self.stashes.entry(id.clone()).or_insert_with(|| author.clone());
        }
    }

    fn record_operation(&mut self, running: Option<RunningOperation>, author: Author) {
        self.operations.retain(|root, _| find_operation(root).is_some());

        if let Some(running) = running {
            self.operations.entry(running.root).or_insert(author);
        }
    }
}

/// An operation such as a rebase, and the checkout that it's in progress in.
struct RunningOperation {
    root: PathBuf,
    operation: Operation,
}

fn find_operation(directory: &Path) -> Option<RunningOperation> {
    // Nothing can be in progress outside a checkout.
    let checkout = Checkout::discover(directory).ok()?;

    Some(RunningOperation {
        operation: checkout.operation_in_progress()?,
        root: checkout.root,
    })
}

/// Where git doesn't work, there's no stash to protect.
fn list_stash(directory: &Path) -> Vec<DatedCommit> {
    Git::at(directory).stash_entries().unwrap_or_default()
}

fn made_since(commits: &[DatedCommit], unix_millis: u64) -> impl Iterator<Item = &CommitId> {
    // Git only keeps whole seconds.
    let is_new = move |commit: &&DatedCommit| commit.unix_seconds >= unix_millis / 1_000;
    commits.iter().filter(is_new).map(|commit| &commit.id)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn commit(digit: &str, unix_seconds: u64) -> DatedCommit {
        let id = CommitId::parse(digit.repeat(40)).expect("a valid id");
        DatedCommit { id, unix_seconds }
    }

    fn author(name: &str) -> Author {
        Author {
            name: name.to_owned(),
            conversation: format!("{name}'s"),
        }
    }

    #[test]
    fn first_agent_to_see_a_new_commit_owns_it() {
        let commits = [commit("b", 7), commit("a", 6)];
        let mut ownership = Ownership::default();

        for name in ["ada", "bob"] {
            ownership.record_commits(&commits, 7_900, &author(name));
            ownership.record_stash(&commits, 7_900, &author(name));
        }

        let id = "b".repeat(40);
        let ada = json!({"name": "ada", "conversation": "ada's"});
        assert_eq!(
            json!(ownership),
            json!({"stashes": {&id: ada}, "operations": {}, "commits": [[id, ada]]})
        );
    }
}
