//! Watches a run's open waits. It delivers them in the order in which they've ended, and suspends the task once the
//! handler has nothing else to do.
//!
//! One Tokio task does this for all of them, so a look at the backend costs the same however many there are.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use agentcoord_core::Result;
use agentcoord_core::ids::{Id, Ticket};
use agentcoord_core::time::{LeaseClock, NEVER};
use agentcoord_core::workflow::{Arrival, Subject};
use agentcoord_system::spawn::spawn_on;
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep, sleep_until};

use super::Run;
use super::held_calls::TICK;
use crate::backend::connection::{RECHECK_INTERVAL, TicketWatcher};
use crate::failure::Failure;
use crate::replay::{Ending, Replay, Survey};
use crate::session::CoordinationClient;

/// How long a branch that's busy with something else gets to open its wait.
pub(super) const BRANCH_TICKS: u32 = 20;
/// The same if an earlier run has had such a wait, since the task wouldn't be woken for it.
const MISSING_WAIT_TICKS: u32 = 100;
/// How long an error gets to end the handler. The first tick may come at once.
const UNWINDING_TICKS: u32 = 2;
/// How soon to look at a Rust handler again, if it's being polled.
const HANDLER_PAUSE: Duration = Duration::from_millis(1);
/// How long waits are held up by running steps before that's logged.
const NOTICE_DELAY: Duration = Duration::from_secs(30);
/// How long one of those steps may go unpolled before the waits count as deadlocked.
const MAX_UNPOLLED_TIME: Duration = Duration::from_secs(60);

pub(crate) struct WaitWatcher {
    /// It waits out an outage.
    pub(crate) client: CoordinationClient,
    pub(crate) task: Id,
    /// The claim's ticket, which is woken by each arrival.
    pub(crate) ticket: Option<Ticket>,
    /// Returns why the task can't be suspended, if there's a reason. Without a worker, there's no such function, and
    /// the waits block instead.
    pub(crate) find_obstacle: Option<Box<dyn Fn() -> Option<String> + Send + Sync>>,
}

/// How long the run has stood still.
#[derive(Default)]
struct Standstill {
    clock: u64,
    ticks: u32,
}

/// The last look at the backend, which found nothing to deliver.
struct Look {
    version: (u64, u64),
    clock: LeaseClock,
    valid_until: Instant,
    /// Whether the first arrival was a message that the handler may be about to ask for.
    has_early_message: bool,
}

impl WaitWatcher {
    pub(super) fn spawn(self, run: Arc<Run>) {
        spawn_on(&Handle::current(), async move { self.watch(&run).await });
    }

    async fn watch(&self, run: &Run) {
        let mut news = TicketWatcher::new(self.ticket.as_ref(), self.client.connection());
        let mut standstill = Standstill::default();
        let mut look = None;
        let mut next_tick = Instant::now() + TICK;

        loop {
            let changed = run.changed.notified();
            let Some(survey) = take_survey(run) else { return };
            if survey.version.0 != standstill.clock {
                standstill.clock = survey.version.0;
                standstill.ticks = 0;
            }

            let wake_at = if !survey.steps.is_empty() {
                release_steps(run);
                check_steps(run, &survey, standstill.ticks);
                next_tick
            } else if survey.is_changing || survey.pending.is_empty() {
                if standstill.ticks >= BRANCH_TICKS || !survey.is_changing {
                    release_steps(run);
                }
                next_tick
            } else {
                match self.advance(run, &survey, standstill.ticks, &mut look, next_tick).await {
                    Some(wake_at) => wake_at,
                    None => continue,
                }
            };

            tokio::select! {
                biased;
                () = changed => {}
                () = run.watcher_news.notified() => {}
                () = news.wait(Duration::MAX) => look = None,
                () = sleep_until(wake_at) => {}
            }
            if next_tick <= Instant::now() {
                next_tick = Instant::now() + TICK;
                // Time doesn't count while the handler is blocking its thread.
                standstill.ticks += u32::from(run.handler.as_ref().is_none_or(|handler| !handler.has_been_blocked()));
            }
        }
    }

    /// Delivers a wait or suspends the task, if it's time for that. Otherwise, returns when to try again.
    async fn advance(
        &self,
        run: &Run,
        survey: &Survey,
        ticks: u32,
        look: &mut Option<Look>,
        next_tick: Instant,
    ) -> Option<Instant> {
        let soon = match &run.handler {
            Some(handler) if ticks == 0 && !handler.is_asleep() => Instant::now() + HANDLER_PAUSE,
            _ => next_tick,
        };
        {
            let mut replay = run.replay();
            // A retry would have the dropped wait again, so a later one mustn't overtake it now.
            if ticks < UNWINDING_TICKS && replay.may_be_unwinding() {
                return Some(next_tick);
            }
            if replay.has_missing_waits() {
                if !is_idle(run, &replay, survey, ticks, MISSING_WAIT_TICKS) {
                    drop(replay);
                    release_steps(run);
                    return Some(soon);
                }
                replay.history.expected_waits.clear();
            }
        }

        let is_settled = {
            let replay = run.replay();
            !replay.open.has_steps() && is_idle(run, &replay, survey, ticks, BRANCH_TICKS)
        };
        let is_current = |look: &&Look| {
            look.version == survey.version
                && Instant::now() < look.valid_until
                && !(look.has_early_message && is_settled)
        };
        let Some(current) = look.as_ref().filter(is_current) else {
            // How long the backend has taken mustn't decide whether a lone, short wait suspends its task.
            let is_fresh = self.find_obstacle.is_some() && survey.pending.iter().any(|(_, wait)| wait.is_fresh);
            let spares_timer = is_fresh && (ticks == 0 || is_settled);
            *look = self.deliver_next(run, survey, is_settled, spares_timer).await;
            return None;
        };
        if current.has_early_message {
            return Some(soon);
        }
        let Some(find_obstacle) = &self.find_obstacle else {
            return Some(current.valid_until);
        };

        let mut replay = run.replay();
        if replay.version() != survey.version {
            return None;
        }
        if survey.expects_drop || !is_idle(run, &replay, survey, ticks, BRANCH_TICKS) {
            return Some(soon.min(current.valid_until));
        }

        let suspension = survey.to_suspension(&current.clock)?;
        if let Some(obstacle) = find_obstacle() {
            replay.fail_task(&suspension.wait.step, obstacle);
        } else {
            let halt = replay.find_lost_race().unwrap_or_else(|| Failure::wait(suspension));
            replay.halt_with(halt);
        }
        None
    }

    /// Chooses the wait that has ended first. If there's none, this returns what it has seen.
    async fn deliver_next(&self, run: &Run, survey: &Survey, is_settled: bool, spares_timer: bool) -> Option<Look> {
        let mut subjects = BTreeSet::from_iter(survey.pending.iter().filter_map(|(_, wait)| wait.subject.clone()));
        // A loop is briefly without a `receive` on each turn, and a later wait mustn't overtake its next message then.
        let mut expected = BTreeSet::new();
        if !is_settled {
            expected = &run.replay().waits.topics_in_use - &subjects;
            subjects.extend(expected.iter().cloned());
        }
        subjects.retain(|subject| !survey.reserved.contains(subject));

        let read = tokio::select! {
            biased;
            read = self.read_backend(survey, &subjects) => read,
            () = self.client.lost() => Err(self.client.stale_session_error()),
            // The backend may be down.
            () = async {
                sleep(TICK).await;
                run.wait_until(|replay| replay.version() != survey.version || replay.is_over()).await;
            } => return None,
        };

        let mut replay = run.replay();
        if replay.version() != survey.version {
            return None;
        }
        let (name, ending) = match read {
            Ok((arrival, clock, pause)) => {
                let has_early_message = arrival.as_ref().is_some_and(|first| expected.contains(&first.subject));
                let pause = if spares_timer || has_early_message {
                    pause.max(TICK)
                } else {
                    pause
                };
                let chosen = survey.choose(arrival, &clock);
                let Some((name, ending)) =
                    chosen.filter(|(_, ending)| !spares_timer || !matches!(ending, Ending::Deadline))
                else {
                    replay.release_steps();
                    run.released.notify_waiters();
                    return Some(Look {
                        version: survey.version,
                        clock,
                        valid_until: Instant::now() + pause,
                        has_early_message,
                    });
                };
                (name, Ok(ending))
            }
            Err(error) => (survey.pending.first()?.0.as_str(), Err(error)),
        };
        replay.choose_wait(name, ending);
        run.chosen.wake(Some(name));
        None
    }

    /// Returns the first arrival for any of the subjects, the time just before that was read, and how long to trust it.
    async fn read_backend(
        &self,
        survey: &Survey,
        subjects: &BTreeSet<Subject>,
    ) -> Result<(Option<Arrival>, LeaseClock, Duration)> {
        let connection = self.client.connection();
        let is_blocking = self.find_obstacle.is_none();
        if is_blocking {
            connection.subscribe_to_tickets().await?;
            // Nobody else may be there to expire an approval.
            connection.process_overdue_work().await?;
        }

        let store = self.client.store().await?;
        let (mut clock, mut pause) = (LeaseClock::default(), RECHECK_INTERVAL);
        if is_blocking || survey.has_deadline() {
            let state = store.state().await?;
            clock = state.clock;

            let earliest = survey.find_earliest(&clock);
            let deadline = earliest.map_or(NEVER, |(_, wait)| wait.deadline.lease_time(&clock));
            let next_due = if is_blocking { state.next_due } else { NEVER };
            let left = |at: u64| Duration::from_millis(at.saturating_sub(clock.now));
            pause = pause.min(left(deadline)).min(left(next_due).max(TICK));
        }

        if subjects.is_empty() {
            return Ok((None, clock, pause));
        }
        Ok((store.first_arrival(&self.task, subjects).await?, clock, pause))
    }
}

/// Looks at the open calls. If there's nothing left to watch, it wakes whatever was waiting for the watcher instead.
fn take_survey(run: &Run) -> Option<Survey> {
    let mut replay = run.replay();
    let survey = replay.survey(|name, call| run.is_neglected(name, call));
    if survey.is_none() {
        replay.waits.is_watched = false;
        run.chosen.wake(None);
        run.released.notify_waiters();
    }
    survey
}

fn release_steps(run: &Run) {
    if run.replay().release_steps() {
        run.released.notify_waiters();
    }
}

/// Returns whether every branch of the handler is waiting, or has had `max_ticks` to get there.
fn is_idle(run: &Run, replay: &Replay, survey: &Survey, ticks: u32, max_ticks: u32) -> bool {
    let report = &replay.waits.branches;
    let is_current = report.turnover == replay.waits.turnover;
    if survey.has_reports {
        return is_current && (report.are_idle || report.count >= max_ticks);
    }

    let is_alone = |handler: &Arc<_>| run.watches.are_only_wakers_of(handler, survey.pending.len());
    (is_current && report.are_idle) || ticks >= max_ticks || run.handler.as_ref().is_some_and(is_alone)
}

/// Fails the task if the steps that are holding up its waits can't finish.
fn check_steps(run: &Run, survey: &Survey, ticks: u32) {
    let Some((wait, _)) = survey.pending.first() else {
        return;
    };
    let steps = survey.steps.iter();
    let unpolled = steps.filter_map(|step| Some((run.watches.unpolled_for(step)?, step)));

    match unpolled.max() {
        Some((time, step)) if time >= MAX_UNPOLLED_TIME => {
            let reason = format!(
                "it can't end until `{step}` has finished, but the handler has stopped polling that call. If it's the \
                 pinned loser of a race, drop it before you wait. If you're in a loop over a buffered stream, collect the \
                 stream first, or spawn its calls in a `JoinSet`"
            );
            run.replay().fail_task(wait, reason);
        }
        // A wait can't tell that it's inside a step if it's in another thread or task.
        None if TICK * ticks >= NOTICE_DELAY && run.slow_step_notice.set(()).is_ok() => tracing::warn!(
            "`{wait}` can only end once step `{}` has finished; if that step has called it, move it out",
            survey.steps.join("`, `")
        ),
        _ => {}
    }
}
