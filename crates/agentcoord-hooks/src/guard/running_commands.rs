//! Tracks a conversation's shell commands, so that its agent counts as busy while they run, and so that we know what to
//! look at afterwards: which period for changes to files, and which commits.

use std::path::{Path, PathBuf};

use agentcoord::monitoring::activity::Activity;
use agentcoord_commit::CommitCredits;
use agentcoord_git::{CommitId, Git, LogEntry, find_root, read_head};
use agentcoord_shell::RepoCommand;
use agentcoord_system::quote::shell_quote;
use agentcoord_util::duration::now_millis;
use agentcoord_util::escape::quote_excerpt;

use crate::context::agent::Agent;
use crate::context::error::Result;
use crate::context::status::set_activity;
use crate::event::Event;
use crate::event::targets::RepoChanges;
use crate::state::commands::{FinishedCall, MAX_COMMAND_TIME_MS};
use crate::state::conversation::StateFile;
use crate::state::file_times::file_clock_now;

/// How many of a command's new commits we look at.
const MAX_NEW_COMMITS: usize = 20;

/// Text that suggests that a commit's message comes from somewhere other than the command itself.
const HIDDEN_MESSAGE_SIGNS: [&str; 5] = ["$", " -F", "--file", "--fixup", "--no-edit"];

/// Follows an agent's tool calls from start to finish.
pub(crate) struct RunningCommands<'a> {
    pub(crate) agent: &'a Agent,
    pub(crate) event: &'a Event,
    pub(crate) changes: &'a RepoChanges,
    pub(crate) state: &'a StateFile,
}

impl RunningCommands<'_> {
    pub(crate) fn record_start(&self) {
        let Some(key) = self.event.command_key() else { return };
        let head = self.read_head();

        self.state.update(|state| {
            self.agent.record_session(state);
            state.start_command(key, &self.agent.name, head, file_clock_now());
        });
    }

    /// Records that the event's tool call has finished, or won't run.
    ///
    /// Coding agents run several tools at once, so the agent stays busy until it isn't waiting for any command.
    pub(crate) async fn finish_tool_call(&self) -> Result<FinishedCall> {
        let key = self.event.command_key().unwrap_or_default();
        let call = self
            .state
            .update(|state| state.finish_call(&key, &self.agent.name, file_clock_now()));

        let may_be_busy = call.was_waiting || self.event.change.as_shell().is_some();
        if may_be_busy && !call.is_waiting {
            set_activity(self.agent, Activity::Working).await?;
        }
        Ok(call)
    }

    /// Forgets the agent's tool calls, since none of them outlasts a turn.
    pub(crate) fn finish_turn(&self) {
        self.state.update(|state| {
            state.finish_turn(&self.agent.name);

            // Between turns, it's far more likely a person who changes files. Their holders still hear of it.
            if !self.agent.is_subagent {
                state.stop_watching_background();
            }
        });
    }

    /// Returns the time since which this conversation's commands may have changed files unnoticed, or `None` if none
    /// has run. The caller must then check for changes, because everything up to now counts as checked.
    pub(crate) fn take_unchecked_command_time(&self, call: &FinishedCall) -> Option<u64> {
        let background = self
            .state
            .update(|state| state.take_background_period(self.changes.runs_in_background, file_clock_now()));

        call.started_at.into_iter().chain(background).min()
    }

    /// Records that a command has left something running, unless the end of the turn will say whether it still is.
    pub(crate) fn record_background_work(&self) {
        let is_reported = self.event.sender == "claude"
            && self
                .event
                .change
                .as_shell()
                .is_some_and(|shell| shell.runs_in_background);
        if self.changes.runs_in_background && !is_reported {
            self.agent.file.update(|session| session.detached_at = now_millis());
        }
    }

    /// Whether a command may outlast the turn. Call this before [`Self::finish_turn`].
    pub(crate) fn may_outlast_turn(&self) -> bool {
        let is_watched = || self.state.read().is_watching_background();
        self.event.has_background_tasks.unwrap_or_else(is_watched)
            || now_millis().saturating_sub(self.agent.file.read().detached_at) < MAX_COMMAND_TIME_MS
    }

    /// Whether `HEAD` has moved during a command, or the command may have committed somewhere else.
    pub(crate) fn may_have_committed(&self, call: &FinishedCall) -> bool {
        let Some(shell) = self.event.change.as_shell() else {
            return false;
        };
        if shell.command.contains("commit") {
            return true;
        }
        call.command
            .as_ref()
            .is_some_and(|start| start.head != self.read_head())
    }

    /// Credits the commits that have appeared during a command to the agents that made them.
    pub(crate) fn credit_commits(&self, call: &FinishedCall, state_dir: &Path) {
        let Some((shell, start)) = self.event.change.as_shell().zip(call.command.as_ref()) else {
            return;
        };
        let runs_git_commit = self.changes.commits.iter().any(RepoCommand::is_git_commit);
        if !runs_git_commit && start.head == self.read_head() {
            return;
        }

        let range = match &start.head {
            Some(head) => format!("{head}..HEAD"),
            None => "HEAD".to_owned(),
        };
        // If git fails, as it does before the first commit, there's nothing to record.
        let git = Git::at(self.commit_dir());
        let commits = git.log_revisions(&range, MAX_NEW_COMMITS).unwrap_or_default();

        let likely_own = if runs_git_commit {
            select_own_commits(&shell.command, call.started_at.unwrap_or_default(), commits.clone())
        } else {
            Vec::new()
        };

        for commit in &commits {
            let announcer = find_announcer(&git, state_dir, commit);
            let matches_command = likely_own.iter().any(|own| own.id == commit.id);

            // An announcement is the best evidence, but it only names the main agent, even for a subagent's commit. So
            // the command decides if the announcement names our own main agent, or if there's none.
            let author = match &announcer {
                Some(name) if *name != self.agent.lead.0 => name,
                _ if matches_command => &self.agent.name,
                Some(main_agent) => main_agent,
                None => continue,
            };
            CommitCredits::record(state_dir, commit, author);
        }
    }

    /// Says so if `git reset --hard` has left a person's commit on no branch. Call this before [`Self::finish_tool_call`].
    pub(crate) fn describe_dropped_commit(&self, state_dir: &Path) -> Option<String> {
        let is_hard = self.event.change.as_shell()?.command.contains("--hard") && !self.agent.is_in_team();
        let reset = self
            .changes
            .rewrites
            .iter()
            .find(|rewrite| is_hard && rewrite.command == "git reset")?;
        let old_head = self.state.read().find_head_before(&self.event.command_key()?)?;

        // Git fails if the command has started in another repository, which then hasn't lost anything.
        let git = Git::at(&reset.dir);
        let dropped = git.log_revisions(&format!("HEAD..{old_head}"), MAX_NEW_COMMITS).ok()?;
        let credits = CommitCredits::read(state_dir);
        let commit = dropped.iter().find(|commit| credits.find_agent(commit).is_none())?;
        let on_no_branch = [
            "rev-list",
            "-1",
            commit.id.as_str(),
            "--not",
            "--branches",
            "--remotes",
            "--tags",
        ];
        git.command(on_no_branch)
            .text()
            .ok()
            .filter(|found| !found.is_empty())?;

        let root = find_root(&reset.dir).filter(|root| self.event.home_root.as_deref() != Some(*root));
        let place = root.map(|root| format!(" -C {}", shell_quote(&root.to_string_lossy())));
        Some(format!(
            "`git reset --hard` has dropped commit {} ({}), which is on no other branch. To bring it back: git{} merge {}",
            commit.short_id,
            quote_excerpt(&commit.subject),
            place.unwrap_or_default(),
            commit.short_id
        ))
    }

    fn read_head(&self) -> Option<CommitId> {
        read_head(find_root(&self.commit_dir())?)
    }

    /// The directory in which the event's command commits, if it does.
    fn commit_dir(&self) -> PathBuf {
        let commit = self.changes.commits.first();
        commit.map_or_else(|| self.event.tool_dir(), |commit| commit.dir.clone())
    }
}

/// Returns the agent that our git hook announced as the author of a commit, if the hook ran.
fn find_announcer(git: &Git, state_dir: &Path, commit: &LogEntry) -> Option<String> {
    // Announcements are stored by tree, so none can be found for a commit that git can't read.
    let tree = git.tree_of(&commit.id).ok()?;
    CommitCredits::find_announcement(state_dir, &tree)
}

/// Picks out the commits that a command made from those that appeared while it ran. It may also have pulled or switched
/// branches, and others may have committed in the meantime, even if its own commit failed.
fn select_own_commits(command: &str, started_at: u64, mut commits: Vec<LogEntry>) -> Vec<LogEntry> {
    // An amended commit keeps its date.
    if !command.contains("--amend") {
        commits.retain(|commit| commit.authored_at.as_secs() >= started_at / 1_000);
    }

    // A here-document spells out the message, even though the `$(cat <<EOF` around it looks like a hidden one.
    let has_here_document = command.contains("<<");

    // Without a message to compare, only a single commit can be attributed.
    let has_hidden_message = !has_here_document && HIDDEN_MESSAGE_SIGNS.iter().any(|sign| command.contains(sign));
    if has_hidden_message && commits.len() == 1 {
        return commits;
    }

    // Look for each commit's subject in the command. Quoting changes the punctuation, so only letters and digits count.
    let letters = |text: &str| text.replace(|c: char| !c.is_alphanumeric(), "");
    let command = letters(command);
    commits.retain(|commit| {
        let subject = letters(&commit.subject);
        !subject.is_empty() && command.contains(&subject)
    });
    commits
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn command_is_only_credited_with_new_commits_that_can_be_its_own() {
        for (command, subject, authored_at, is_own) in [
            ("git commit -m 'Don'\\''t panic'", "Don't panic", 60, true),
            ("git commit -F message.txt", "Parse times", 61, true),
            ("git commit --amend -m Reworded", "Reworded", 10, true),
            ("make test && git commit -m Mine", "By hand", 61, false),
            ("git commit -m \"$(cat <<EOF\nMine\nEOF\n)\"", "By hand", 61, false),
            ("git switch topic && git commit -m 'fix it'", "fix", 10, false),
            ("git pull && git commit -F message.txt", "Pulled", 10, false),
        ] {
            let commit = LogEntry {
                id: CommitId::parse("1".repeat(40)).expect("a valid id"),
                short_id: "1".repeat(7),
                authored_at: Duration::from_secs(authored_at),
                author: "Ann".to_owned(),
                trailer: None,
                subject: subject.to_owned(),
            };

            let own = select_own_commits(command, 60_500, vec![commit]);
            assert_eq!(!own.is_empty(), is_own, "{command}");
        }
    }
}
