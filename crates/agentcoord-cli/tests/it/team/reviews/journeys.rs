//! The common ways to review and merge a run. Each one ends with following whatever advice is left.

use super::step::Method::{Merge, Rebase, Squash, SquashToTitle};
use super::step::Step::{self, *};
use super::step::Task::{T1, T2, T3};
use super::world::Start::{self, FailedTask, FeatureBranch, LandRemote, UncommittedPlan, UnpushedPlan, Usual};

/// The journeys that run at the quick size.
pub(super) const SAMPLE: [u32; 6] = [15, 17, 26, 36, 45, 53];

#[rustfmt::skip]
pub(super) const JOURNEYS: &[(u32, Start, &[Step])] = &[
    (1, Usual, &[Land, PushBase, NextPlan]),
    (2, Usual, &[MoveBase, LandSquashed]),
    (3, Usual, &[MergeByHand, DeleteBranch]),
    (4, Usual, &[Push, Server(Squash), Pull]),
    (5, Usual, &[Push, Server(SquashToTitle), Pull, DeleteBranch, EditOnBase(T1), EditOnBase(T2)]),
    (6, Usual, &[PushWithoutUpstream, Server(Merge), Pull, DeleteBranch]),
    (7, Usual, &[Push, Server(Rebase), Pull]),
    (8, Usual, &[Push, Server(Squash), Fetch, LandInVain]),
    (9, Usual, &[Fixup(T1), Land]),
    (10, Usual, &[Fixup(T3), Push, Server(Squash), Pull, DeleteBranch]),
    (11, Usual, &[Fixup(T2), Push, Server(SquashToTitle), Pull, DeleteBranch]),
    (12, Usual, &[Push, ReviewerEdits(T1), Server(Squash), Pull]),
    (13, Usual, &[Push, ReviewerEdits(T3), Server(SquashToTitle), Pull]),
    (14, Usual, &[Amend(T3), Land]),
    (15, Usual, &[Fixup(T2), SquashByHand, Land]),
    (16, Usual, &[Push, MoveBase, RebaseOnBase, ForcePush, Server(Merge), Pull]),
    (17, Usual, &[CherryPick(T1), CherryPick(T2), DeleteBranch]),
    (18, Usual, &[Revert(T3), Land]),
    (19, Usual, &[Revert(T3), Push, Server(Squash), Pull, DeleteBranch]),
    (20, Usual, &[Land, RevertOnBase(T3)]),
    (21, Usual, &[DeleteBranch, StartOver]),
    (22, Usual, &[DeleteBranch, NextPlan]),
    (23, Usual, &[SecondPlan, Land, PushBase, BackToFirstPlan, Push, Server(Squash), Pull]),
    (24, Usual, &[Push, Tell, Continue, Push, ColleagueMovesMain, Server(Squash), Pull]),
    (25, Usual, &[Push, DropTask(T3), Push, Server(Squash), Pull]),
    (26, Usual, &[Push, ReviewerEdits(T1), Fetch, LandInVain]),
    (27, Usual, &[LandByPullRequest]),
    (28, Usual, &[OpenPullRequest, Server(Squash), Pull, NextPlan, LandByPullRequest]),
    (29, Usual, &[OpenPullRequest, Tell, Continue, LandByPullRequest]),
    (30, LandRemote, &[ColleagueLandsRun, Pull]),
    (31, Usual, &[Push, ColleagueLandsBranch, Pull]),
    (32, UncommittedPlan, &[Fixup(T2), Push, Server(SquashToTitle), Pull, DeleteBranch, AddItem]),
    // The next run's branch has the same name, so git refuses a plain push.
    (33, Usual, &[ServerKeepsBranches, Push, Server(Squash), Pull, NextPlan, ForcePush]),
    (34, FailedTask, &[Push, Server(Squash), Pull, Retry]),
    (35, FeatureBranch, &[Land, PushBase, FinishFeature, NextPlan]),

    // These are rarer, but a mistake in them lands rejected or unapproved work, or cancels work that has landed.
    (36, Usual, &[Push, ReviewerDeletesFile, Server(SquashToTitle), Pull, NextPlan]),
    (37, Usual, &[OpenPullRequest, ReviewerEdits(T2), Tell, Continue, Fetch, LandInVain]),
    (38, Usual, &[PushWithoutUpstream, ReviewerEdits(T1), Fetch, LandInVain]),
    (39, Usual, &[Reword(T1), SquashByHand, Land]),
    (40, Usual, &[RemoveCommit(T3), MergeByHand]),
    (41, Usual, &[Push, ReviewerDeletesFile, Server(Squash), Pull, NextPlan]),

    // A reviewer adds a commit to an open pull request.
    (42, Usual, &[OpenPullRequest, ReviewerEdits(T3), Fetch]),
    (43, Usual, &[ServerKeepsBranches, OpenPullRequest, ReviewerEdits(T3), Server(Squash), Pull, NextPlan, LandByPullRequest]),
    (44, Usual, &[DropTask(T2), Fixup(T1), SquashByHand, OpenPullRequest, ReviewerEdits(T3), Server(Squash), Pull]),

    // A pull request belongs to one plan, and a label to one run.
    (45, Usual, &[OpenPullRequest, KeepPlansApart, BackToFirstPlan, TellOneOfTwo, Continue, OpenPullRequest]),
    (46, Usual, &[OpenPullRequest, JoinPullRequest, OpenPullRequest, LandByPullRequest]),
    (47, Usual, &[OpenPullRequest, DeleteBranch, KeepPlansApart]),
    (48, Usual, &[OpenPullRequest, DropTask(T2), OpenPullRequest]),

    // The report names everything that will land, and nothing that won't.
    (49, Usual, &[Push, AbandonPlan]),
    (50, Usual, &[DeleteLine(T3), AbandonPlan]),
    (51, Usual, &[DeleteLine(T1), Land]),
    (52, Usual, &[Push, AddNotes, Server(Squash), Pull]),

    // Advice works when it's followed.
    (53, UnpushedPlan, &[Push, Server(Squash), Fetch, LandInVain]),
    (54, UnpushedPlan, &[OpenPullRequest, Server(SquashToTitle), LandAsAdvised, NextPlan]),
    (55, UnpushedPlan, &[ServerOnlySquashes, LandAsAdvised, NextPlan]),
    (56, Usual, &[ColleagueConflicts, LandAsAdvised]),
    (57, Usual, &[TellFromBranch]),

    // A pull request is merged before a follow-up has been pushed to it.
    (58, Usual, &[OpenPullRequest, Tell, Continue, Server(Squash), Fetch]),
];
