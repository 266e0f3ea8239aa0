//! Checks the top of a stack, and records the result for every worker to see.

use std::time::{Duration, Instant, SystemTime};

use agentcoord::FileLock;
use agentcoord_build_queue::Slot;
use agentcoord_check::{CheckError, CheckOutput, CheckRunner, Contents, PreparedWorktree, Purpose, Step, Verdict};
use agentcoord_git::{CommitId, Interrupt};

use super::environment::Environment;
use super::stack::Stacked;
use crate::error::{LandError, Result};
use crate::queue::{CheckRun, FailedCheck, RunningCheck};

const CANCEL_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A check that passed, and what the agents should know about it.
pub(super) struct Pass {
    pub(super) run: CheckRun,
    pub(super) notes: Vec<String>,
}

pub(super) struct Checker<'a> {
    pub(super) environment: Environment<'a>,
    pub(super) lock: &'a FileLock,
    pub(super) interrupt: &'a Interrupt,
    pub(super) base: &'a CommitId,
}

impl Checker<'_> {
    /// Checks `top`, which contains `below`. A failure is stored in its entry.
    pub(super) async fn check(&self, below: &[Stacked], top: &Stacked) -> Result<Option<Pass>> {
        let queue = self.environment.queue;
        let branches: Vec<String> = below.iter().chain([top]).map(|one| one.entry.branch.clone()).collect();
        let head = branches[0].clone();
        tracing::info!("checking {} on top of {}", branches.join(", "), self.base.short());

        let set_running = |has_slot| {
            queue.update(|state| {
                state.clear_running(&head);
                state.running.push(RunningCheck {
                    branches: branches.clone(),
                    since: SystemTime::now(),
                    has_slot,
                });
            })
        };
        set_running(false)?;
        let slot = self.acquire_slot(&top.entry.branch).await?;
        set_running(true)?;

        let result = self.run(top, &slot).await;
        slot.release().await;

        queue.update(|state| {
            state.clear_running(&head);
            match (&result, state.entry_mut(&top.entry.id)) {
                (Ok(Ok(_)), _) => state.record_pass(top.key.clone()),
                (Ok(Err(failure)), Some(entry)) => entry.failures.push(failure.clone()),
                _ => {}
            }
        })?;
        Ok(result?.ok())
    }

    async fn acquire_slot(&self, branch: &str) -> Result<Slot> {
        let Environment {
            queue,
            slots: Some(slots),
            ..
        } = self.environment
        else {
            return Ok(Slot::default());
        };

        // An agent that runs `make && agentcoord land` holds a slot while it waits for us, so we must not wait for it.
        let lenders = || {
            let waiting = queue
                .entries()
                .unwrap_or_default()
                .into_iter()
                .filter(|entry| queue.is_active(entry));
            waiting.flat_map(|entry| entry.slot_tokens).collect()
        };

        tracing::info!("waiting for a build slot");
        let intent = format!("the check of {branch}");
        tokio::select! {
            slot = slots.acquire(&intent, lenders) => Ok(slot),
            () = cancelled(self.interrupt) => Err(LandError::Cancelled),
        }
    }

    async fn run(&self, top: &Stacked, slot: &Slot) -> Result<Result<Pass, FailedCheck>> {
        let Environment {
            checkout,
            queue,
            project,
            scratch,
            shell,
            time_limit,
            ..
        } = self.environment;
        let Stacked {
            entry,
            replayed,
            recipe,
            key,
            ..
        } = top;
        let log = queue.check_log(&entry.branch, key);
        let started = Instant::now();
        let failure = |command: &str, why: String, notes| FailedCheck {
            command: command.to_owned(),
            why,
            seconds: started.elapsed().as_secs(),
            log: log.clone(),
            onto: self.base.clone(),
            notes,
            key: key.clone(),
        };

        let source = entry.open_worktree(checkout);
        let contents = Contents {
            head: replayed.commit.as_str(),
            tree: &replayed.tree,
            setup: recipe.setup.as_deref(),
        };
        let purpose = Purpose::Landing(self.base.clone());
        let mut worktree = match PreparedWorktree::new(&source, &purpose, contents, scratch, self.interrupt) {
            Err(error @ CheckError::UnpublishedSubmodule { .. }) => {
                std::fs::write(&log, format!("{error}\n")).map_err(LandError::io("write", &log))?;
                return Ok(Err(failure(
                    "",
                    "a submodule can't be checked out".to_owned(),
                    Vec::new(),
                )));
            }
            worktree => worktree?,
        };

        let variables = project
            .lock_variables(self.lock)
            .into_iter()
            .chain([slot.variable()])
            .collect();
        let runner = CheckRunner {
            shell,
            time_limit,
            output: CheckOutput::Log(&log),
            variables,
        };
        let ran_setup = worktree.needs_setup();
        let verdict = runner.run(&mut worktree, recipe, cancelled(self.interrupt)).await?;
        tracing::info!("the check has finished: {verdict:?}");

        let mut notes = worktree.notes();
        let skipped = worktree.describe_skipped();
        worktree.release();

        match verdict {
            Verdict::Passed => {
                queue.record_check_duration(&entry.target.branch, started.elapsed());
                let run = CheckRun {
                    command: recipe.check.clone(),
                    seconds: started.elapsed().as_secs(),
                    ran_setup,
                    is_cached: false,
                };
                Ok(Ok(Pass { run, notes }))
            }
            Verdict::Failed(Step::Setup, how) => Ok(Err(failure(
                recipe.setup.as_deref().unwrap_or_default(),
                format!("setup: {how}"),
                notes,
            ))),
            Verdict::Failed(Step::Check, how) => {
                notes.extend(skipped);
                Ok(Err(failure(&recipe.check, how.to_string(), notes)))
            }
            Verdict::Stopped => Err(LandError::Cancelled),
        }
    }
}

async fn cancelled(interrupt: &Interrupt) {
    while !interrupt.is_cancelled() {
        tokio::time::sleep(CANCEL_POLL_INTERVAL).await;
    }
}
