//! Plays a task's runs from a script, and keeps what they store in memory.
//!
//! A script is a list of words, and `|` starts the next run. A run ends without warning, as in a crash, unless a
//! word ends it. Each call adds a word to the transcript: `A` if `a` has acted, `a` if its result was replayed, and `a!`
//! if its failure was. A step named `outer/inner` is called inside `outer`, and a call named `outer.inner` inside
//! that section.
//!
//! | Word | Means |
//! |---|---|
//! | `a`, `a!`, `a!panic`, `a~` | A step that would succeed, fail, panic or be cancelled. |
//! | `+a`, `=a`, `-a` | The same in parts: open it, save its result early, and end it. `-a!` and `-a~` work too. |
//! | `^a` | Send its result, without hearing that it's been saved. `^yes:w` begins a wait that way. |
//! | `?a`, `skip:a` | Ask whether `a` may end, which shows as `a?` if it's held back. End its stall. |
//! | `sleep:w`, `yes:w`, `no:w`, `receive:w`, `subtasks:w` | A wait that ends at once. `+` leaves it open, and `-` ends it. |
//! | `fits:w`, `misfits:w` | Read the message of an open wait as a type. |
//! | `begin:s`, `end:s`, `leave:s` | A section, whose function returns, or is left by an error. |
//! | `error`, `error:a`, `fatal:a`, `snooze:a`, `done`, `shutdown` | The end of the handler, with the call that caused it. |
//! | `quote:a` | An error that quotes a step's panic, as a `JoinError` does. |
//! | `inline`, `spawned` | From now on, the handler's own Tokio task polls the calls, or other tasks do. |
//! | `except:a` | For the rest of the run, Python is handling the exception of `a`. |
//! | `drop:w` | The handler drops an open wait. |
//! | `worker` | The next runs are in a worker. |
//! | `from:a` | A retry from that step, between two runs. |
//! | `writes`, `counted`, `progress`, `warnings`, `ended`, `withdrawn` | Add that fact to the transcript. |

use std::collections::HashMap;
use std::time::Duration;

use agentcoord_core::approval::ApprovalStatus;
use agentcoord_core::record::TaskRecord;
use agentcoord_core::task::NewTask;
use agentcoord_core::workflow::{CallLogRecord, SavedStep, StepKind};
use serde_json::Value;

use crate::failure::Failure;
use crate::replay::error::WorkflowError;
use crate::replay::{Caller, Context, Event, Fault, History, Method, Phase, Poller, Replay, Stage, Turn};

#[derive(Default)]
pub(super) struct Player {
    is_in_worker: bool,
    /// Whether to store things as release 16cd14c2 did, until the word `upgrade`.
    is_older: bool,
    poller: Poller,
    /// The IDs of the calls whose exceptions are being handled.
    handled: Vec<String>,
    steps: Vec<SavedStep>,
    record: CallLogRecord,
    entries: Option<String>,
    attempt: u32,
    replay: Replay,
    /// The ID of the latest call with each name, and what it has found.
    calls: HashMap<String, (String, Found)>,
    transcript: Vec<String>,
}

#[derive(Clone, Copy, PartialEq)]
enum Found {
    Nothing,
    Result,
    Failure,
    Cancellation,
}

impl Player {
    /// Returns the transcript of the last run.
    pub(super) fn play(mut self, script: &str) -> String {
        for run in script.split('|') {
            self.attempt += 1;
            self.replay = Replay::new(Context {
                task: "7".to_owned(),
                attempt: self.attempt,
                is_in_worker: self.is_in_worker,
            });
            let mut history = self.read();
            for pending in history.list_unread_verdicts() {
                history.record_verdict(&pending.name, false);
            }
            self.replay.load(history);
            self.transcript.clear();
            self.handled.clear();

            for word in run.split_whitespace() {
                match self.play_word(word) {
                    Ok(()) => {}
                    Err(WorkflowError::RunEnded) => self.transcript.push("suspended".to_owned()),
                    Err(error) => self.transcript.push(format!("fatal({error})")),
                }
            }
        }
        self.transcript.join(" ")
    }

    fn read(&self) -> History {
        History::new(self.steps.clone(), self.record.clone(), self.entries.as_deref()).unwrap()
    }

    fn play_word(&mut self, word: &str) -> Result<(), WorkflowError> {
        let (verb, name) = word.split_once(':').unwrap_or((word, ""));
        match verb.trim_start_matches('+') {
            "older" | "upgrade" => self.is_older = verb == "older",
            "worker" => self.is_in_worker = true,
            "except" => self.handled = Vec::from_iter(self.calls.get(name).map(|(id, _)| id.clone())),
            "spawned" => self.poller = Poller::Spawned,
            "inline" => self.poller = Poller::Handler,
            "writes" => self.transcript.push(format!("writes={}", self.record.revision)),
            "counted" => self.transcript.push(format!(
                "counted={}",
                self.replay.history.counted_attempts(self.attempt)
            )),
            "progress" => self
                .transcript
                .push(format!("replaying={}", self.replay.repeats_reports(false))),
            "warnings" => self.transcript.extend(self.record.warnings_and_advice()),
            "ended" => self.transcript.push(format!("ended={}", self.record.ended_by.concat())),
            "withdrawn" => {
                let withdrawn = self.steps.iter().filter(|step| step.withdrawn_after.is_some());
                let names = String::from_iter(withdrawn.map(|step| step.name.as_str()));
                self.transcript.push(format!("withdrawn={names}"));
            }
            "shutdown" => self.replay.advance(Stage::Interrupted),
            "drain" => self.replay.advance(Stage::Draining),
            "skip" if self.replay.open.calls.contains_key(name) => self.replay.end_stall(name),
            "skip" => self.transcript.push(format!("closed={name}")),
            "unusable" => self.replay.discard_failure(name, "gone")?,
            "fits" => self.replay.check_reading(name, None)?,
            "misfits" => self.replay.check_reading(name, Some("no `id`"))?,
            "from" => self.cut_at(name),
            "error" | "fatal" | "snooze" | "quote" | "done" => self.end(verb, name),
            "begin" => self.open(Method::Section, name)?,
            "end" => self.end_section(name)?,
            "drop" => {
                self.replay.drop_wait(name, 1);
                self.replay.close(name);
            }
            "leave" => drop(self.replay.close(name)),
            _ if !name.is_empty() => self.wait(verb, name)?,
            _ => self.step(word)?,
        }
        Ok(())
    }

    fn step(&mut self, word: &str) -> Result<(), WorkflowError> {
        let rest = word.trim_start_matches(['+', '-', '=', '^', '?']);
        let (name, fate) = rest.split_at(rest.find(['!', '~']).unwrap_or(rest.len()));
        match &word[..word.len() - rest.len()] {
            "+" => self.open(Method::Step, name)?,
            "" => {
                self.open(Method::Step, name)?;
                self.finish(name, fate);
            }
            _ if !self.replay.open.calls.contains_key(name) => self.transcript.push(format!("closed={name}")),
            "=" => self.save(Method::Step, name, Some("1")),
            "^" => self.send(Method::Step, name, Some("1")),
            "?" => drop(self.is_due(name)),
            _ => self.finish(name, fate),
        }
        Ok(())
    }

    fn end_section(&mut self, name: &str) -> Result<(), WorkflowError> {
        if self.calls[name].1 == Found::Nothing {
            self.start(name)?;
        }
        self.finish(name, "");
        Ok(())
    }

    fn start(&mut self, name: &str) -> Result<(), WorkflowError> {
        if let Some(refusal) = self.replay.find_divergence(name) {
            return Err(self.replay.halt_with(refusal));
        }
        self.replay.start(name)?;
        self.store_log();
        self.store_withdrawals();
        self.transcript.push(name.to_uppercase());
        Ok(())
    }

    fn store_withdrawals(&mut self) {
        for wait in self.replay.list_withdrawals() {
            for step in self.steps.iter_mut().filter(|step| step.name == wait.name) {
                (step.value, step.withdrawn_after) = (None, Some(wait.after));
            }
            self.replay.record_withdrawal(&wait);
        }
    }

    fn open(&mut self, method: Method, name: &str) -> Result<(), WorkflowError> {
        let caller = Caller {
            enclosing: name.rsplit_once('/').map(|(outer, _)| outer.to_owned()),
            section: name.rsplit_once('.').map(|(outer, _)| outer.to_owned()),
            is_detached: self.poller == Poller::Spawned,
            poller: self.poller,
            description: None,
            place: None,
        };
        let id = self.replay.open(method, name, caller)?.id;
        self.replay.open.get_mut(name).handled_failures = self.handled.clone();
        let found = match self.replay.look_up(name)? {
            (Some(Fault::Cancelled { .. }), _) => Found::Cancellation,
            (Some(_), _) => Found::Failure,
            (None, Some(saved)) if saved.value.is_some() => Found::Result,
            (None, Some(saved)) if saved.withdrawn_after.is_some() => {
                self.replay.set_phase(name, Phase::Withdrawn);
                Found::Cancellation
            }
            (None, _) => Found::Nothing,
        };
        self.calls.insert(name.to_owned(), (id, found));

        if found == Found::Nothing && method != Method::Section {
            self.start(name)?;
        }
        Ok(())
    }

    fn finish(&mut self, name: &str, fate: &str) {
        let found = self.calls[name].1;
        let fault = match (fate, found) {
            ("~", _) => Some(Fault::Cancelled { after_ms: 1 }),
            ("!", Found::Nothing) => Some(Fault::from(&Failure::retry("down"))),
            ("!panic", Found::Nothing) => Some(Fault::from_panic(&format!("\"{name}\" is\ndown"))),
            _ => None,
        };
        if fault.is_none() && found == Found::Nothing && self.steps.iter().all(|step| step.name != name) {
            self.save(Method::Step, name, Some("1"));
        }

        if found == Found::Cancellation {
            self.transcript.push(format!("{name}~"));
        } else if fate != "~" {
            if !self.is_due(name) {
                return;
            }
            match found {
                Found::Result => self.transcript.push(name.to_owned()),
                Found::Failure => self.transcript.push(format!("{name}!")),
                Found::Nothing | Found::Cancellation => {}
            }
        }
        if let Some(fault) = fault {
            self.replay.record(name, Event::Failed { fault, causes: &[] });
        }
        self.replay.close(name);
    }

    fn is_due(&mut self, name: &str) -> bool {
        let is_due = (0..2).any(|_| self.replay.turn(name) == Turn::Now);
        self.transcript.extend((!is_due).then(|| format!("{name}?")));
        is_due
    }

    fn wait(&mut self, verb: &str, name: &str) -> Result<(), WorkflowError> {
        let (method, event, value) = match verb.trim_start_matches(['+', '-', '^']) {
            "sleep" => (Method::Sleep, None, "null"),
            "receive" => (Method::Receive, Some(Event::Answered), "[1]"),
            "silence" => (Method::Receive, Some(Event::Unsuccessful(name)), "[]"),
            "yes" => (
                Method::Approval,
                Some(decided(name, ApprovalStatus::Approved)),
                "\"approved\"",
            ),
            "no" => (
                Method::Approval,
                Some(decided(name, ApprovalStatus::Rejected)),
                "\"rejected\"",
            ),
            _ => (Method::Subtasks, Some(Event::Listed("list".to_owned())), "{}"),
        };
        if !verb.starts_with('-') {
            self.open(method, name)?;
        }
        if verb.starts_with('^') {
            self.send(method, name, None);
            return self.replay.begin_request(name);
        }
        let is_open = verb.starts_with('+');
        if self.calls[name].1 == Found::Nothing {
            self.save(method, name, (!is_open).then_some(value));
        }

        if !is_open {
            if let Some(event) = event {
                self.replay.record(name, event);
            }
            // A failure that ends the handler names the approval or the call.
            self.calls.get_mut(name).unwrap().0 = name.to_owned();
            self.finish(name, "");
        }
        Ok(())
    }

    fn save(&mut self, method: Method, name: &str, value: Option<&str>) {
        self.send(method, name, value);
        self.replay.record(name, Event::Saved);
    }

    fn send(&mut self, method: Method, name: &str, value: Option<&str>) {
        let kind = match method {
            Method::Step | Method::Section => StepKind::Step {
                order: self.replay.number_result(name) * u32::from(!self.is_older),
            },
            Method::Receive => StepKind::Receive { number: 1 },
            Method::Subtasks => StepKind::Subtasks { count: 1 },
            Method::Approval => StepKind::Approval,
            Method::Sleep => StepKind::Sleep,
        };
        self.steps.retain(|step| step.name != name);
        self.steps.push(SavedStep::sample(name, kind, value));
    }

    fn store_log(&mut self) {
        let Some(draft) = self.replay.history.draft().unwrap() else {
            return;
        };
        self.replay.history.mark_stored(draft.version);

        let mut entries: Value = serde_json::from_str(&draft.entries).unwrap();
        if self.is_older {
            entries.as_object_mut().unwrap().remove("order");
        }
        (self.record, self.entries) = (draft.record, Some(entries.to_string()));
    }

    fn end(&mut self, verb: &str, cause: &str) {
        let causes = Vec::from_iter(self.calls.get(cause).map(|(id, _)| id.clone()));
        let failure = match verb {
            "error" => Failure::retry("down").with_cause_ids(causes),
            "fatal" => Failure::fatal("down").with_cause_ids(causes),
            "snooze" => Failure::snooze(Duration::ZERO, "busy").with_cause_ids(causes),
            "quote" => Failure::retry(format!(
                "task 9 panicked with message {:?}",
                format!("\"{cause}\" is\ndown")
            )),
            _ => {
                self.replay.check_completion();
                let Some(halt) = self.replay.halt.clone() else {
                    self.replay.end_with_success();
                    self.store_withdrawals();
                    return self.store_log();
                };
                halt
            }
        };

        let failure = self.replay.halt.clone().unwrap_or(failure);
        let failure = self
            .replay
            .end_with_failure(&TaskRecord::from(NewTask::titled("job")), failure);
        self.store_log();
        self.transcript.push(format!("{:?}({failure})", failure.policy()));
    }

    fn cut_at(&mut self, name: &str) {
        let (kept, entries) = self.read().cut_at(name).unwrap();
        self.steps.retain(|step| kept.contains(&step.name));
        (self.record, self.entries) = (CallLogRecord::default(), Some(entries));
    }
}

fn decided(id: &str, status: ApprovalStatus) -> Event<'_> {
    Event::Decided { id, status }
}
