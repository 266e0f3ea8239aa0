//! The steps that a review is made of.

const NEXT_PLAN: &str = "'# Accounts' '- [ ] T1 Add login'";

/// A task, named after the first word of its title.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Task {
    T1,
    T2,
    T3,
    /// The item of a later plan, whatever its label is there.
    T4,
    /// The follow-up that [`Step::Tell`] adds.
    Follow,
}

impl Task {
    /// Finds the task whose name `text` starts with.
    pub(super) fn parse(text: &str) -> Self {
        if text.ends_with("Add login") {
            return Self::T4;
        }
        let mut tasks = [Self::T1, Self::T2, Self::T3, Self::T4, Self::Follow].into_iter();
        let found = tasks.find(|task| text.starts_with(&task.name()));
        found.unwrap_or_else(|| panic!("`{text}` doesn't name a task"))
    }

    pub(super) fn name(self) -> String {
        format!("{self:?}")
    }

    /// Returns the task whose line is next to this one's.
    pub(super) fn neighbor(self) -> Option<Self> {
        match self {
            Self::T1 => Some(Self::T3),
            Self::T3 => Some(Self::T1),
            _ => None,
        }
    }
}

/// How the server merges a branch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Method {
    Merge,
    Rebase,
    /// Keeps the commits' messages, and so their trailers.
    Squash,
    SquashToTitle,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    // The person uses AgentCoord.
    Land,
    LandSquashed,
    /// `land --pr`, which is merged at once.
    LandByPullRequest,
    /// `land --pr`, which has to wait for an approval.
    OpenPullRequest,
    /// `land`, which has to refuse.
    LandInVain,
    /// `land --pr`, which can't finish by itself, followed by the commands that it prints.
    LandAsAdvised,
    Tell,
    /// Like [`Step::Tell`], while another run has a `T1` too.
    TellOneOfTwo,
    /// Like [`Step::Tell`], with the run's branch checked out while `team --serve` waits.
    TellFromBranch,
    /// Runs `team` for the follow-up.
    Continue,
    DropTask(Task),
    Retry,
    StartOver,
    AddItem,
    /// Replaces the plan, and runs it.
    NextPlan,
    /// Replaces the plan of an unmerged run, and builds on that.
    AbandonPlan,
    /// Replaces the plan while its pull request is open, and takes the advice to make it a [`Step::SecondPlan`].
    KeepPlansApart,
    /// The same, but takes the advice to join the pull request.
    JoinPullRequest,
    /// Runs another plan file beside the first. Later steps are about that run, until [`Step::BackToFirstPlan`].
    SecondPlan,
    BackToFirstPlan,
    /// Does whatever the report says, until it has no next step.
    FollowAdvice,

    // The person changes the run's branch.
    Fixup(Task),
    DeleteLine(Task),
    /// Commits a file that's no task's.
    AddNotes,
    /// Edits a task's work in the last commit.
    Amend(Task),
    Reword(Task),
    SquashByHand,
    RebaseOnBase,
    RemoveCommit(Task),
    Revert(Task),
    DeleteBranch,

    // The person changes the base.
    MoveBase,
    MergeByHand,
    CherryPick(Task),
    RevertOnBase(Task),
    EditOnBase(Task),

    // The person talks to the server.
    /// Pushes the run's branch, and sets its upstream.
    Push,
    PushWithoutUpstream,
    ForcePush,
    PushBase,
    Fetch,
    Pull,
    /// Has the base squashed into main on the server, and goes back to main.
    FinishFeature,

    // Others change the server.
    ReviewerEdits(Task),
    /// Deletes the file of `T2`.
    ReviewerDeletesFile,
    ColleagueMovesMain,
    /// Adds a file to main that conflicts with `T2`'s file.
    ColleagueConflicts,
    /// Lands the run by name, which needs `land.remote`.
    ColleagueLandsRun,
    /// Lands the pushed branch like any other.
    ColleagueLandsBranch,
    /// Merges the branch, and deletes it.
    Server(Method),
    ServerKeepsBranches,
    ServerOnlySquashes,
}

impl Step {
    /// Returns the step's commands, which can use `git.sh`.
    pub(super) fn script(self) -> String {
        let on_branch = |script: &str| format!("git switch -q $branch; {script}; git switch -q $base");
        let review = |script: &str| format!("as_colleague $branch; {script}; git commit -qm Review; git push -q");
        let write_plan = |file: &str| format!("change {file} {NEXT_PLAN}; git push -q");

        match self {
            Self::Land | Self::LandInVain => "agentcoord land $branch".into(),
            Self::LandSquashed => "agentcoord land $branch --squash".into(),
            Self::LandByPullRequest | Self::LandAsAdvised => {
                "rm -f $TOP/needs-review; agentcoord land $branch --pr".into()
            }
            Self::OpenPullRequest => "touch $TOP/needs-review; agentcoord land $branch --pr".into(),
            Self::Tell | Self::TellOneOfTwo | Self::TellFromBranch => "agentcoord tell T1 Polish it".into(),
            Self::DropTask(task) => format!("agentcoord tasks cancel {task:?} --revert"),
            Self::AddItem => "echo '- [ ] T4 Add login' >> PLAN.md".into(),
            Self::NextPlan => write_plan("PLAN.md"),
            Self::AbandonPlan | Self::KeepPlansApart | Self::JoinPullRequest => format!("put PLAN.md {NEXT_PLAN}"),
            Self::SecondPlan => write_plan("SECOND.md"),
            Self::Continue | Self::Retry | Self::StartOver | Self::BackToFirstPlan | Self::FollowAdvice => {
                String::new()
            }

            Self::Fixup(task) => on_branch(&format!("edit {task:?}; git commit -qm Fix")),
            Self::DeleteLine(task) => on_branch(&format!("perl -ni -e 'print unless /{task:?}/' shop; save Cut")),
            Self::AddNotes => on_branch("change notes mine"),
            Self::Amend(task) => on_branch(&format!("edit {task:?}; git commit -q --amend --no-edit")),
            Self::Reword(task) => on_branch(&format!("reword {task:?}")),
            Self::SquashByHand => on_branch("git reset -q --soft $(git merge-base $base HEAD); git commit -qm Shop"),
            Self::RebaseOnBase => on_branch("git rebase -q $base"),
            Self::RemoveCommit(task) => on_branch(&format!("remove_commit {task:?}")),
            Self::Revert(task) => on_branch(&format!("git revert $(commit_of {task:?})")),
            Self::DeleteBranch => "git branch -qD $branch".into(),

            Self::MoveBase => "push_other_work".into(),
            Self::MergeByHand => "git merge -q $branch".into(),
            // With the same committer, a pick within a second would recreate the very same commit.
            Self::CherryPick(task) => {
                format!("GIT_COMMITTER_NAME=Picker git cherry-pick $(commit_of {task:?} $branch)")
            }
            Self::RevertOnBase(task) => format!("git revert $(commit_of {task:?})"),
            Self::EditOnBase(task) => format!("edit {task:?}; git commit -qm Later"),

            Self::Push => "git push -qu origin $branch".into(),
            Self::PushWithoutUpstream => "git push -q origin $branch".into(),
            Self::ForcePush => "git push -qf origin $branch".into(),
            Self::PushBase => "git push -q".into(),
            Self::Fetch => "git fetch -q --prune".into(),
            Self::Pull => "git pull -q --prune --ff-only".into(),
            Self::FinishFeature => "(branch=$base; merge_on_server Squash); git switch -q main; git pull -q".into(),

            Self::ReviewerEdits(task) => review(&format!("edit {task:?}")),
            Self::ReviewerDeletesFile => review("git rm -q T2"),
            Self::ColleagueMovesMain => "as_colleague main; push_other_work".into(),
            Self::ColleagueConflicts => "as_colleague main; change T2 theirs; git push -q".into(),
            Self::ColleagueLandsRun => "as_colleague $branch; git switch -q main; agentcoord land $branch".into(),
            Self::ColleagueLandsBranch => "as_colleague $branch; agentcoord land; git push -q origin main".into(),
            Self::Server(method) => format!("merge_on_server {method:?}"),
            Self::ServerOnlySquashes => "touch $TOP/only-squash".into(),
            Self::ServerKeepsBranches => "touch $TOP/keep-branches".into(),
        }
    }

    /// Returns whether the step leaves the person's clone as it is, so that no view can change.
    pub(super) fn is_remote(self) -> bool {
        matches!(
            self,
            Self::ReviewerEdits(_)
                | Self::ReviewerDeletesFile
                | Self::ColleagueMovesMain
                | Self::ColleagueLandsRun
                | Self::ColleagueLandsBranch
                | Self::Server(_)
                | Self::ServerKeepsBranches
                | Self::ServerOnlySquashes
                | Self::ColleagueConflicts
        )
    }
}
