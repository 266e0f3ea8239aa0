//! Which calls a handler may make, what they find, and when they may act.

use std::collections::BTreeSet;
use std::sync::Arc;

use agentcoord_core::limits;
use agentcoord_core::workflow::{SavedStep, check_name};

use super::course::call_digest;
use super::log::{Fault, Role};
use super::open_calls::{Caller, Delivery, Method, OpenCall, Opened, Poller};
use super::{Phase, Replay, Stage, WorkflowError};

impl Replay {
    /// Opens a call, unless that's a mistake or the run is over.
    pub(crate) fn open(&mut self, method: Method, name: &str, mut caller: Caller) -> Result<Opened, WorkflowError> {
        caller.enclosing.take_if(|step| !self.open.is_running(step));
        self.require_running(caller.enclosing.is_some())?;
        let name = &self.choose_name(method, name, &mut caller);
        if let Some(reason) = self.find_misuse(method, name, &caller) {
            return Err(self.refuse(name, reason));
        }

        let sections = self.join_section(name, &mut caller);
        // An enqueue has no place in the order. It may block an event loop, and so can't wait for another branch.
        let is_ordered = !caller.description.as_ref().is_some_and(|call| call.identity.is_enqueue);
        let mut is_concurrent = caller.poller == Poller::Spawned && caller.enclosing.is_none();
        for (other_name, other) in self.open.calls.iter_mut().rev().take_while(|_| is_ordered) {
            let is_beside = other.caller.enclosing == caller.enclosing && !sections.contains(other_name);
            if is_beside && !self.matching.is_enqueue(other_name) {
                let is_being_saved = other.has_started && (other.has_result || other.method.is_wait());
                if is_being_saved && !other.is_concurrent {
                    self.history.order_by_log(other_name);
                }
                (other.is_concurrent, other.has_overlapped) = (true, true);
                is_concurrent = true;
                // It did the same to the earlier calls when it was opened.
                if other.caller.section == caller.section {
                    break;
                }
            }
        }

        let has_overlapped = is_concurrent;
        if is_concurrent {
            self.open.concurrent_scopes.insert(caller.enclosing.clone());
        }
        // A stream may leave a step unpolled until the others have ended, and yet poll it earlier in a replay.
        is_concurrent |= is_ordered && !method.is_wait() && self.open.concurrent_scopes.contains(&caller.enclosing);

        self.names.taken.insert(name.to_owned());
        if let Some(description) = caller.description.take() {
            if let Some(digest) = call_digest(&description.identity) {
                *self.course.digest_counts.entry(digest).or_default() += 1;
            }
            self.matching.descriptions.insert(name.to_owned(), description);
        }

        let tries = self.names.tries.entry(name.to_owned()).or_default();
        *tries += 1;
        self.waits.turnover += 1;
        let id = format!("{}/{name}/{tries}", self.context.task);
        let call = OpenCall {
            id: id.clone(),
            method,
            caller,
            opened_at: self.advance_clock(),
            is_concurrent,
            has_overlapped,
            was_concurrent: false,
            has_started: false,
            is_held_for_handover: false,
            is_held_for_waits: false,
            is_stranded: false,
            phase: Phase::Opening,
            has_reports: false,
            delivery: Delivery::NotReady,
            has_result: false,
            members: BTreeSet::new(),
            handled_failures: Vec::new(),
        };
        self.open.calls.insert(name.to_owned(), call);
        self.open.wait_count += usize::from(method.is_wait());
        Ok(Opened {
            name: name.to_owned(),
            id,
            after_cancelled: self.open.last_cancelled.take(),
        })
    }

    /// Returns why a call can't be made.
    fn find_misuse(&self, method: Method, name: &str, caller: &Caller) -> Option<String> {
        if let Err(error) = check_name(name) {
            return Some(error.to_string());
        }
        if self.names.taken.contains(name) {
            let place = self
                .find_section(name)
                .map(|section| format!(", first in section `{section}`"));
            let advice = match (method, caller.poller) {
                (Method::Step, Poller::Python) => "decorate its function with `@step`, and call that instead",
                (Method::Step, _) => "give each of those steps a key of its own, as in `.key(item.id)`",
                _ => "add its item's ID or its turn to the name",
            };
            return Some(format!(
                "the step name `{name}` was used twice in one run{}; {advice}",
                place.unwrap_or_default()
            ));
        }
        let step = caller.enclosing.as_ref().filter(|_| method.is_wait())?;
        Some(format!(
            "`{name}` waits inside step `{step}`, which would have to run again afterwards; move it out of the step"
        ))
    }

    /// Returns how this try failed in an earlier run, or else what has been saved under its name.
    pub(crate) fn look_up(&mut self, name: &str) -> Result<(Option<Fault>, Option<Arc<SavedStep>>), WorkflowError> {
        let call = self.open.get_mut(name);
        let (method, id) = (call.method, call.id.clone());
        if self.history.was_concurrent(call.scope(), name) {
            (call.was_concurrent, call.is_concurrent) = (true, true);
            let scope = call.caller.enclosing.clone();
            self.open.concurrent_scopes.insert(scope);
        }

        let saved = self.history.earlier.get(name).cloned();
        if let Some(step) = &saved
            && !method.saves(step.kind)
        {
            let earlier = step.kind.word();
            let reason = format!("an earlier run saved this name with `{earlier}`; give this call another name");
            return Err(self.fail_task(name, reason));
        }
        if method.is_wait() {
            if self.is_wait_over(name) {
                self.set_phase(name, Phase::Replaying);
            }
            return Ok((None, saved));
        }
        if saved.is_some() {
            self.mark_members_done(name);
        }

        if let Some(fault) = self.history.replay_failure(name, &id) {
            self.check_saved_call(name, true)?;
            return Ok((Some(fault), None));
        }
        self.check_saved_call(name, false)?;
        self.check_arguments(name)?;
        self.open.get_mut(name).has_result = saved.is_some();
        Ok((None, saved))
    }

    /// Returns whether an open step has nothing to replay, and so would run.
    pub(crate) fn is_new(&self, name: &str) -> bool {
        self.history.has_nothing_to_replay(name)
    }

    /// Returns whether an earlier run has been past a wait, and no retry has reopened it.
    pub(crate) fn is_wait_over(&self, name: &str) -> bool {
        let saved = self.history.earlier.get(name);
        saved.is_some_and(|saved| saved.value.is_some() && saved.retried_at.is_none())
    }

    /// Lets a call do something that no earlier run has finished.
    pub(crate) fn start(&mut self, name: &str) -> Result<(), WorkflowError> {
        let is_enqueue = self.matching.is_enqueue(name);
        if is_enqueue {
            self.history.new_enqueues.insert(name.to_owned());
        } else {
            self.count_call(name)?;
            self.drop_unreached_enqueues();
        }

        let call = self.open.get(name);
        let method = call.method;
        // A step that was opened in time counts as running.
        self.require_running(method == Method::Step || call.scope().is_some())?;
        if let Some(refusal) = self.find_lost_race() {
            return Err(self.halt_with(refusal));
        }
        if method == Method::Section {
            self.seal_section(name);
        }

        self.advance(Stage::Acting);
        self.keep_gates_closed();
        self.drop_reached_lookalikes(name);

        let call = self.open.get_mut(name);
        call.has_started = true;
        self.history.prepare_action(call.scope());
        if method.is_wait() {
            self.history.keep_place(name);
            if call.is_concurrent {
                self.history.order_by_log(name);
            }
        }

        match method {
            // These don't settle the failures before them.
            Method::Sleep => {}
            Method::Step if is_enqueue => {}
            Method::Step => self.history.record_start(name, Role::Step, call.opened_at),
            _ => self.history.record_start(name, Role::Wait, call.opened_at),
        }
        Ok(())
    }

    /// Counts a call towards the task's limits.
    fn count_call(&mut self, name: &str) -> Result<(), WorkflowError> {
        let method = self.open.get(name).method;
        if !self.history.earlier.contains_key(name) {
            self.names.new.insert(name.to_owned(), method);
        }
        let count = self.history.earlier.len() - self.matching.earlier_enqueues + self.names.new.len();
        self.check_limit(name, count, limits::SAVED_STEPS, "steps and waits")?;

        // A cancellation reads all of these in one transaction.
        let methods = [Method::Approval, Method::Subtasks];
        if !methods.contains(&method) {
            return Ok(());
        }
        let earlier = self.history.earlier.values();
        let earlier = earlier.filter(|step| methods.iter().any(|method| method.saves(step.kind)));
        let count = earlier.count() + self.names.new.values().filter(|new| methods.contains(*new)).count();
        self.check_limit(name, count, limits::STEPS_AT_ONCE, "approvals and `subtasks` calls")
    }

    fn check_limit(&mut self, name: &str, count: usize, limit: usize, calls: &str) -> Result<(), WorkflowError> {
        if count > limit {
            let reason = format!("a task can have at most {limit} {calls}; move some of them into subtasks");
            return Err(self.fail_task(name, reason));
        }
        let many = limit * 4 / 5;
        if count >= many {
            self.warn(&format!(
                "the task has made {many} {calls}, and will fail after {limit}; continue in a new task, or move some \
                 of them into subtasks"
            ));
        }
        Ok(())
    }

    /// Ends a call. Returns the one whose outcome is due next, if there's any to replay.
    pub(crate) fn close(&mut self, name: &str) -> Option<String> {
        let call = self.open.calls.remove(name)?;
        let now = self.advance_clock();
        self.waits.turnover += 1;
        self.names.ended.insert(name.to_owned());

        if !call.method.is_wait() && !call.has_result {
            self.history.add_members(name, &call.members);
            self.names.taken.remove(name);
            self.names.new.remove(name);
            self.release_name(name);
            self.history.mark_seen(&call.id, now, call.caller.place.clone());
        } else if call.method == Method::Step {
            self.record_reaction(name, &call);
        }
        self.open.wait_count -= usize::from(call.method.is_wait());
        if call.delivery == Delivery::Due {
            self.record_outcome(name, &call);
        }
        self.record_delivery(name, &call);
        self.history.order.next_call(call.scope())
    }
}
