//! Takes a finished task's work off its run's branch. Git does that if it can, and an agent otherwise.

use agentcoord::backend::Connection;
use agentcoord::core::op::Actor;
use agentcoord::core::redact;
use agentcoord::core::task::{CancelTask, RedriveTask, Task, TaskStatus};
use agentcoord_caller::IfUnknown;
use agentcoord_check::last_lines;
use agentcoord_git::{Attributes, CommitId, branch_ref};
use agentcoord_land::{LandContext, LandError, LandingFailure, Options, State, TICK_SUBJECT, WorkerError};
use agentcoord_util::text::{shorten_title, summarize_paths};
use serde::Serialize;

use super::subject::Subject;
use crate::error::{Result, TeamError};
use crate::event::TaskName;
use crate::git::trailers::Trailers;
use crate::handover::{
    Landing, SideLanding, lock_branch, name_revert_branch, remove_worktree, settle_interrupted_revert,
};
use crate::marks::Mark;
use crate::plan::{read_copy, untick_dropped};
use crate::record::{Entry, Request};
use crate::state::standing::RunStanding;
use crate::state::{Presence, find_presence};
use crate::tasks::{quote, waits_for};

/// What has come of dropping a task's work.
#[derive(Debug, Serialize)]
pub struct Dropped {
    /// The task, which counts as cancelled unless there's a `follow_up`.
    pub task: TaskName,
    /// The cancelled task that stands for its item from now on.
    pub successor: Option<TaskName>,
    /// The tasks that have done earlier wordings of the item. They may be unrelated after all, so their work stays.
    pub other_versions: Vec<TaskName>,
    /// The path of the plan, if the person has ticked the item in their own copy.
    pub still_ticked_in: Option<String>,
    /// The commit that undoes its work, if there was any to undo and git could do so.
    pub commit: Option<CommitId>,
    /// Why an agent has to undo it instead.
    pub obstacle: Option<String>,
    /// The task in which it does.
    pub follow_up: Option<TaskName>,
    /// The task's own follow-ups, which go with it.
    pub follow_ups: Vec<TaskName>,
    /// The tasks that were meant to build on it.
    pub dependents: Vec<TaskName>,
    /// The run that it belongs to.
    pub run: RunStanding,
}

/// How far git has got.
enum Attempt {
    /// The target no longer has the work. It takes no commit if it never did.
    Undone(Option<CommitId>),
    /// It needs an agent.
    Stuck(Obstacle),
}

/// What has come of building a revert, before anything has landed.
enum Revert {
    /// This commit, on top of the target, undoes the work.
    Built(CommitId),
    /// The target has none of the work.
    Needless,
    Stuck(Obstacle),
}

/// What keeps git from undoing the work by itself.
struct Obstacle {
    /// Completes the phrase "Git can't do so by itself, because …".
    reason: String,
    /// The end of the check's output, if that's what has failed.
    details: String,
}

/// Reverts the work of a completed task and of its follow-ups, unless `stop` resolves first.
pub async fn drop_result(
    context: LandContext<'_>,
    task: &Task,
    explain: impl Fn(LandError) -> WorkerError,
    stop: impl Future<Output = ()>,
) -> Result<Dropped> {
    let mut subject = Subject::open_for(context, task).await?;
    let _lock = lock_branch(&subject.dir(), &subject.record.target)?;
    settle_interrupted_revert(context.landing_on(&subject.record.target), &subject.record.name).await?;
    if subject.base.is_some() {
        let position = subject.refs.locate(&subject.record.target)?;
        subject.refs.ensure_review_is_kept(&position)?;
    }
    // The branch may have moved before we had the lock.
    subject.refresh().await?;

    let mark = Mark::of_task(task);
    let entry = match subject.record.find_undropped(&mark) {
        Some(entry) if entry.is_done() => entry.clone(),
        _ => return Err(TeamError::NothingToRevert(task.into())),
    };
    subject.ensure_open(Some(&entry))?;
    subject.cancel_follow_ups(&entry).await?;

    let follow_ups = subject.list_follow_ups(&entry);
    let dependents = subject.list_dependents(&entry);
    let attempt = subject.revert(&entry, explain, stop).await?;

    let (commit, obstacle, follow_up) = match attempt {
        Attempt::Undone(commit) => {
            subject.record_drop(&mark, commit.as_ref()).await?;
            (commit, None, None)
        }
        Attempt::Stuck(obstacle) => {
            let follow_up = subject.ask_agent(&entry, &obstacle).await?;
            (None, Some(obstacle.reason), Some(follow_up))
        }
    };

    let successor_mark = Mark::derive(mark.as_str());
    Ok(Dropped {
        task: (&entry).into(),
        successor: subject.record.find_entry(&successor_mark).map(TaskName::from),
        other_versions: subject.list_other_versions(&entry)?,
        still_ticked_in: subject.find_persons_tick(&entry),
        run: subject.close().await?,
        commit,
        obstacle,
        follow_up,
        follow_ups,
        dependents,
    })
}

/// Reopens a follow-up if it has failed, because only an open task can be cancelled. It would hold up `land`, and has no
/// item that could be removed instead.
pub async fn make_cancellable(connection: &Connection, actor: &Actor, task: &Task) -> Result<()> {
    if task.facts().is_follow_up() && matches!(task.status, TaskStatus::Failed | TaskStatus::Dead) {
        connection.run(actor, RedriveTask::new(task.key.clone())).await?;
    }
    Ok(())
}

impl Subject<'_> {
    /// Cancels the entry's unfinished follow-ups, which would bring the work back. An earlier request for this revert is
    /// cancelled too, because it may be needless by now.
    async fn cancel_follow_ups(&mut self, entry: &Entry) -> Result<()> {
        let invocation = self.context.invocation;
        let actor = invocation.principal(IfUnknown::Register).await?.actor;
        let connection = invocation.connection().await?;

        let family = self.record.list_family(entry);
        let open = family.iter().filter(|one| !one.is_finished());
        for task in open.filter_map(|one| self.tasks.get(&one.mark)) {
            let key = task.key.clone();
            make_cancellable(connection, &actor, task).await?;
            let reason = Some(format!("the work of {} is being dropped", entry.id));
            match connection.run(&actor, CancelTask::new(key, reason)).await {
                // If it has just landed, it's reverted with the rest.
                Ok(_) | Err(agentcoord::Error::WrongState { .. }) => {}
                Err(error) => return Err(error.into()),
            }
        }
        self.refresh().await
    }

    /// Lists the entry's follow-ups, apart from any requests to revert it.
    fn list_follow_ups(&self, entry: &Entry) -> Vec<TaskName> {
        // The family starts with the entry itself.
        let follow_ups = self.record.list_family(entry).into_iter().skip(1);
        follow_ups.filter(|one| !one.is_revert()).map(TaskName::from).collect()
    }

    /// Lists the tasks that come after it in the plan, or whose agents have waited for it.
    fn list_dependents(&self, entry: &Entry) -> Vec<TaskName> {
        let has_waited = |other: &Entry| match (self.tasks.get(&other.mark), self.tasks.get(&entry.mark)) {
            (Some(other), Some(task)) => waits_for(other, task),
            _ => false,
        };
        let entries = self.record.entries.iter();
        let dependents = entries.filter(|other| other.part.after.contains(&entry.part.key) || has_waited(other));
        dependents.map(TaskName::from).collect()
    }

    /// Lists this run's tasks for earlier wordings of the same item, unless their work has left the target.
    fn list_other_versions(&self, entry: &Entry) -> Result<Vec<TaskName>> {
        let Some(tip) = &self.tip else { return Ok(Vec::new()) };
        let mut versions = Vec::new();
        for old in self.record.list_earlier_versions(entry) {
            let is_on_target = find_presence(&self.refs, &self.record, old, tip)? != Some(Presence::Removed);
            if is_on_target && !self.is_from_earlier_run(old)? {
                versions.push(old.into());
            }
        }
        Ok(versions)
    }

    /// Returns the plan's path if the person's own copy has the item ticked. That may mean that they've done the work
    /// themselves, so the tick isn't ours to take away.
    fn find_persons_tick(&self, entry: &Entry) -> Option<String> {
        let path = self.record.plan.as_ref()?;
        let copy = read_copy(&self.refs.checkout.root, &self.record)?;
        let is_ticked = copy.find(&entry.part).is_some_and(|part| part.is_ticked);
        is_ticked.then(|| path.clone())
    }

    /// Builds a revert, and takes it through the merge queue on a temporary branch.
    async fn revert(
        &self,
        entry: &Entry,
        explain: impl Fn(LandError) -> WorkerError,
        stop: impl Future<Output = ()>,
    ) -> Result<Attempt> {
        // An attempt that was killed may have left these.
        let git = self.refs.git();
        let branch = name_revert_branch(&self.record.name);
        remove_worktree(git, &self.dir());
        git.update_refs([(branch_ref(&branch), None)])?;

        let commit = match self.build_revert(entry)? {
            Revert::Built(commit) => commit,
            Revert::Needless => return Ok(Attempt::Undone(None)),
            Revert::Stuck(obstacle) => return Ok(Attempt::Stuck(obstacle)),
        };

        let side = SideLanding {
            context: self.context,
            run: &self.record.name,
            dir: &self.dir(),
            branch: &branch,
            onto: &self.record.target,
        };
        git.update_refs([(branch_ref(&branch), Some(&commit))])?;
        let may_revert = true;
        let landing = side.land(Options::default(), may_revert, explain, stop).await;
        let attempt = landing.and_then(judge_landing);

        // The branch has nothing that the same command wouldn't make again.
        let deletion = git.update_refs([(branch_ref(&branch), None)]);
        match (&attempt, deletion) {
            // The work is gone, so the drop has to be recorded and reported. The next drop removes the branch, and so
            // does landing the run.
            (Ok(Attempt::Undone(_)), Err(error)) => tracing::warn!(%error, "could not delete the branch {branch}"),
            (_, deletion) => deletion?,
        }
        attempt
    }

    /// Creates one commit on top of the target that undoes every landing of the entry and its follow-ups.
    fn build_revert(&self, entry: &Entry) -> Result<Revert> {
        let git = self.refs.git();
        let tip = self.tip.as_ref().ok_or(TeamError::Overtaken)?;
        let attributes = Attributes::load(&self.refs.checkout, tip)?;
        let trailers = Trailers::scan(git, tip)?;

        let family = self.record.list_family(entry).into_iter();
        let landed: Vec<_> = family.filter_map(|one| Some((one, one.commit()?))).collect();

        let mut head = tip.clone();
        let mut message = format!("Revert \"{}\"\n\n", shorten_title(&entry.part.title));
        for (member, commit) in landed.into_iter().rev() {
            if find_presence(&self.refs, &self.record, member, tip)? == Some(Presence::Removed) {
                continue;
            }
            let Some(start) = self.find_start(member, commit, tip, &trailers)? else {
                return Ok(Revert::Stuck(Obstacle {
                    reason: "the branch doesn't show exactly which commits are the task's own".to_owned(),
                    details: String::new(),
                }));
            };
            // This goes back to how things were before the landing, so merging it undoes that and nothing else.
            let inverse = self.refs.commit(&git.tree_of(&start)?, &[commit], "Undo a landing")?;
            let merged = attributes.merge(&head, &inverse)?;
            if !merged.conflicts.is_empty() || merged.has_structural_conflict {
                let paths: Vec<String> = merged.conflicts.iter().map(|file| file.path.to_string()).collect();
                return Ok(Revert::Stuck(Obstacle::conflict(&paths)));
            }
            head = self.refs.commit(&merged.tree, &[&head], "Undo a landing")?;
            message += &format!("This reverts commit {commit}.\n");
        }

        let tree = git.tree_of(&head)?;
        if tree == git.tree_of(tip)? {
            return Ok(Revert::Needless);
        }
        // The trailer makes the drop a fact of the branch, even if we're killed before it's in the record.
        message += &format!("\n{}", entry.mark.to_drop_trailer());
        Ok(Revert::Built(self.refs.commit(&tree, &[tip], &message)?))
    }

    /// Finds the commit that an entry's own have landed on, if that's certain. An agent may have made several, and a
    /// reviewer may have rebased or squashed them since.
    fn find_start(
        &self,
        entry: &Entry,
        commit: &CommitId,
        tip: &CommitId,
        trailers: &Trailers,
    ) -> Result<Option<CommitId>> {
        let git = self.refs.git();
        // If a reviewer has reworded it or folded it into another commit, the branch only has its changes.
        let is_in_history = self.refs.contains(tip, commit)?;
        if !is_in_history || trailers.is_reverted(&entry.mark, commit) {
            return Ok(None);
        }

        let others = trailers.marks().filter(|mark| **mark != entry.mark);
        let mut foreign: Vec<CommitId> = others.filter_map(|mark| trailers.find(mark).cloned()).collect();
        // A commit that has been squashed with another task's can't be undone by itself.
        if foreign.contains(commit) {
            return Ok(None);
        }
        foreign.extend(self.base.clone());

        // Only what came before this commit matters. Whatever landed afterwards has it in its own history.
        let mut earlier = Vec::new();
        for other in foreign {
            if !git.is_ancestor(commit, &other)? {
                earlier.push(other);
            }
        }

        // The recorded start still holds if none of the commits since then belongs to another task or to the base.
        if let Some(start) = &entry.landed_on
            && self.refs.contains(commit, start)?
        {
            let all = git.rev_list(commit, [start])?;
            let own = git.rev_list(commit, earlier.iter().chain([start]))?;
            if all.len() == own.len() {
                return Ok(Some(start.clone()));
            }
        }

        // Otherwise, we can only be certain if the task has a single commit, because its parent is someone else's.
        let parent = git.parent_of(commit)?;
        let is_tick = git.messages([&parent])?.trim() == TICK_SUBJECT;
        let is_foreign = is_tick || git.rev_list(&parent, &earlier)?.is_empty();
        Ok(is_foreign.then_some(parent))
    }

    async fn record_drop(&mut self, mark: &Mark, revert: Option<&CommitId>) -> Result<()> {
        self.update(|record| {
            record.drop_work(mark);
            Ok(())
        })
        .await?;

        let unticked = untick_dropped(&self.refs, &self.dir(), &self.record)?;

        // Unless the person has changed the branch too, this is now how the team has left it.
        let Some(revert) = revert else { return Ok(()) };
        let before = self.refs.git().parent_of(revert)?;
        self.update(|record| {
            if record.tip.as_ref() == Some(&before) {
                record.tip = Some(unticked.as_ref().unwrap_or(revert).clone());
            }
            Ok(())
        })
        .await
    }

    async fn ask_agent(&mut self, entry: &Entry, obstacle: &Obstacle) -> Result<TaskName> {
        let Obstacle { reason, details } = obstacle;
        let request = Request {
            about: Some(entry.mark.clone()),
            text: format!(
                "Undo all the changes of that task and of its follow-ups, which are no longer wanted. Git can't do so \
                 by itself, because {reason}. Keep the other tasks' work, and adapt it where it relies on what \
                 you remove.\n\n{}",
                quote(details)
            ),
            is_revert: true,
        };
        let mark = Mark::random();
        self.update(|record| {
            record.add_follow_up(mark.clone(), request.clone());
            Ok(())
        })
        .await?;
        Ok(self.find_entry(&mark)?.into())
    }
}

impl Obstacle {
    fn conflict(paths: &[String]) -> Self {
        let reason = match paths {
            [] => "later work conflicts with that".to_owned(),
            paths => format!("later work conflicts with that in {}", summarize_paths(paths)),
        };
        Self {
            reason,
            details: String::new(),
        }
    }
}

/// Works out what the landing of a revert means for the drop.
fn judge_landing(landing: Landing) -> Result<Attempt> {
    let submission = match landing {
        Landing::Needless => return Ok(Attempt::Undone(None)),
        Landing::Conflict(paths) => return Ok(Attempt::Stuck(Obstacle::conflict(&paths))),
        Landing::Finished(submission) => submission,
    };

    match &submission.state {
        State::Landed { commit, .. } => Ok(Attempt::Undone(Some(commit.clone()))),
        State::Failed(LandingFailure::CheckFailed(failure)) => {
            // An agent can only help if it's the revert that makes the check fail.
            if failure.is_target_broken || submission.is_blameless() {
                return Err(TeamError::NotReverted(agentcoord_land::describe_outcome(&submission)));
            }
            Ok(Attempt::Stuck(Obstacle {
                reason: format!("`{}` fails without it ({})", failure.command, failure.why),
                details: redact::secrets(&last_lines(&failure.log).join("\n")).to_string(),
            }))
        }
        _ => Err(TeamError::NotReverted(agentcoord_land::describe_outcome(&submission))),
    }
}
