//! Commits a job's work with its agent's message and the project's hooks.

use agentcoord_commit::lock_conflicts::OWN_COMMIT_VARIABLE;
use agentcoord_git::{CommitId, GitError};
use agentcoord_util::text::shorten_title;

use super::Job;
use crate::error::Result;
use crate::marks::is_trailer;

/// A hook that formats files fails when it has changed some, and one formatter can give another more to do.
const MAX_HOOK_RUNS: usize = 3;
/// Linters of commit messages refuse long lines.
const MAX_LINE_CHARS: usize = 72;

impl Job<'_> {
    /// Commits what's uncommitted, and marks the last commit as the task's. Returns what a hook has said if it refuses.
    pub(super) fn commit(&mut self, target: &CommitId) -> Result<Option<String>> {
        let mut refusal = None;
        let mut refused_tree = None;

        // Hooks can change files, so this commits until nothing is left, or a hook keeps refusing.
        for runs in 0..=MAX_HOOK_RUNS {
            let tree = self.branch(target).snapshot()?;
            // A refusal only deserves another run if the hook has changed the files.
            if let Some(refused) = &refused_tree
                && (*refused == tree || runs == MAX_HOOK_RUNS)
            {
                break;
            }
            // Everything is committed.
            if tree == self.worktree.git.tree_of(&self.worktree.git.resolve_head()?)? {
                refusal = None;
                break;
            }
            // A hook that passes, but stages everything each time, would commit files that have to stay out. So the last
            // round does without hooks.
            let runs_hooks = runs < MAX_HOOK_RUNS;
            refusal = self.commit_staged(target, runs_hooks)?;
            refused_tree = if refusal.is_some() { Some(tree) } else { None };
        }

        // The agent has made the last commit itself, so that still needs the trailer.
        if refusal.is_none() && self.branch(target).has_changes()? && !self.has_trailer()? {
            self.add_trailer()?;
            self.record.has_own_commit = false;
        }
        self.save()?;
        Ok(refusal)
    }

    /// Amends the last commit, so that it's marked as the task's.
    fn add_trailer(&self) -> Result<()> {
        let git = self.worktree.git.without_hooks();
        let amend = git.command([
            "commit",
            "--quiet",
            "--amend",
            "--no-edit",
            "--allow-empty",
            "--cleanup=whitespace",
        ]);
        amend
            .args(["--trailer", &self.mark.to_trailer()])
            .until(&self.run.time_limit())
            .run()?;
        Ok(())
    }

    /// Makes one attempt at a commit. Returns what a hook has said if it refuses.
    fn commit_staged(&mut self, target: &CommitId, runs_hooks: bool) -> Result<Option<String>> {
        // A task has one commit, however many tries it takes.
        if self.record.has_own_commit && self.has_trailer()? && self.branch(target).has_changes()? {
            self.record.has_own_commit = false;
            self.save()?;
            let git = self.worktree.git.without_hooks();
            git.command(["reset", "--quiet", "--soft", "HEAD^"]).run()?;
        }

        let mut git = self.worktree.git.with_env(OWN_COMMIT_VARIABLE, "1");
        if !runs_hooks {
            git = git.without_hooks();
        }
        for (name, value) in self.run.team.runner().variables() {
            git = git.with_env(name, value);
        }
        let commit = git.command([
            "commit",
            "--quiet",
            "--allow-empty",
            "--cleanup=whitespace",
            "-m",
            &self.write_message(),
        ]);

        match commit.supervised(&self.run.time_limit()).run() {
            // Git's own errors have another exit code.
            Err(error @ GitError::Failed { status, .. }) if status.code() == Some(1) => Ok(Some(error.to_string())),
            Err(error) => {
                self.record.has_own_commit = false;
                Err(error.into())
            }
            Ok(_) => {
                self.record.has_own_commit = true;
                Ok(None)
            }
        }
    }

    fn has_trailer(&self) -> Result<bool> {
        let git = &self.worktree.git;
        let message = git.messages([&git.resolve_head()?])?;
        Ok(message.lines().any(|line| line == self.mark.to_trailer()))
    }

    /// The output of a command that doesn't say `DONE:` wasn't written for a commit.
    fn write_message(&self) -> String {
        let trailer = self.mark.to_trailer();
        let title = shorten_title(&self.task.title);
        let Some(subject) = &self.record.subject else {
            return format!("{title}\n\n{trailer}");
        };
        let subject = if subject.is_empty() { title } else { subject };

        let summary = self.record.summary.as_deref().filter(|summary| *summary != subject);
        let lines = summary.unwrap_or_default().lines().filter(|line| !is_trailer(line));
        let options = textwrap::Options::new(MAX_LINE_CHARS).break_words(false);
        let options = options.word_splitter(textwrap::WordSplitter::NoHyphenation);
        let body: String = lines.map(|line| textwrap::fill(line, &options) + "\n").collect();
        format!("{subject}\n\n{body}\n{trailer}")
    }
}
