//! The result of `land`: its JSON fields and its exit code.

mod wording;

use std::path::PathBuf;

use agentcoord_check::last_lines;
use agentcoord_git::Checkout;
use agentcoord_land::{
    AutoMerge, CheckRun, Claim, ConflictKind, Conflicts, LandingFailure, Position, ReviewFailure, State, Submission,
    Withdrawal, describe_outcome,
};
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use agentcoord_views::output::{Page, Render, Taken};
use agentcoord_views::tasks::view::OneTask;
use serde::Serialize;

use crate::commands::tasks::view::MaybeTask;

pub(crate) use self::wording::describe_position;

#[derive(Debug, Serialize)]
pub(crate) struct View {
    branch: String,
    onto: String,
    #[serde(flatten)]
    status: Status,
    /// The names of the files in `auto_merged`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    kept: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    auto_merged: Vec<MergedFile>,
    notes: Vec<String>,
    /// How to get from the agent's current work to a branch that failed in the background.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    steps: Vec<String>,
}

#[expect(clippy::large_enum_variant, reason = "there's only one for each command")]
#[derive(Debug, Serialize)]
#[serde(tag = "state", rename_all = "snake_case")]
enum Status {
    Landed {
        commit: String,
        commits: u64,
        seconds: u64,
        check: Option<CheckRun>,
        /// The task that was completed.
        #[serde(skip_serializing_if = "Option::is_none")]
        done: Option<OneTask>,
        #[serde(skip_serializing_if = "Option::is_none")]
        next: Option<MaybeTask>,
    },
    Queued {
        ahead: Vec<String>,
        /// The task that the landing will complete.
        task: Option<QueuedTask>,
        #[serde(skip_serializing_if = "Option::is_none")]
        next: Option<MaybeTask>,
        #[serde(skip)]
        position: Position,
        /// Whether the branch was started for its task.
        #[serde(skip)]
        is_bound: bool,
    },
    Nothing,
    UnderWay {
        ahead: Vec<String>,
        /// The last branch in the running check, and how many seconds that check has taken so far.
        running: Option<(String, u64)>,
        /// Roughly how much longer the landing will take.
        estimated_seconds: Option<u64>,
        #[serde(skip)]
        position: Position,
    },
    Conflict {
        files: Vec<ConflictedFile>,
        #[serde(skip)]
        stage: ConflictStage,
    },
    CheckFailed(FailedCheck),
    Cancelled {
        #[serde(skip)]
        was_requested_here: bool,
    },
}

#[derive(Debug, Serialize)]
struct FailedCheck {
    why: String,
    check: CheckRun,
    /// The target's commit that the branch was checked on top of.
    onto_commit: String,
    output: PathBuf,
    /// Whether the target fails the check without the branch too.
    target_fails: bool,
    /// Set if it was the review that failed, rather than the check.
    #[serde(skip_serializing_if = "Option::is_none")]
    review: Option<ReviewFailure>,
    #[serde(skip)]
    tail: Vec<String>,
    #[serde(skip)]
    retry: String,
}

#[derive(Debug, Serialize)]
struct QueuedTask {
    id: String,
    title: String,
}

#[derive(Clone, Copy, Debug)]
enum ConflictStage {
    Rebase,
    Merge,
    /// The branch isn't checked out here, so nothing has been started.
    NotStarted,
}

#[derive(Debug, Serialize)]
struct ConflictedFile {
    path: String,
    /// The last commit on the target that changed it.
    change: String,
    is_deleted: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    kind: Option<ConflictKind>,
}

#[derive(Debug, Serialize)]
struct MergedFile {
    path: String,
    lines: Vec<String>,
    omitted_lines: usize,
}

impl View {
    pub(super) fn nothing(branch: String, onto: String) -> Self {
        Self::new(branch, onto, Status::Nothing, Vec::new())
    }

    pub(super) fn conflict(branch: String, onto: String, conflicts: Conflicts) -> Self {
        let describe = |file: agentcoord_land::ConflictedFile| ConflictedFile {
            path: file.path.to_string(),
            change: file.last_change,
            is_deleted: file.kind == ConflictKind::Deleted,
            kind: Some(file.kind),
        };
        let stage = if conflicts.is_merge {
            ConflictStage::Merge
        } else {
            ConflictStage::Rebase
        };
        let status = Status::Conflict {
            files: conflicts.files.into_iter().map(describe).collect(),
            stage,
        };
        Self::new(branch, onto, status, conflicts.auto_merged)
    }

    pub(super) fn waiting(branch: String, onto: String, position: Position) -> Self {
        let running = position
            .checking
            .as_ref()
            .and_then(|(all, elapsed)| Some((all.last()?.clone(), elapsed.as_secs())));
        let status = Status::UnderWay {
            ahead: position.ahead.clone(),
            running,
            estimated_seconds: position.estimated_wait.map(|wait| wait.as_secs()),
            position,
        };
        Self::new(branch, onto, status, Vec::new())
    }

    pub(super) fn queued(submission: Submission, position: Position, is_bound: bool) -> Self {
        let status = Status::Queued {
            ahead: position.ahead.clone(),
            task: submission
                .claim
                .map(|Claim { key, title, .. }| QueuedTask { id: key, title }),
            next: None,
            position,
            is_bound,
        };
        Self::new(
            submission.branch,
            submission.target.branch,
            status,
            submission.auto_merged,
        )
    }

    /// Makes a cancellation a success, for the command that asked for it.
    pub(super) fn requested_here(mut self) -> Self {
        if let Status::Cancelled { was_requested_here } = &mut self.status {
            *was_requested_here = true;
            self.steps.clear();
        }
        self
    }

    /// # Errors
    /// The worker's error, if that's the outcome.
    pub(super) fn finished(
        checkout: &Checkout,
        submission: Submission,
        done: Option<OneTask>,
        steps: Vec<String>,
    ) -> Result<Self, CliError> {
        let status = match submission.state.clone() {
            State::Landed { commit, seconds } => Status::Landed {
                commit: checkout.git.abbreviate(&commit)?,
                commits: submission.commits as u64,
                seconds,
                check: submission.check,
                done,
                next: None,
            },
            State::Withdrawn(Withdrawal::NothingToLand) => Status::Nothing,
            State::Withdrawn(_) => Status::Cancelled {
                was_requested_here: false,
            },
            State::Failed(LandingFailure::Conflict(paths)) => {
                let describe = |path| ConflictedFile {
                    path,
                    change: String::new(),
                    is_deleted: false,
                    kind: None,
                };
                Status::Conflict {
                    files: paths.iter().map(ToString::to_string).map(describe).collect(),
                    stage: ConflictStage::NotStarted,
                }
            }
            State::Failed(LandingFailure::CheckFailed(failure)) => Status::CheckFailed(FailedCheck {
                why: failure.why,
                check: CheckRun {
                    command: failure.command,
                    seconds: failure.seconds,
                    ..CheckRun::default()
                },
                onto_commit: failure.onto.short().to_owned(),
                tail: last_lines(&failure.log),
                output: failure.log,
                target_fails: failure.is_target_broken,
                review: failure.review,
                retry: submission.options.command(),
            }),
            State::Failed(LandingFailure::Error(error)) => {
                let mut failure = CliError::with_output(Exit::Code(error.exit), "LANDING", &error.message);
                failure.awaits_review = error.awaits_review;
                let notes = [&failure.notes[..], &steps].concat();
                let add_step = |failure: CliError, (purpose, command)| failure.next(purpose, command);
                return Err(error.next.into_iter().fold(failure.notes(notes), add_step));
            }
            _ => {
                let refusal = CliError::new(Exit::Refused, "REFUSED", describe_outcome(&submission));
                return Err(refusal
                    .notes(steps)
                    .next("land the new version", submission.options.command()));
            }
        };
        Ok(Self {
            notes: submission.notes,
            steps,
            ..Self::new(
                submission.branch,
                submission.target.branch,
                status,
                submission.auto_merged,
            )
        })
    }

    /// Returns whether the agent is done with its task.
    pub(super) fn has_landed_or_is_queued(&self) -> bool {
        matches!(self.status, Status::Landed { .. } | Status::Queued { .. })
    }

    pub(super) fn had_nothing_to_land(&self) -> bool {
        matches!(self.status, Status::Nothing)
    }

    /// Says whether the branch has landed, for a command that has something else to show.
    pub(super) fn summarize(&self) -> Option<String> {
        let Status::Landed { commit, .. } = &self.status else {
            return None;
        };
        Some(format!("{} has landed on {} as {commit}", self.branch, self.onto))
    }

    pub(super) fn set_next(&mut self, task: MaybeTask) {
        if let Status::Landed { next, .. } | Status::Queued { next, .. } = &mut self.status {
            *next = Some(task);
        }
    }

    fn new(branch: String, onto: String, status: Status, auto_merged: Vec<AutoMerge>) -> Self {
        let describe = |file: AutoMerge| MergedFile {
            path: file.path.to_string(),
            lines: file.lines,
            omitted_lines: file.omitted_lines,
        };
        let mut auto_merged: Vec<MergedFile> = auto_merged.into_iter().map(describe).collect();
        auto_merged.sort_by(|one, other| one.path.cmp(&other.path));

        let kept = auto_merged.iter().map(|file| file.path.clone()).collect();
        Self {
            branch,
            onto,
            status,
            kept,
            auto_merged,
            notes: Vec::new(),
            steps: Vec::new(),
        }
    }
}

impl Render for View {
    fn table(&self, page: &mut Page) {
        self.show_status(page);
        self.show_steps(page);
    }

    fn ids(&self) -> Vec<String> {
        if let Status::Landed { commit, .. } = &self.status {
            vec![commit.clone()]
        } else {
            Vec::new()
        }
    }

    fn exit(&self) -> Exit {
        match &self.status {
            Status::Landed { .. }
            | Status::Queued { .. }
            | Status::Nothing
            | Status::Cancelled {
                was_requested_here: true,
            } => Exit::Done,
            Status::Cancelled {
                was_requested_here: false,
            } => Exit::Expired,
            Status::UnderWay { .. } => Exit::Nothing,
            Status::Conflict { .. } => Exit::Conflict,
            Status::CheckFailed(_) => Exit::CheckFailed,
        }
    }

    fn taken(&self) -> Option<Taken> {
        if let Status::Landed { next: Some(next), .. } | Status::Queued { next: Some(next), .. } = &self.status {
            next.taken()
        } else {
            None
        }
    }
}
