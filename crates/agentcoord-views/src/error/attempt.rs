//! What someone was trying to land, and with which options. That decides which advice is safe to give.

use agentcoord_land::Options;
use agentcoord_system::quote::shell_quote;

/// A command that takes a branch through the merge queue.
#[derive(Clone, Copy, Debug)]
pub enum Attempt<'a> {
    /// `land`, for the branch that's checked out.
    CheckedOut(LandFlags<'a>),
    /// `land RUN`. The person is on some other branch, which our advice mustn't change.
    Run { branch: &'a str, flags: LandFlags<'a> },
    /// `tasks cancel TASK --revert`, whose temporary branch is gone by the time that anyone reads our advice.
    Drop { task: &'a str },
}

impl Attempt<'_> {
    /// Returns the command that repeats it.
    pub fn command(self) -> String {
        match self {
            Self::CheckedOut(flags) => flags.command(),
            Self::Run { branch, flags } => flags.command_for_run(branch),
            Self::Drop { task } => format!("agentcoord tasks cancel {task} --revert"),
        }
    }
}

/// The options of `land` that affect its result, and that a suggested command therefore has to keep.
#[derive(Clone, Copy, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "they're independent flags")]
pub struct LandFlags<'a> {
    pub squash: bool,
    pub pr: bool,
    pub keep_removed: bool,
    pub allow_revert: bool,
    pub no_task: bool,
    pub task: Option<&'a str>,
}

impl<'a> LandFlags<'a> {
    /// Completes this task, or none at all, instead of the one that was chosen.
    pub(super) fn completing(mut self, task: Option<&'a str>) -> Self {
        self.task = task;
        self.no_task = task.is_none();
        self
    }

    /// Returns the command for the branch that's checked out.
    pub(super) fn command(self) -> String {
        let switches = [
            (self.squash, " --squash"),
            (self.pr, " --pr"),
            (self.keep_removed, " --keep-removed"),
            (self.allow_revert, " --allow-revert"),
            (self.no_task, " --no-task"),
        ];
        let given: String = switches
            .iter()
            .filter_map(|&(is_set, flag)| is_set.then_some(flag))
            .collect();

        match self.task {
            Some(task) => format!("agentcoord land{given} --task {}", shell_quote(task)),
            None => format!("agentcoord land{given}"),
        }
    }

    /// Returns the command for a run's branch, without the options that `land RUN` refuses.
    pub fn command_for_run(mut self, branch: &str) -> String {
        self.task = None;
        format!("{} {}", self.command(), shell_quote(branch))
    }
}

impl From<&Options> for LandFlags<'_> {
    fn from(options: &Options) -> Self {
        Self {
            squash: options.is_squashed,
            pr: options.uses_pull_request,
            keep_removed: options.keeps_removed,
            ..Self::default()
        }
    }
}
