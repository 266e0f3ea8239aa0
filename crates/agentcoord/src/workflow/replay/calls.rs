//! Which calls a handler may make, what they find, and when they may act.

use std::collections::BTreeSet;
use std::sync::Arc;

use agentcoord_core::limits;
use agentcoord_core::workflow::{SavedStep, check_name};

use super::log::{Fault, Role};
use super::open_call::{Caller, Handover, Method, OpenCall, Opened, Poller};
use super::{Replay, Stage, WorkflowError};
use crate::task::failure::Failure;

/// A task gets a warning once it has this many steps and waits.
const MANY_STEPS: usize = limits::SAVED_STEPS * 4 / 5;

impl Replay {
    /// Opens a call, unless that's a mistake or the run is over.
    pub(in crate::workflow) fn open(
        &mut self,
        method: Method,
        name: &str,
        mut caller: Caller,
    ) -> Result<Opened, WorkflowError> {
        caller.enclosing.take_if(|step| !self.running_steps.contains(step));
        // Two waits side by side are a misuse even if the first one has already ended the run.
        if self.find_clashing_wait(method).is_none() {
            self.require_running(caller.enclosing.is_some())?;
        }
        if let Some(reason) = self.find_misuse(method, name, caller.enclosing.as_deref()) {
            return Err(self.halt_with(Failure::fatal(reason)));
        }

        let sections = self.join_section(name, &mut caller);
        let has_neighbors = self.open.len() > sections.len() + usize::from(caller.enclosing.is_some());
        self.is_concurrent |= has_neighbors;
        let mut has_rivals = caller.poller == Poller::Spawned && caller.enclosing.is_none();
        for (other_name, other) in &mut self.open {
            if other.caller.enclosing == caller.enclosing && !sections.contains(other_name) {
                let is_being_saved = other.has_started && (other.has_result || other.method.is_wait());
                if is_being_saved && !other.has_rivals {
                    self.history.mark_unpromised(other_name);
                }
                other.has_rivals = true;
                has_rivals = true;
            }
        }

        if has_rivals {
            self.concurrent_scopes.insert(caller.enclosing.clone());
        }
        // A stream may leave a step unpolled until the others have ended, and yet poll it earlier in a replay.
        has_rivals |= !method.is_wait() && self.concurrent_scopes.contains(&caller.enclosing);

        self.used_names.insert(name.to_owned());
        if method == Method::Step {
            self.running_steps.insert(name.to_owned());
        } else if method.is_wait() {
            self.open_waits.push(name.to_owned());
        }

        let tries = self.tries.entry(name.to_owned()).or_default();
        *tries += 1;
        let id = format!("{}/{name}/{tries}", self.task);
        let call = OpenCall {
            id: id.clone(),
            method,
            caller,
            opened_at: self.tick(),
            has_rivals,
            had_rivals: false,
            has_started: false,
            handover: Handover::default(),
            has_result: false,
            members: BTreeSet::new(),
        };
        self.open.insert(name.to_owned(), call);
        Ok(Opened {
            id,
            after_cancelled: self.last_cancelled.take(),
            has_neighbors,
        })
    }

    /// Returns an open wait that a new call can't be beside. Only approvals can follow one another.
    fn find_clashing_wait(&self, method: Method) -> Option<&String> {
        let first = self.open_waits.first()?;
        match (method, self.open[first].method) {
            (Method::Step | Method::Section, _) | (Method::Approval, Method::Approval) => None,
            // Approvals that were in line may still be open while the handler unwinds through a `finally`.
            (_, Method::Approval) if self.halt.is_some() => None,
            _ => Some(first),
        }
    }

    /// Returns why a call can't be made.
    fn find_misuse(&self, method: Method, name: &str, enclosing: Option<&str>) -> Option<String> {
        if let Err(error) = check_name(name) {
            return Some(error.to_string());
        }
        if self.used_names.contains(name) {
            let place = self
                .find_section(name)
                .map(|section| format!(", first in section `{section}`"));
            return Some(format!(
                "the step name `{name}` was used twice in one run{}; in a loop, number it, as in `{name}-1` and `{name}-2`",
                place.unwrap_or_default()
            ));
        }
        if let Some(step) = enclosing.filter(|_| method.is_wait()) {
            return Some(format!(
                "`{name}` waits inside step `{step}`, which would have to run again afterwards; move it out of the step"
            ));
        }
        self.find_clashing_wait(method).map(|other| {
            format!(
                "`{name}` waits at the same time as `{other}`; let one finish first, even if a call beside it has \
                 failed, or give each a subtask"
            )
        })
    }

    /// Returns how this try failed in an earlier run, or else what has been saved under its name.
    pub(in crate::workflow) fn look_up(
        &mut self,
        name: &str,
    ) -> Result<(Option<Fault>, Option<Arc<SavedStep>>), WorkflowError> {
        let OpenCall { method, id, caller, .. } = &self.open[name];
        let (method, id) = (*method, id.clone());
        if self.history.had_rivals(caller.enclosing.as_deref(), name) {
            self.concurrent_scopes.insert(caller.enclosing.clone());
            let call = self.call_mut(name);
            (call.had_rivals, call.has_rivals) = (true, true);
        }

        let saved = self.history.earlier(name).cloned();
        if let Some(step) = &saved
            && (step.kind != method.kind() || step.is_receive() != (method == Method::Receive))
        {
            let earlier = step.method();
            let reason = format!("an earlier run saved this name with `{earlier}`; give this call another name");
            return Err(self.fail_task(name, reason));
        }
        if method.is_wait() {
            return Ok((None, saved));
        }
        if saved.is_some() {
            self.skip_members(name);
        }

        while let Some(fault) = self.history.replay_failure(name, &id) {
            match (&fault, self.history.why_unusable(name)) {
                (Fault::Exception(_), Some(reason)) => self.discard_failure(name, &reason)?,
                _ => return Ok((Some(fault), None)),
            }
        }
        self.call_mut(name).has_result = saved.is_some();
        Ok((None, saved))
    }

    /// Lists the calls that have to end before a wait may begin: the approvals ahead of it, or else the running steps.
    pub(in crate::workflow) fn holdups(&self, wait: &str) -> impl Iterator<Item = &String> {
        let mut ahead = self.open_waits.iter().take_while(move |name| *name != wait).peekable();
        let is_first = ahead.peek().is_none();
        ahead.chain(self.running_steps.iter().filter(move |_| is_first))
    }

    /// Lets a call do something that no earlier run has finished.
    pub(in crate::workflow) fn start(&mut self, name: &str) -> Result<(), WorkflowError> {
        self.count_call(name)?;

        let OpenCall { method, caller, .. } = &self.open[name];
        let method = *method;
        // A step that was opened in time counts as running.
        self.require_running(method == Method::Step || caller.enclosing.is_some())?;
        if method == Method::Section {
            self.seal_section(name);
        }
        if method == Method::Receive
            && let Some(abandoned) = self.open_receive.replace(name.to_owned())
        {
            let reason = format!(
                "`{abandoned}` was cancelled, and may have taken a message; use the timeout of `receive` instead"
            );
            return Err(self.fail_task(name, reason));
        }

        self.advance(Stage::Acting);
        self.call_mut(name).has_started = true;
        let OpenCall {
            caller,
            opened_at,
            has_rivals,
            ..
        } = &self.open[name];
        self.history.prepare_action(name, caller.enclosing.as_deref());
        if method.is_wait() {
            self.history.keep_place(name);
            if *has_rivals {
                self.history.mark_unpromised(name);
            }
        }

        let role = match method {
            Method::Step if caller.is_side_branch => Role::SideStep,
            Method::Step => Role::Step,
            Method::Section | Method::Approval | Method::Subtasks | Method::Receive => Role::Wait,
            Method::Sleep => return Ok(()),
        };
        self.history.record_start(name, role, *opened_at);
        Ok(())
    }

    /// Counts a call towards the task's limit.
    fn count_call(&mut self, name: &str) -> Result<(), WorkflowError> {
        if self.history.earlier(name).is_none() {
            self.new_names.insert(name.to_owned());
        }

        let limit = limits::SAVED_STEPS;
        let count = self.history.earlier_steps().len() + self.new_names.len();
        if count > limit {
            let reason = format!("a task can have at most {limit} steps and waits; move some of them into subtasks");
            return Err(self.fail_task(name, reason));
        }
        if count >= MANY_STEPS {
            self.warn(&format!(
                "the task has made {MANY_STEPS} steps and waits, and will fail after {limit}; continue in a new task, \
                 or move some of them into subtasks"
            ));
        }
        Ok(())
    }

    /// Returns the number of the message that a wait should take.
    pub(in crate::workflow) fn first_unread_message(&self) -> u32 {
        self.history.first_unread_message()
    }

    /// Ends a call. Returns the one whose outcome is due next, if there's any to replay.
    pub(in crate::workflow) fn close(&mut self, name: &str) -> Option<String> {
        let call = self.open.remove(name)?;
        let now = self.tick();
        self.passed_names.insert(name.to_owned());

        if call.method.is_wait() {
            self.open_waits.retain(|wait| wait != name);
        } else {
            self.running_steps.remove(name);
            if !call.has_result {
                self.history.add_members(name, &call.members);
                self.used_names.remove(name);
                self.new_names.remove(name);
                self.history.mark_seen(&call.id, now);
            }
        }
        self.pass_turn(name, &call)
    }

    pub(super) fn call_mut(&mut self, name: &str) -> &mut OpenCall {
        self.open.get_mut(name).expect("a call is only used while it's open")
    }
}
