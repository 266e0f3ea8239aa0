//! Records which agent made each commit, since git only knows the user whose name they all commit under.

use std::path::Path;

use agentcoord::backend::state_file::CacheFile;
use agentcoord::core::op::sha256;
use agentcoord_git::{CommitId, LogEntry, TreeId};
use serde::{Deserialize, Serialize};

/// How many commits are remembered. The oldest are forgotten first.
const MAX_CREDITS: usize = 3_000;
/// An announcement is only needed until the command that commits has ended.
const MAX_ANNOUNCEMENTS: usize = 50;

/// The agents behind the latest commits that were made on this host.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct CommitCredits(Vec<Credit>);

#[derive(Debug, Serialize, Deserialize)]
struct Credit {
    commit: CommitId,
    /// Recognizes the commit after a rebase has changed its id.
    fingerprint: String,
    agent: String,
}

impl CommitCredits {
    /// Reads the credits.
    #[must_use]
    pub fn read(state_dir: &Path) -> Self {
        credits_file(state_dir).read_existing().unwrap_or_default()
    }

    /// Credits an agent with a commit, unless another one already has it.
    pub fn record(state_dir: &Path, commit: &LogEntry, agent: &str) {
        credits_file(state_dir).update(|credits| credits.add(commit, agent));
    }

    /// Records that an agent is about to commit a tree. A git hook knows that, but not yet the commit's ID.
    pub(crate) fn announce(state_dir: &Path, tree: TreeId, agent: &str) {
        announcements_file(state_dir).update(|all| {
            all.retain(|(known, _)| *known != tree);
            all.push((tree, agent.to_owned()));
            all.drain(..all.len().saturating_sub(MAX_ANNOUNCEMENTS));
        });
    }

    /// Returns the name of the agent that last set out to commit a tree.
    #[must_use]
    pub fn find_announcement(state_dir: &Path, tree: &TreeId) -> Option<String> {
        let mut all = announcements_file(state_dir).read().into_iter();
        all.find_map(|(known, agent)| (known == *tree).then_some(agent))
    }

    /// Returns the name of the agent that made exactly this commit.
    #[must_use]
    pub fn find_by_id(&self, commit: &CommitId) -> Option<&str> {
        let credit = self.0.iter().find(|credit| credit.commit == *commit)?;
        Some(&credit.agent)
    }

    /// Returns the name of the agent that made a commit, or the commit that it's a copy of.
    #[must_use]
    pub fn find_agent(&self, commit: &LogEntry) -> Option<&str> {
        if let Some(agent) = self.find_by_id(&commit.id) {
            return Some(agent);
        }

        // Two agents may have used the same subject within a second, and then we can't tell.
        let fingerprint = fingerprint(commit);
        let mut originals = self.0.iter().filter(|credit| credit.fingerprint == fingerprint);
        let agent = &originals.next()?.agent;
        originals.all(|other| other.agent == *agent).then_some(agent)
    }

    fn add(&mut self, commit: &LogEntry, agent: &str) {
        if self.0.iter().any(|credit| credit.commit == commit.id) {
            return;
        }

        self.0.push(Credit {
            commit: commit.id.clone(),
            fingerprint: fingerprint(commit),
            agent: agent.to_owned(),
        });
        self.0.drain(..self.0.len().saturating_sub(MAX_CREDITS));
    }
}

fn fingerprint(commit: &LogEntry) -> String {
    let text = format!("{} {} {}", commit.authored_at.as_secs(), commit.author, commit.subject);
    sha256(text.as_bytes())[..16].to_owned()
}

fn credits_file(state_dir: &Path) -> CacheFile<CommitCredits> {
    CacheFile::new(state_dir.join("commit-credits"))
}

fn announcements_file(state_dir: &Path) -> CacheFile<Vec<(TreeId, String)>> {
    CacheFile::new(state_dir.join("commit-announcements"))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn commit(digit: &str, subject: &str) -> LogEntry {
        LogEntry {
            id: CommitId::parse(digit.repeat(40)).expect("a valid id"),
            short_id: digit.repeat(7),
            authored_at: Duration::from_secs(60),
            author: "Ann".to_owned(),
            trailer: None,
            subject: subject.to_owned(),
        }
    }

    #[test]
    fn rebased_commit_keeps_its_credit_unless_that_is_ambiguous() {
        let mut credits = CommitCredits::default();
        credits.add(&commit("1", "Parse times"), "finch");
        credits.add(&commit("2", "wip"), "finch");
        credits.add(&commit("3", "wip"), "wren");

        assert_eq!(credits.find_agent(&commit("3", "wip")), Some("wren"));
        assert_eq!(credits.find_agent(&commit("4", "Parse times")), Some("finch"));
        assert_eq!(credits.find_agent(&commit("5", "wip")), None);
        assert_eq!(credits.find_agent(&commit("6", "Something else")), None);
    }
}
