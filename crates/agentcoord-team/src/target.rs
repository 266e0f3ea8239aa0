//! The branch that a run lands on, which is also the record of what's done.

use std::collections::{BTreeSet, HashMap};

use agentcoord::core::op::sha256;
use agentcoord::core::task::{Task, TaskDetail};
use agentcoord_git::{CommitId, Git, Interrupt, branch_ref};
use agentcoord_land::{Delivery, LandContext, target_of};

use crate::error::Result;

/// The trailer that marks the last of a task's commits. Its value comes from [`mark_of`].
pub(crate) const TRAILER: &str = "AgentCoord-Task";

const MAX_NAME_BYTES: usize = 50;

/// Returns a run's name and its target. `PLAN.md` lands on `team/plan`, and `specs/a/tasks.md` on `team/specs-a-tasks`.
pub(crate) fn name_run(plan: Option<&str>, onto: Option<&str>, queued: &[Task]) -> (String, String) {
    if let Some(plan) = plan {
        let name = to_name(plan.strip_suffix(".md").unwrap_or(plan));
        let target = onto.map_or_else(|| format!("team/{name}"), str::to_owned);
        return (name, target);
    }

    // The queue may have nothing but the tasks of a plan that another run has imported.
    let targets: BTreeSet<Option<&str>> = queued.iter().map(target_of).collect();
    let shared = targets.first().copied().flatten().filter(|_| targets.len() == 1);
    let target = onto.or(shared).unwrap_or("team/queue");
    (to_name(target.trim_start_matches("team/")), target.to_owned())
}

fn to_name(text: &str) -> String {
    let text = text.to_lowercase();
    let words = text.split(|letter: char| !letter.is_ascii_alphanumeric());
    let name = Vec::from_iter(words.filter(|word| !word.is_empty())).join("-");

    if text.is_ascii() && (1..=MAX_NAME_BYTES).contains(&name.len()) {
        return name;
    }
    let end = &name[name.len().saturating_sub(MAX_NAME_BYTES)..];
    format!("{end}-{}", &sha256(text.as_bytes())[..6])
        .trim_start_matches('-')
        .to_owned()
}

/// Identifies a task and what it asks for. Its ID isn't enough: once a plan's tasks are pruned, new items get the same
/// IDs. Titles repeat too, but a description ends with the item's section.
pub(crate) fn mark_of(detail: &TaskDetail) -> String {
    let text = format!(
        "{}\n{}",
        detail.task.title,
        detail.description.as_deref().unwrap_or_default()
    );
    format!("{} {}", detail.task.record.id, &sha256(text.as_bytes())[..8])
}

/// Creates the target from main, here and on the remote, unless it exists.
pub(crate) fn create_target(context: LandContext<'_>, branch: &str, limit: &Interrupt) -> Result<()> {
    let (git, name) = (&context.checkout.git, branch_ref(branch));
    let remote = match context.delivery(false) {
        Delivery::Local => None,
        Delivery::Push(remote) | Delivery::PullRequest(remote) => Some(remote),
    };
    let is_published = |remote: &str| -> Result<bool> {
        let listing = git.command(["ls-remote", "--", remote, &name]);
        Ok(!listing.until(limit).text()?.is_empty())
    };
    let create = |start: CommitId| git.command(["update-ref", &name, start.as_str(), ""]).run();

    match (&remote, git.find_commit(&name)?) {
        (Some(remote), local) if is_published(remote)? => {
            if local.is_none() {
                let fetch = git.command(["fetch", "--quiet", "--no-tags", "--", remote, &format!("{name}:{name}")]);
                fetch.until(limit).run()?;
            }
            return Ok(());
        }
        (_, None) => drop(create(context.fetch_target()?)?),
        (_, Some(_)) => {}
    }

    if let Some(remote) = &remote {
        let push = git.command(["push", "--quiet", "--", remote, &format!("{name}:{name}")]);
        // Another machine may have been quicker.
        if let Err(error) = push.until(limit).run()
            && !is_published(remote)?
        {
            return Err(error.into());
        }
    }
    Ok(())
}

/// The tasks whose trailers are on the target.
#[derive(Debug, Default)]
pub(crate) struct LandedTasks {
    scanned: Option<CommitId>,
    commits: HashMap<String, CommitId>,
}

impl LandedTasks {
    /// Finds the commit with which a task has landed, given where the target is.
    pub(crate) fn find(&mut self, git: &Git, target: &CommitId, task: &TaskDetail) -> Result<Option<CommitId>> {
        if self.scanned.as_ref() != Some(target) {
            self.scan(git, target)?;
        }

        // The target may have been reset since.
        match self.commits.get(&mark_of(task)) {
            Some(commit) if git.is_ancestor(commit, target)? => Ok(Some(commit.clone())),
            _ => Ok(None),
        }
    }

    fn scan(&mut self, git: &Git, target: &CommitId) -> Result<()> {
        // A squash merge has the trailers in the middle of its message, and may indent them.
        let log = git
            .command([
                "log",
                "--no-show-signature",
                "--reverse",
                "-z",
                "--format=%H%n%B",
                target.as_str(),
            ])
            .arg(format!("--grep={TRAILER}: "))
            .args(self.scanned.iter().map(|scanned| format!("^{scanned}")));

        for entry in log.text()?.split('\0') {
            let Some((commit, message)) = entry.split_once('\n') else {
                continue;
            };
            let commit = CommitId::parse(commit.as_bytes())?;
            let values = message
                .lines()
                .filter_map(|line| line.trim().strip_prefix(TRAILER)?.strip_prefix(": "));
            self.commits.extend(values.map(|id| (id.to_owned(), commit.clone())));
        }
        self.scanned = Some(target.clone());
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_short_and_safe_and_differ_where_paths_do() {
        assert_eq!(to_name("specs/001 Login/$(tasks)"), "specs-001-login-tasks");
        assert_ne!(to_name("план"), to_name("計画"));
        assert!(to_name(&"a/".repeat(99)).len() < 60);
    }
}
