//! Tracks a conversation's tool calls from the event before them to the event after.
//!
//! The second event never comes for a command that's denied or interrupted. So a command also counts as over once its
//! agent has moved on, or its turn has ended.

use agentcoord_git::CommitId;

use super::command_record::Command;
use super::conversation::ConversationState;

/// How long a command may run before its agent counts as stuck, and how long a background command is watched.
pub(crate) const MAX_COMMAND_TIME_MS: u64 = 3_600_000;

/// What's known about a tool call that's over.
#[derive(Debug)]
pub(crate) struct FinishedCall {
    /// The command, if it was one.
    pub(crate) command: Option<Command>,
    /// When that command started.
    pub(crate) started_at: Option<u64>,
    /// Whether the agent was waiting for any command until now.
    pub(crate) was_waiting: bool,
    /// Whether it's still waiting for another one.
    pub(crate) is_waiting: bool,
}

impl ConversationState {
    pub(crate) fn start_command(&mut self, key: String, agent: &str, head: Option<CommitId>, now: u64) {
        let command = Command {
            agent: agent.to_owned(),
            head,
            ..Command::default()
        };
        self.command_start_times.insert(key.clone(), now);
        self.commands.insert(key, command);
    }

    /// Returns the commit that was checked out when a running command started.
    pub(crate) fn find_head_before(&self, key: &str) -> Option<CommitId> {
        self.commands.get(key)?.head.clone()
    }

    /// Forgets a tool call that has finished or been refused.
    pub(crate) fn finish_call(&mut self, key: &str, agent: &str, now: u64) -> FinishedCall {
        let was_waiting = self.is_waiting_for_command(agent);
        let started_at = self.command_start_times.remove(key);
        let command = self.commands.remove(key);

        // Only commands have a recorded start. Other tools are quick, so they count as having started just now.
        self.overtake_commands(agent, started_at.unwrap_or(now), now);

        // Some coding agents don't identify their edits. Those end when their own files are recorded again.
        if !key.is_empty() {
            for record in self.files.values_mut() {
                record.open_call.take_if(|call| call == key);
            }
        }

        FinishedCall {
            command,
            started_at,
            was_waiting,
            is_waiting: self.is_waiting_for_command(agent),
        }
    }

    /// Updates an agent's running commands after another of its tool calls has run from `started_at` until `now`.
    ///
    /// Tools that run in parallel start together, so one that started after another had finished is a new step. Suppose
    /// that A is running, B finishes, and only then C starts. The agent has moved on, so it can't be waiting for A.
    fn overtake_commands(&mut self, agent: &str, started_at: u64, now: u64) {
        for command in self.commands.values_mut().filter(|command| command.agent == agent) {
            match command.overtaken_at {
                None => command.overtaken_at = Some(now),
                Some(overtaken_at) if overtaken_at <= started_at => command.is_left_behind = true,
                // The call ran in parallel with the one that first overtook the command.
                Some(_) => {}
            }
        }
    }

    /// Forgets all of an agent's tool calls. Those of its subagents may outlast its turn.
    pub(crate) fn finish_turn(&mut self, agent: &str) {
        self.commands.retain(|_, command| command.agent != agent);
        self.command_start_times
            .retain(|key, _| self.commands.contains_key(key));

        for record in self.files.values_mut().filter(|record| record.agent_name == agent) {
            record.open_call = None;
        }
    }

    /// Returns the time since which background commands may have changed files unnoticed, if any are being watched.
    /// The caller must then check for changes, because everything up to now counts as checked.
    ///
    /// No event reports that a background command has exited, so it's watched for a fixed time.
    pub(crate) fn take_background_period(&mut self, has_started_another: bool, now: u64) -> Option<u64> {
        // The stored time is 0 while nothing is being watched.
        let checked_at = Some(self.background_checked_at).filter(|&at| at > 0);
        if has_started_another {
            self.background_started_at = Some(now);
        }

        let started_at = self.background_started_at?;
        if now.saturating_sub(started_at) > MAX_COMMAND_TIME_MS {
            self.stop_watching_background();
            return None;
        }

        self.background_checked_at = now;
        checked_at
    }

    pub(crate) fn is_watching_background(&self) -> bool {
        self.background_started_at.is_some()
    }

    pub(crate) fn stop_watching_background(&mut self) {
        self.background_checked_at = 0;
        self.background_started_at = None;
    }

    fn is_waiting_for_command(&self, agent: &str) -> bool {
        self.commands
            .values()
            .any(|command| command.agent == agent && !command.is_left_behind)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_commands(commands: &[(&str, &str)]) -> ConversationState {
        let mut state = ConversationState::default();
        for (key, agent) in commands {
            state.start_command((*key).to_owned(), agent, None, 1);
        }
        state
    }

    #[test]
    fn agent_waits_until_the_last_of_its_parallel_commands_has_finished() {
        let mut state = with_commands(&[("a", "ada"), ("b", "ada"), ("c", "ada"), ("d", "subagent")]);

        assert!(state.finish_call("c", "ada", 2).is_waiting);
        assert!(state.finish_call("b", "ada", 3).is_waiting);
        assert!(!state.finish_call("a", "ada", 4).is_waiting);
    }

    #[test]
    fn agent_that_has_moved_on_is_not_waiting_for_an_earlier_command() {
        let mut state = with_commands(&[("denied", "ada"), ("next", "ada")]);
        state.finish_call("next", "ada", 2);
        state.start_command("later".to_owned(), "ada", None, 3);

        assert!(!state.finish_call("later", "ada", 4).is_waiting);
        assert_eq!(state.finish_call("denied", "ada", 5).started_at, Some(1));
    }

    #[test]
    fn end_of_a_turn_leaves_the_commands_of_subagents() {
        let mut state = with_commands(&[("a", "ada"), ("b", "subagent")]);

        state.finish_turn("ada");

        assert_eq!(state.command_start_times.keys().collect::<Vec<_>>(), ["b"]);
        assert!(state.is_waiting_for_command("subagent") && !state.is_waiting_for_command("ada"));
    }

    #[test]
    fn background_command_is_watched_for_a_limited_time() {
        let mut state = ConversationState::default();

        assert_eq!(state.take_background_period(true, 10), None);
        assert_eq!(state.take_background_period(false, 20), Some(10));
        assert_eq!(state.take_background_period(false, MAX_COMMAND_TIME_MS), Some(20));
        assert_eq!(state.take_background_period(false, MAX_COMMAND_TIME_MS + 11), None);
        assert_eq!(state.background_checked_at, 0);
    }
}
