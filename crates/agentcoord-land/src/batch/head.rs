//! The loop that the holder of the queue's lock runs until its own branch has landed or can't.

use agentcoord::FileLock;
use agentcoord_git::Interrupt;

use super::checking::{Checker, Pass};
use super::delivery::Deliverer;
use super::environment::Environment;
use super::stack::{Stacked, build_stack, find_companions, next_to_check};
use crate::deliver::ensure_not_busy;
use crate::error::{LandError, Result};
use crate::queue::{CheckRun, Entry, FailedCheck, Outcome};

/// A round ends with a new result or a moved target. Bisecting takes a few; the rest are for losing races with people.
const MAX_ROUNDS: usize = 20;

pub(crate) struct Head<'a> {
    pub(crate) environment: Environment<'a>,
    pub(crate) lock: &'a FileLock,
    pub(crate) interrupt: &'a Interrupt,
}

impl Head<'_> {
    /// Lands a branch, along with others that wait behind it. Returns `None` once it has landed, or else why it can't.
    pub(crate) async fn land(&self, own: &Entry) -> Result<Option<Outcome>> {
        let Self {
            environment,
            lock,
            interrupt,
        } = *self;
        let Environment { checkout, queue, .. } = environment;
        let git = &checkout.git;
        let target = &own.target;
        let mut may_batch = true;

        for _ in 0..MAX_ROUNDS {
            if interrupt.is_cancelled() {
                return Err(LandError::Cancelled);
            }

            own.fetch_target(checkout, interrupt)?;
            let has_landed = own.find_landed(git)?.is_some();
            let state = target.state(git)?;
            let deliverer = Deliverer {
                environment,
                target,
                state: &state,
                interrupt,
            };

            // A killed worker may have left a message unsent, or pushed without updating the local branch.
            let mut notes = deliverer.send_notices().await?;
            if has_landed && state.local != state.base {
                deliverer.catch_up(&state.base, "land: catch up", &mut notes).await;
            }
            if !notes.is_empty() {
                queue.update_entry(&own.id, |entry| entry.notes.extend(notes))?;
            }
            if has_landed {
                return Ok(None);
            }
            ensure_not_busy(checkout, &target.branch)?;

            let companions = if may_batch {
                find_companions(environment, own)?
            } else {
                Vec::new()
            };
            let stack = match build_stack(environment, own.clone(), companions, &state.base)? {
                Ok(stack) => stack,
                Err(outcome) => return Ok(Some(outcome)),
            };

            // Results are shared, so a tree is checked once, whichever worker needs it.
            let known = queue.read()?;
            let failure_of = |one: &Stacked| -> Option<FailedCheck> {
                let entry = known.entries.iter().find(|entry| entry.id == one.entry.id)?;
                entry.failures.iter().find(|failure| failure.key == one.key).cloned()
            };

            let (top, pass) = if let Some(top) = stack.iter().rposition(|one| known.has_passed(&one.key)) {
                let run = CheckRun {
                    command: stack[top].recipe.check.clone(),
                    seconds: 0,
                    ran_setup: false,
                    is_cached: true,
                };
                (top, Pass { run, notes: Vec::new() })
            } else if let Some(failure) = failure_of(&stack[0]) {
                return Ok(Some(Outcome::CheckFailed(failure)));
            } else {
                let top = next_to_check(stack.len(), stack.iter().position(|one| failure_of(one).is_some()));
                let checker = Checker {
                    environment,
                    lock,
                    interrupt,
                    base: &state.base,
                };
                match checker.check(&stack[..top], &stack[top]).await {
                    Ok(Some(pass)) => (top, pass),
                    Ok(None) => continue,
                    Err(error) => {
                        blame_companions(error, top, &mut may_batch)?;
                        continue;
                    }
                }
            };

            if let Err(error) = deliverer.deliver(&stack[..=top], pass).await {
                blame_companions(error, top, &mut may_batch)?;
            }
            if own.find_landed(git)?.is_some() {
                return Ok(None);
            }
        }
        Err(LandError::TargetKeepsMoving(target.branch.clone()))
    }
}

/// An error in a batch may be another branch's, such as a commit that the server rejects. Going on alone finds out.
fn blame_companions(error: LandError, companions: usize, may_batch: &mut bool) -> Result<()> {
    if companions == 0 || error.is_cancellation() {
        return Err(error);
    }
    tracing::info!("continuing without the other branches: {error}");
    *may_batch = false;
    Ok(())
}
