//! The dependency changes that each checkout is due to receive, and who has heard about them.
//!
//! They're cached in the checkout's own git directory. A worktree that's created later needs a full install anyway, so
//! it starts with none.

use std::path::Path;

use agentcoord::backend::state_file::CacheFile;
use agentcoord_git::{Checkout, CommitId, Git, checkout_roots, git_dir_of, read_head};
use agentcoord_util::duration::now_millis;
use serde::{Deserialize, Serialize};

use super::installs::{Install, find_installs};
use super::notice::ReinstallNotice;
use crate::error::Result;
use crate::submission::Submission;

/// How many landings are remembered for one checkout.
const MAX_CHANGES: usize = 20;

/// How long agents keep being notified after the first notice. Those who start later would get stale news.
const AGENT_NOTICE_PERIOD_MS: u64 = 3_600_000;

/// Who is working in a checkout.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reader {
    /// The agent with this name.
    Agent(String),
    /// The person at the terminal.
    Person,
}

/// A landing that changed dependencies.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Change {
    branch: String,
    commit: CommitId,
    installs: Vec<Install>,
    /// The last `HEAD` that turned out not to include the commit, so that git is asked only once about each.
    absent_from: Option<CommitId>,
    first_announced_at: Option<u64>,
    announced_to: Vec<Reader>,
}

impl Change {
    fn is_news_to(&self, reader: &Reader, now: u64) -> bool {
        let is_stale = self
            .first_announced_at
            .is_some_and(|at| now.saturating_sub(at) > AGENT_NOTICE_PERIOD_MS);

        !self.announced_to.contains(reader) && (*reader == Reader::Person || !is_stale)
    }
}

/// Records in the other checkouts what they'll have to install once they have `commit`, which `submission` lands as.
///
/// Call this before the target moves, so that neither a kill nor a quick reader can miss it. If the target doesn't move
/// after all, no checkout receives the commit.
pub(crate) fn record_dependency_changes(checkout: &Checkout, submission: &Submission, [base, commit]: [&CommitId; 2]) {
    // A missing reminder is no reason to keep a branch from landing.
    if let Err(error) = try_record(checkout, submission, [base, commit]) {
        tracing::info!("could not find out whether dependencies have changed: {error}");
    }
}

fn try_record(checkout: &Checkout, submission: &Submission, [base, commit]: [&CommitId; 2]) -> Result<()> {
    let installs = find_installs(&checkout.git, base, commit)?;
    if installs.is_empty() {
        return Ok(());
    }

    let change = Change {
        branch: submission.branch.clone(),
        commit: commit.clone(),
        installs,
        absent_from: None,
        first_announced_at: None,
        announced_to: Vec::new(),
    };
    for root in checkout_roots(&checkout.common_dir) {
        // The branch's own worktree already has the change, and so do those that are stacked on it.
        if read_head(&root).is_some_and(|head| includes(&checkout.git, &head, &submission.tip)) {
            continue;
        }

        changes_file(&root).update(|changes| {
            changes.retain(|known| known.commit != change.commit);
            changes.push(change.clone());
            changes.drain(..changes.len().saturating_sub(MAX_CHANGES));
        });
    }
    Ok(())
}

/// Calls `show` if the checkout at `root` has received dependency changes that `reader` hasn't heard about. If `show`
/// returns false, the notice is kept for next time.
///
/// Hooks call this often, so it starts git only if there's such a change and `HEAD` has moved.
pub fn announce_reinstall(root: &Path, reader: &Reader, show: impl FnOnce(&ReinstallNotice) -> bool) {
    let file = changes_file(root);
    let Some(known) = file.read_existing() else { return };
    let Some(head) = read_head(root) else { return };
    let now = now_millis();

    let arrivals = Arrivals::find(
        root,
        &head,
        known.iter().filter(|change| change.is_news_to(reader, now)),
    );
    if arrivals.received.is_empty() && arrivals.absent.is_empty() {
        return;
    }

    // The notice is shown under the file's lock, so that two hooks of one agent can't both show it. The changes may
    // have been announced since we read them, so check again that they're news.
    file.update(|changes| {
        arrivals.update_changes(changes, root, &head);

        let is_due =
            |change: &&mut Change| arrivals.received.contains(&change.commit) && change.is_news_to(reader, now);
        let due: Vec<&mut Change> = changes.iter_mut().filter(is_due).collect();
        if due.is_empty() {
            return;
        }

        let was_shown = show(&build_notice(root, &due));
        if was_shown {
            for change in due {
                change.first_announced_at.get_or_insert(now);
                change.announced_to.push(reader.clone());
            }
        }
    });
}

/// The commits of some changes, divided by whether a checkout's `HEAD` includes them.
#[derive(Default)]
struct Arrivals {
    received: Vec<CommitId>,
    absent: Vec<CommitId>,
}

impl Arrivals {
    /// Asks git about each change, except for those that are already known to be absent from `head`.
    fn find<'a>(root: &Path, head: &CommitId, changes: impl Iterator<Item = &'a Change>) -> Self {
        let mut arrivals = Self::default();

        for change in changes.filter(|change| change.absent_from.as_ref() != Some(head)) {
            if includes(&Git::at(root), head, &change.commit) {
                arrivals.received.push(change.commit.clone());
            } else {
                arrivals.absent.push(change.commit.clone());
            }
        }
        arrivals
    }

    /// Remembers which changes `head` lacks, and forgets the installs that have been run since their change arrived.
    fn update_changes(&self, changes: &mut Vec<Change>, root: &Path, head: &CommitId) {
        for change in changes.iter_mut() {
            if self.absent.contains(&change.commit) {
                change.absent_from = Some(head.clone());
            } else if self.received.contains(&change.commit) {
                change.installs.retain(|install| !install.is_done(root));
            }
        }
        changes.retain(|change| !change.installs.is_empty());
    }
}

fn build_notice(root: &Path, changes: &[&mut Change]) -> ReinstallNotice {
    let mut installs = Vec::new();
    for change in changes {
        for install in &change.installs {
            installs.push((change.branch.as_str(), install));
        }
    }
    ReinstallNotice::new(root, &installs)
}

fn includes(git: &Git, head: &CommitId, commit: &CommitId) -> bool {
    // Git fails if the commit has been garbage-collected, in which case no `HEAD` includes it.
    head == commit || git.is_ancestor(commit, head).unwrap_or(false)
}

fn changes_file(root: &Path) -> CacheFile<Vec<Change>> {
    CacheFile::new(git_dir_of(root).join("agentcoord/dependency-changes"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_change_is_news_only_to_the_person() {
        let change = Change {
            branch: "ann".to_owned(),
            commit: CommitId::parse("a".repeat(40)).expect("a commit ID"),
            installs: Vec::new(),
            absent_from: None,
            first_announced_at: Some(0),
            announced_to: Vec::new(),
        };
        let agent = Reader::Agent("bob".to_owned());

        assert!(change.is_news_to(&agent, AGENT_NOTICE_PERIOD_MS));
        assert!(!change.is_news_to(&agent, AGENT_NOTICE_PERIOD_MS + 1));
        assert!(change.is_news_to(&Reader::Person, AGENT_NOTICE_PERIOD_MS + 1));
    }
}
