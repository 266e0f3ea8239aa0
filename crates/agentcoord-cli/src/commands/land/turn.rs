//! The work of the landing at the head of the queue, until its own branch has landed or cannot.
//!
//! One check decides about several branches: it runs on the last of those that wait, on top of the others. If it passes, they
//! all land. If it fails, the middle is next. The processes of the other branches only wait for the lock. When they get it, they
//! find their branch landed, or go on with what is known.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

use agentcoord_system::locks;
use agentcoord_system::signals::{Signal, send_to_group};

use super::queue::order;
use super::state::{Entry, Failure, Phase, Running, State, directory};
use super::target::Target;
use crate::clock::duration;
use crate::commands::commit::check;
use crate::commands::locks::run::Held;
use crate::commands::turns;
use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;
use crate::process::checkout::Checkout;
use crate::process::git::Git;
use crate::process::replay::{Replayed, Series, contains, replay, sign, tree_of};
use crate::process::second::{SecondWorktree, Use};

/// Most branches in one check. More would save few checks, and each failure would cost more of them.
const MOST: usize = 4;

/// The end of a turn.
#[derive(Debug)]
pub(super) enum End {
    /// The target contains this commit, which has all changes of the branch.
    Landed(String, BTreeSet<String>),
    /// The target had all changes before.
    Nothing,
    /// The branch and the target have changed the same lines.
    Conflict,
    /// The check has failed on the branch and the target, which was at this commit.
    Failed(Failure, String),
    /// The landing was cancelled.
    Cancelled,
}

/// The end of a check.
enum Checked {
    Passed,
    Failed,
    /// The landing was ended meanwhile.
    Ended,
}

/// A branch on top of those before it.
struct Stacked {
    entry: Entry,
    commit: String,
    tree: String,
    /// The files in which lines of both sides were kept.
    kept: BTreeSet<String>,
}

/// What a turn needs.
pub(super) struct Turn<'a> {
    pub(super) context: &'a Context,
    pub(super) checkout: &'a Checkout,
    pub(super) target: &'a Target,
    pub(super) check: &'a str,
    pub(super) limit: Duration,
    /// What people should know.
    pub(super) notes: RefCell<Vec<String>>,
}

impl Turn<'_> {
    /// Lands a branch, and others that wait behind it.
    ///
    /// # Errors
    /// Those of git and of the store.
    pub(super) async fn run(&self, branch: &str, held: &mut Held<'_>) -> Result<End, CliError> {
        // The processes of an old check hold the lock on the log, for which the next check would wait.
        self.end_old_check()?;
        self.target.recover(self.checkout)?;
        loop {
            let base = self.target.update(self.checkout)?;
            let own = State::change(self.checkout, |state| {
                // What an earlier turn could not land waits again.
                let is_stale = |landed: &str| !contains(&self.checkout.git, &base, landed);
                for entry in state.entries.iter_mut().filter(|entry| entry.phase == Phase::Waits) {
                    entry.landed.take_if(|landed| is_stale(landed));
                }
                state.waiting(branch).cloned()
            });
            let Some(own) = own else { return Ok(End::Cancelled) };
            if let Some(landed) = &own.landed {
                return Ok(End::Landed(landed.clone(), own.kept));
            }
            let mut stack = match self.stack(own, &base).await? {
                Ok(stack) => stack,
                Err(end) => return Ok(end),
            };
            let passed = stack.iter().rposition(|one| check::has_passed(self.checkout, &one.tree, self.check));
            if let Some(last) = passed {
                // If another program has moved the target meanwhile, everything begins anew.
                self.land(&mut stack[..=last], &base)?;
                continue;
            }
            // The results of all landings are shared, so a state is checked once, whichever process needs it.
            let failed = State::change(self.checkout, |state| stack.iter().position(|one| state.has_failed(&one.tree)));
            let next = match failed {
                None => stack.len() - 1,
                Some(0) => match State::change(self.checkout, |state| state.take_failure(&stack[0].tree)) {
                    Some(failure) => return Ok(End::Failed(failure, base)),
                    None => continue,
                },
                // Something up to `first` is bad. The middle of those before it is next.
                Some(first) => (first - 1) / 2,
            };
            match self.check(&stack[next], held).await? {
                Checked::Passed => self.land(&mut stack[..=next], &base)?,
                Checked::Failed => {}
                Checked::Ended => return Ok(End::Cancelled),
            }
        }
    }

    /// Puts the waiting branches on top of each other. Those that conflict are left out: they are told when they conflict with
    /// the target itself.
    async fn stack(&self, own: Entry, base: &str) -> Result<Result<Vec<Stacked>, End>, CliError> {
        let mut others = order(self.context, self.checkout, &self.target.branch).await?;
        let (git, branch) = (&self.checkout.git, own.branch.clone());
        others.retain(|entry| entry.branch != branch && entry.landed.is_none());
        // The sort is stable, so the others keep the order of the queue.
        others.sort_by_key(|entry| !entry.is_resolved);
        let (mut stack, mut onto): (Vec<Stacked>, _) = (Vec::new(), base.to_owned());
        for entry in std::iter::once(own).chain(others) {
            let is_own = entry.branch == branch;
            match onto_target(git, &entry, base, &onto)? {
                Some(Replayed { commit, kept }) if commit != onto => {
                    let tree = tree_of(git, &commit)?;
                    onto.clone_from(&commit);
                    stack.push(Stacked { entry, commit, tree, kept });
                }
                Some(_) if is_own => return Ok(Err(End::Nothing)),
                None if is_own => return Ok(Err(End::Conflict)),
                _ => {}
            }
            if stack.len() == MOST {
                break;
            }
        }
        Ok(Ok(stack))
    }

    /// Moves the target to the last of some branches. Nothing happens when one of them was cancelled, or another program has moved the
    /// target.
    fn land(&self, stack: &mut [Stacked], base: &str) -> Result<(), CliError> {
        let Some(last) = stack.last().map(|one| one.commit.clone()) else { return Ok(()) };
        let signed = sign(&self.checkout.git, base, &last)?;
        for one in stack.iter_mut() {
            if let Some(commit) = signed.get(&one.commit) {
                one.commit.clone_from(commit);
            }
        }
        let is_ready = State::change(self.checkout, |state| {
            let is_ready = stack.iter().all(|one| state.waiting(&one.entry.branch).is_some());
            // This comes first: it says nothing until the target contains the commits, and nothing is missing after a kill.
            for one in stack.iter().filter(|_| is_ready) {
                if let Some(entry) = state.entry(&one.entry.branch) {
                    entry.landed = Some(one.commit.clone());
                    entry.kept.clone_from(&one.kept);
                }
            }
            is_ready
        });
        if is_ready {
            let branches: Vec<_> = stack.iter().map(|one| (one.entry.branch.as_str(), one.commit.as_str())).collect();
            self.target.advance(self.checkout, base, &branches, &mut self.notes.borrow_mut())?;
        }
        Ok(())
    }

    /// Runs the check on a state, and notes the result.
    async fn check(&self, state: &Stacked, held: &mut Held<'_>) -> Result<Checked, CliError> {
        let dir = directory(self.checkout);
        // Dependencies that git ignores are linked from the worktree of the branch, which may be gone.
        let checkout = Checkout::around(&state.entry.root).unwrap_or_else(|_| self.checkout.clone());
        let second = SecondWorktree::take(&checkout, &check::worktrees(), Use::Landing, &state.commit, &state.tree)?;
        let fail = |cause| CliError::internal(&format!("{} cannot be written", dir.display()), cause);
        let log = std::fs::File::create(dir.join(LOG)).map_err(fail)?;
        locks::lock(&log).map_err(fail)?;
        let mut command = second.git.program("sh");
        command.args(["-c", self.check]);
        command.stdin(std::process::Stdio::null()).stdout(log.try_clone().map_err(fail)?).stderr(log);
        // The time limit of the check begins after the wait for its turn.
        let slot = turns::take(self.context.settings(), &format!("the check of {}", state.entry.branch)).await;
        let began = SystemTime::now();
        let note = |group| {
            let running = Running { branch: state.entry.branch.clone(), since: began, group };
            State::change(self.checkout, |known| known.running = Some(running));
        };
        let exit = held.supervise_apart(command, self.limit, note).await;
        drop(slot);
        State::change(self.checkout, |known| known.running = None);
        // All processes of the check are killed, so nothing writes there.
        second.give_back();
        let is_late = began.elapsed().is_ok_and(|passed| passed >= self.limit);
        let why = match exit {
            _ if State::change(self.checkout, |known| known.waiting(&state.entry.branch).is_none()) => {
                return Ok(Checked::Ended);
            }
            Exit::Code(0) if !is_late => {
                check::note_pass(self.checkout, &state.tree, self.check);
                return Ok(Checked::Passed);
            }
            // Before the signals: a late check is ended by one of them.
            _ if is_late => format!("did not end within {}", duration::short(duration::millis(self.limit))),
            Exit::Signal(signal) => format!("ended by signal {signal}"),
            exit => format!("exit code {}", exit.code()),
        };
        let log = dir.join(format!("{}.log", state.tree));
        std::fs::rename(dir.join(LOG), &log).map_err(fail)?;
        State::change(self.checkout, |known| known.fail(Failure { tree: state.tree.clone(), why, log }));
        Ok(Checked::Failed)
    }

    /// Ends the processes that the check of a killed landing has left.
    fn end_old_check(&self) -> Result<(), CliError> {
        let Ok(log) = std::fs::File::open(directory(self.checkout).join(LOG)) else { return Ok(()) };
        // No process of an earlier check is left.
        if locks::try_lock(&log).is_ok() {
            return Ok(());
        }
        let running = State::change(self.checkout, |state| state.running.take());
        if let Some(running) = running {
            send_to_group(running.group, Signal::KILL);
        }
        locks::lock(&log).map_err(|cause| CliError::internal("the check of an earlier landing does not end", cause))
    }
}

/// The output of the check that runs. Its processes share a lock on it, so a later landing knows whether any is left.
const LOG: &str = "check.log";

/// Replays the commits of a branch onto a commit that contains the target's. Returns none for a conflict.
///
/// # Errors
/// `GIT` with git's message.
pub(super) fn onto_target(git: &Git, entry: &Entry, target: &str, onto: &str) -> Result<Option<Replayed>, CliError> {
    let without = entry.without(target);
    let series = Series { tip: &entry.tip, without: &without, branch: &entry.branch, is_squashed: entry.is_squashed };
    replay(git, series, onto)
}
