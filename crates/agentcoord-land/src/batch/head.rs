//! The loop that the holder of the queue's lock runs until its own submission has landed or can't.

use std::ops::ControlFlow;
use std::time::Duration;

use agentcoord::lock::FileLock;
use agentcoord_git::GitError;

use super::checking::{Checker, Pass};
use super::delivery::Deliverer;
use super::environment::Environment;
use super::stack::{Stacked, build_stack, find_companions, next_to_check};
use crate::context::LandContext;
use crate::deliver::{ensure_movable, ensure_not_busy};
use crate::error::{LandError, Result};
use crate::queue::Contents;
use crate::submission::{CheckRun, Event, FailedCheck, LandingFailure, Submission};

/// A round ends with a new result or a moved target. Bisecting takes a few; the rest are for losing races with people.
const MAX_ROUNDS: usize = 20;
/// There's no event when a person finishes a merge or closes an editor.
const BUSY_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The worker at the head of the queue. `own` is the submission that it was started for.
pub(crate) struct Head<'a> {
    pub(crate) environment: Environment<'a>,
    pub(crate) lock: &'a FileLock,
    pub(crate) own: &'a Submission,
}

impl Head<'_> {
    /// Lands a submission, along with others that wait behind it. Returns the event that ends it, or `None` if it
    /// already has an outcome or has to let another one pass.
    pub(crate) async fn land(&self) -> Result<Option<Event>> {
        let LandContext { checkout, queue, .. } = self.environment.context;
        let mut may_batch = true;

        for _ in 0..MAX_ROUNDS {
            let contents = queue.read()?;
            let is_waiting = contents.find(&self.own.id).is_some_and(|own| own.state.is_waiting());
            if !is_waiting || contents.find_reservation(&checkout.git, self.own)?.is_some() {
                return Ok(None);
            }

            match self.run_round(&mut may_batch).await {
                Ok(ControlFlow::Continue(())) => {}
                Ok(ControlFlow::Break(event)) => return Ok(Some(event)),
                Err(error) if is_busy(&error) => self.wait_while_busy().await?,
                Err(error) => return Err(error),
            }
        }
        Err(LandError::TargetKeepsMoving(self.own.target.branch.clone()))
    }

    /// Checks or delivers one stack. Breaks with the event that ends the submission, or continues if the queue has to
    /// be read again. It continues after a delivery too, which stores the outcome there.
    ///
    /// After an error that another branch may have caused, this clears `may_batch`, so that later rounds don't batch.
    async fn run_round(&self, may_batch: &mut bool) -> Result<ControlFlow<Event>> {
        let Self { environment, lock, own } = *self;
        let LandContext { checkout, queue, .. } = environment.context;
        let git = &checkout.git;

        own.fetch_target(checkout, environment.interrupt)?;
        let landing = own.find_landing(git)?;
        let state = &own.target.state(git)?;
        let deliverer = Deliverer {
            environment,
            own,
            state,
        };

        deliverer.tidy_up(landing.is_some()).await?;
        if let Some(event) = landing {
            return Ok(ControlFlow::Break(event));
        }
        ensure_not_busy(checkout, &own.target.branch)?;

        let companions = if *may_batch {
            find_companions(environment.context, own)?
        } else {
            Vec::new()
        };
        let stack = match build_stack(environment.context, own, companions, &state.base)? {
            ControlFlow::Continue(stack) => stack,
            ControlFlow::Break(event) => return Ok(ControlFlow::Break(event)),
        };

        own.target
            .ensure_nothing_else_is_published(git, &state.base, &own.tip)?;
        own.ensure_home_can_follow(checkout, [&state.local, &stack[0].replayed.commit])?;

        let checker = Checker {
            environment,
            lock,
            own,
            base: &state.base,
        };
        let known = queue.read()?;

        let (top, result) = match choose_next_step(&stack, &known) {
            NextStep::Deliver(top) => (top, deliver_without_check(&deliverer, &stack[..=top]).await),
            NextStep::Check(top) => (top, check_and_deliver(&checker, &deliverer, &stack[..=top]).await),
            NextStep::Fail(failure) => {
                let failure = complete_failure(&checker, &stack[0], failure.clone()).await?;
                return Ok(ControlFlow::Break(Event::Fail(LandingFailure::CheckFailed(failure))));
            }
        };

        let has_companions = top > 0;
        match result {
            Ok(()) => Ok(ControlFlow::Continue(())),
            // It may be another branch's error, such as a commit that the server rejects. Continuing alone finds out.
            Err(error) if has_companions && may_be_caused_by_branch(&error) => {
                tracing::info!("continuing without the other branches: {error}");
                *may_batch = false;
                Ok(ControlFlow::Continue(()))
            }
            Err(error) => Err(error),
        }
    }

    /// Waits until whoever is working on the target has finished. That's no fault of the branches in the queue.
    async fn wait_while_busy(&self) -> Result<()> {
        let Self { environment, own, .. } = *self;
        let LandContext { checkout, queue, .. } = environment.context;

        loop {
            let obstacle = match ensure_movable(checkout, &own.target.branch) {
                Err(error) if is_busy(&error) && !environment.interrupt.is_cancelled() => Some(error.to_string()),
                // Nothing is left to wait for. If there's another error, the next attempt to land runs into it.
                _ => None,
            };
            queue.update_one(&own.id, |own| own.obstacle.clone_from(&obstacle))?;
            if obstacle.is_none() {
                return Ok(());
            }
            tokio::time::sleep(BUSY_POLL_INTERVAL).await;
        }
    }
}

/// What to do with a stack. A position stands for the submission there, and all those below it.
enum NextStep<'a> {
    /// This position has already passed.
    Deliver(usize),
    Check(usize),
    /// The worker's own submission has failed with nothing on top of it.
    Fail(&'a FailedCheck),
}

/// Results are shared, so a tree is checked once, whichever worker needs it.
fn choose_next_step<'a>(stack: &[Stacked], known: &'a Contents) -> NextStep<'a> {
    if let Some(top) = stack.iter().rposition(|one| known.has_passed(&one.key)) {
        return NextStep::Deliver(top);
    }
    if let Some(failure) = find_failure(known, &stack[0]) {
        return NextStep::Fail(failure);
    }

    let first_failed = stack.iter().position(|one| find_failure(known, one).is_some());
    NextStep::Check(next_to_check(stack.len(), first_failed))
}

fn find_failure<'a>(known: &'a Contents, stacked: &Stacked) -> Option<&'a FailedCheck> {
    let stored = known.find(&stacked.submission.id)?;
    stored.failures.iter().find(|failure| failure.key == stacked.key)
}

/// Adds what the agent needs to know to a stored failure: the commit that failed, and whether the target fails too.
async fn complete_failure(checker: &Checker<'_>, own: &Stacked, mut failure: FailedCheck) -> Result<FailedCheck> {
    failure.commit = Some(own.replayed.commit.clone());
    if let Some(of_target) = checker.check_target(own).await? {
        add_target_failure(&mut failure, of_target);
    }
    Ok(failure)
}

/// Adds to a branch's failure that the target fails the check by itself too.
fn add_target_failure(failure: &mut FailedCheck, of_target: FailedCheck) {
    failure.is_target_broken = true;
    failure.involves_setup |= of_target.involves_setup;

    // The target's notes come first, and aren't repeated.
    failure.notes.retain(|note| !of_target.notes.contains(note));
    failure.notes.splice(..0, of_target.notes);
}

async fn check_and_deliver(checker: &Checker<'_>, deliverer: &Deliverer<'_>, batch: &[Stacked]) -> Result<()> {
    match checker.check(batch).await? {
        Some(pass) => deliverer.deliver(batch, pass).await,
        // The failure has been stored, and the next round acts on it.
        None => Ok(()),
    }
}

/// Delivers a batch whose top has already passed the check.
async fn deliver_without_check(deliverer: &Deliverer<'_>, batch: &[Stacked]) -> Result<()> {
    let run = CheckRun {
        command: batch[batch.len() - 1].recipe.check.clone(),
        is_cached: true,
        ..CheckRun::default()
    };
    deliverer.deliver(batch, Pass { run, notes: Vec::new() }).await
}

fn may_be_caused_by_branch(error: &LandError) -> bool {
    !error.is_cancellation() && !is_busy(error)
}

fn is_busy(error: &LandError) -> bool {
    matches!(
        error,
        LandError::TargetBusy { .. } | LandError::Git(GitError::Locked(_))
    )
}
