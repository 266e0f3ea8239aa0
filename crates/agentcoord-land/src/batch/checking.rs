//! Checks the top of a stack or the target itself, and records the result for every worker to see.

use std::time::{Instant, SystemTime};

use agentcoord::core::redact;
use agentcoord::lock::FileLock;
use agentcoord::settings::keys::LAND_TIMEOUT;
use agentcoord_build_queue::Slot;
use agentcoord_caller::lock_variables;
use agentcoord_check::{
    CheckError, CheckOutput, CheckRunner, Contents, PreparedWorktree, Purpose, Recipe, ScratchSettings, Step, Verdict,
    find_shell, last_line_of_check,
};
use agentcoord_git::{CommitId, TreeId};

use super::environment::{Environment, PEOPLE};
use super::stack::Stacked;
use crate::context::{LandContext, TeamRunner};
use crate::error::{LandError, Result};
use crate::queue::OutputWatch;
use crate::submission::{CheckRun, Event, FailedCheck, Submission};

/// A check that passed, and what the agents should know about it.
pub(super) struct Pass {
    pub(super) run: CheckRun,
    pub(super) notes: Vec<String>,
}

/// The result of a check that reached a verdict. One that couldn't run, or was cancelled, is an error instead.
enum Checked {
    Passed(Pass),
    Failed(FailedCheck),
}

/// What to check.
struct Subject<'a> {
    commit: &'a CommitId,
    tree: &'a TreeId,
    recipe: &'a Recipe,
    /// Identifies the result.
    key: &'a str,
    /// The submissions that wait for the result. The last one supplies the ignored files, and keeps the log.
    batch: &'a [Stacked],
}

/// Runs checks for the worker whose turn it is to land a batch.
pub(super) struct Checker<'a> {
    pub(super) environment: Environment<'a>,
    pub(super) lock: &'a FileLock,
    /// The worker's own submission.
    pub(super) own: &'a Submission,
    /// The commit of the target that the batch is stacked on.
    pub(super) base: &'a CommitId,
}

impl Checker<'_> {
    /// Checks the last of a batch, which contains the others. If it fails, this stores the failure in
    /// that submission, and returns `None`.
    pub(super) async fn check(&self, batch: &[Stacked]) -> Result<Option<Pass>> {
        let top = &batch[batch.len() - 1];
        let subject = Subject {
            commit: &top.replayed.commit,
            tree: &top.replayed.tree,
            recipe: &top.recipe,
            key: &top.key,
            batch,
        };

        let queue = self.environment.context.queue;
        match self.run_in_slot(&subject).await? {
            Checked::Passed(pass) => {
                queue.update(|contents| contents.record_pass(top.key.clone()))?;
                Ok(Some(pass))
            }
            Checked::Failed(failure) => {
                queue.update(|contents| {
                    if let Some(stored) = contents.find_mut(&top.submission.id) {
                        stored.failures.push(failure.clone());
                    }
                })?;
                Ok(None)
            }
        }
    }

    /// Checks the target without any branch on top, to find out whether `failed` is to blame for its own failure.
    /// Returns the target's failure, or `None` if the target passes or has no check.
    pub(super) async fn check_target(&self, failed: &Stacked) -> Result<Option<FailedCheck>> {
        let context = self.environment.context;
        let tree = &context.checkout.git.tree_of(self.base)?;
        // The branch may be the one that adds the check.
        let Ok(recipe) = &context.recipe_for(tree.as_str()) else {
            return Ok(None);
        };

        let key = recipe.key_for(tree, &context.hash_environment());
        let known = context.queue.read()?;
        if known.has_passed(&key) {
            return Ok(None);
        }

        let subject = Subject {
            commit: self.base,
            tree,
            recipe,
            key: &key,
            batch: std::slice::from_ref(failed),
        };
        let checked = match self.run_in_slot(&subject).await {
            // Nobody has the target's dependencies any more, so the branch's failure has to stand by itself.
            Err(error) if error.needs_setup() => return Ok(None),
            checked => checked?,
        };
        match checked {
            Checked::Passed(_) => {
                context.queue.update(|contents| contents.record_pass(key))?;
                Ok(None)
            }
            Checked::Failed(failure) => {
                let target = &self.own.target.branch;
                let is_reported = known.broken_targets.iter().any(|(name, _)| name == target);
                if !is_reported {
                    self.tell_people(&failure).await?;
                }
                Ok(Some(failure))
            }
        }
    }

    async fn tell_people(&self, failure: &FailedCheck) -> Result<()> {
        let target = &self.own.target.branch;
        let title = format!("The check fails on {target} itself");
        let text = format!(
            "`{}` failed ({}) on {target} at {}, without any branch on top. Nothing can land until a branch repairs \
             that, or the check's settings are corrected. The output is in {}",
            redact::message(&failure.command),
            failure.why,
            self.base.short(),
            failure.log.display()
        );

        // It's safe to carry on without the message, because the agent's own report names the broken target too.
        match self.environment.client.post_thread(title, &text).to(PEOPLE).await {
            Ok(posted) => {
                let queue = self.environment.context.queue;
                queue.update(|contents| contents.broken_targets.push((target.clone(), posted.thread)))?;
            }
            Err(error) => tracing::info!("the inbox couldn't be reached: {error}"),
        }
        Ok(())
    }

    /// Runs the check in a build slot. Meanwhile, the queue shows the batch as being checked.
    async fn run_in_slot(&self, subject: &Subject<'_>) -> Result<Checked> {
        let by = || self.own.id.clone();
        let apply = |event: Event| {
            self.environment.context.queue.update(|contents| {
                for one in subject.batch {
                    contents.apply(&one.submission.id, event.clone());
                }
            })
        };

        let run = async {
            apply(Event::Check { by: by(), since: None })?;
            let slot = self.acquire_slot().await?;
            let since = Some(SystemTime::now());
            apply(Event::Check { by: by(), since })?;

            let result = self.run(subject, &slot).await;
            slot.release().await;
            result
        };

        // The batch goes back to waiting however the check ends, even with an error.
        let result = run.await;
        apply(Event::Requeue { by: by() })?;
        result
    }

    async fn acquire_slot(&self) -> Result<Slot> {
        let queue = self.environment.context.queue;
        let Some(slots) = self.environment.slots else {
            return Ok(Slot::default());
        };

        // An agent that runs `make && agentcoord land` holds a slot while it waits for us, so we must not wait for it.
        let lenders = || {
            // If the queue can't be read, there's nobody to borrow from, and the next update reports the error.
            let mut waiting = queue.submissions().unwrap_or_default();
            waiting.retain(|submission| queue.is_active(submission));
            waiting.into_iter().flat_map(|one| one.slot_tokens).collect()
        };

        tracing::info!("waiting for a build slot");
        let intent = format!("the check of {}", self.own.branch);
        tokio::select! {
            slot = slots.acquire(&intent, lenders) => Ok(slot),
            () = self.environment.wait_for_withdrawal() => Err(LandError::Cancelled),
        }
    }

    /// Runs the check in a scratch worktree.
    async fn run(&self, subject: &Subject<'_>, slot: &Slot) -> Result<Checked> {
        let Subject {
            commit,
            recipe,
            key,
            batch,
            ..
        } = *subject;
        let context = self.environment.context;
        let queue = context.queue;
        let settings = context.settings();

        let branches: Vec<&str> = batch.iter().map(|one| one.submission.branch.as_str()).collect();
        tracing::info!("checking {} for {}", commit.short(), branches.join(", "));
        let top = &batch[batch.len() - 1].submission;
        let log = queue.check_log(&top.id, key);
        let started = Instant::now();
        let failure = |command: &str, why: String, notes| FailedCheck {
            command: command.to_owned(),
            why,
            seconds: started.elapsed().as_secs(),
            log: log.clone(),
            onto: self.base.clone(),
            notes,
            is_target_broken: false,
            review: None,
            involves_setup: false,
            commit: None,
            key: key.to_owned(),
        };

        let mut worktree = match self.prepare_worktree(subject, top) {
            Err(error @ CheckError::UnpublishedSubmodule { .. }) => {
                std::fs::write(&log, format!("{error}\n")).map_err(LandError::io("write", &log))?;
                let why = "a submodule can't be checked out".to_owned();
                return Ok(Checked::Failed(failure("", why, Vec::new())));
            }
            worktree => worktree?,
        };

        let runner = CheckRunner {
            shell: &find_shell(settings.environment()),
            time_limit: settings.duration(LAND_TIMEOUT),
            output: CheckOutput::Log(&log),
            variables: self.list_variables(slot),
        };
        let ran_setup = worktree.needs_setup();
        let watch = context.team.is_some().then(|| OutputWatch::start(&worktree));
        let verdict = runner
            .run(&mut worktree, recipe, self.environment.wait_for_withdrawal())
            .await?;
        tracing::info!("the check has finished: {verdict:?}");
        if let (Some(watch), Verdict::Passed) = (watch, &verdict) {
            watch.finish(&worktree, queue);
        }

        let notes = match verdict {
            Verdict::Passed | Verdict::Stopped => worktree.notes(),
            Verdict::Failed(..) if commit == self.base => worktree.explain_failure_of_base(),
            Verdict::Failed(..) => worktree.explain_failure(),
        };
        worktree.release();

        match verdict {
            Verdict::Passed => {
                queue.record_check_duration(&top.target.branch, started.elapsed());
                let run = CheckRun {
                    command: recipe.check.clone(),
                    seconds: started.elapsed().as_secs(),
                    ran_setup,
                    is_cached: false,
                    last_line: last_line_of_check(&log),
                };
                Ok(Checked::Passed(Pass { run, notes }))
            }
            Verdict::Failed(Step::Setup, how) => {
                let setup = recipe.command(Step::Setup);
                Ok(Checked::Failed(FailedCheck {
                    involves_setup: true,
                    ..failure(setup, format!("setup: {how}"), notes)
                }))
            }
            Verdict::Failed(Step::Check, how) => Ok(Checked::Failed(failure(&recipe.check, how.to_string(), notes))),
            Verdict::Stopped => Err(LandError::Cancelled),
        }
    }

    /// Puts the subject into a scratch worktree. Ignored files come from the team's checkout, or else from `top`'s.
    fn prepare_worktree(&self, subject: &Subject<'_>, top: &Submission) -> Result<PreparedWorktree, CheckError> {
        let Environment { context, interrupt, .. } = self.environment;
        let LandContext { checkout, .. } = context;

        let source = match context.team {
            Some(team) => team.checkout.clone(),
            None => top.open_worktree(checkout),
        };
        let contents = Contents {
            head: subject.commit.as_str(),
            tree: subject.tree,
            setup: subject.recipe.setup.as_ref(),
        };
        let purpose = Purpose::Landing(self.base.clone());
        let scratch = ScratchSettings::from_settings(context.settings());
        PreparedWorktree::new(&source, &purpose, contents, &scratch, interrupt)
    }

    /// Lists the environment variables that tell the check about our lock, its build slot and the team, if any.
    fn list_variables(&self, slot: &Slot) -> Vec<(String, String)> {
        let Environment { context, client, .. } = self.environment;

        let mut variables = lock_variables(client, self.lock.number(), self.lock.token());
        variables.push(slot.variable());
        let of_team = context.team.into_iter().flat_map(TeamRunner::variables);
        variables.extend(of_team.map(|(name, value)| (name.to_owned(), value)));
        variables
    }
}
