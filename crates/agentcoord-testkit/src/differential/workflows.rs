//! Random operations on workflows.
//!
//! It takes several requests under one claim to reach a wait, and guesses would rarely get that far. So these
//! operations follow the records in the oracle's events.

use std::collections::BTreeSet;

use agentcoord_core::approval::{Question, Reply, RequestApproval, Verdict};
use agentcoord_core::ids::{Id, Token};
use agentcoord_core::op::Actor;
use agentcoord_core::record::TaskRecord;
use agentcoord_core::task::{
    CancelTask, ClaimTask, CompleteTask, CreateTasks, EnqueueStep, FailTask, NewTask, RedriveTask, SettleTask,
    TaskStatus, WaitCause, WakeTask,
};
use agentcoord_core::workflow::{
    AskApproval, CallLogRecord, DiscardSteps, ParkTask, RedoStep, RestartTask, SaveCallLog, SaveStep, SaveSteps,
    SendToTask, SetState, SpawnSubtasks, StepIdentity, StepKind, StoredKind, Suspension, Wait, WithdrawWaits,
    Withdrawal,
};

use super::flow::CLEANUP_TAG;
use super::known_workflows::{StartedWait, TAG};
use super::operations::{Generator, Request};
use crate::actor::vote;

const STEP_NAMES: [&str; 3] = ["plan", "plan/2", "prüfen, 100%"];
/// How many of the newest tasks to choose from. Spreading the requests over more would finish few fan-outs.
const MAX_CANDIDATES: usize = 3;

/// The claim that a handler's request is made under. It's occasionally wrong.
struct Handler {
    key: String,
    id: Id,
    token: Token,
    actor: Actor,
}

impl Generator {
    pub(super) fn workflow_request(&mut self) -> Request {
        if self.random.one_in(2)
            && let Some(request) = self.advance_subtask()
        {
            return request;
        }
        if self.random.one_in(5) {
            return self.rerun_request();
        }
        if self.random.one_in(12)
            && let Some(request) = self.late_step_request()
        {
            return request;
        }
        if self.random.one_in(3)
            && let Some(request) = self.intervene()
        {
            return request;
        }
        if let Some((key, task)) = self.pick_workflow(|task| task.token.is_some()) {
            return self.continue_handler(key, task);
        }

        let actor = self.pick_actor();
        match self.pick_workflow(|task| task.status == TaskStatus::Pending) {
            Some((key, _)) if !self.random.one_in(8) => self.encode(
                actor,
                ClaimTask {
                    id: Some(key),
                    ..ClaimTask::new(Vec::new())
                },
            ),
            _ => {
                let mut tasks = self.new_workflows(1);
                let has_cleanup = tasks[0].id.as_str().as_bytes()[29].is_multiple_of(2);
                tasks[0].options_mut().cleanup = has_cleanup.then(|| CLEANUP_TAG.to_owned());
                self.encode(actor, CreateTasks::new(tasks))
            }
        }
    }

    /// Claims or completes a waiting parent's only subtask. Otherwise, a person nearly always gets there first.
    fn advance_subtask(&mut self) -> Option<Request> {
        let tasks = &self.known.workflows.tasks;
        let is_awaited = |task: &TaskRecord| {
            let wait = task
                .facts()
                .origin()
                .and_then(|origin| tasks.get(origin.task)?.facts().wait());
            let can_run = task.token.is_some() || task.status == TaskStatus::Pending;
            can_run && wait.is_some_and(|wait| wait.cause == WaitCause::Subtasks(1))
        };
        let (key, task) = tasks.iter().find(|(_, task)| is_awaited(task))?;
        let (key, task) = (key.clone(), task.clone());

        let Some(token) = task.token else {
            let (actor, mut body) = (self.pick_actor(), ClaimTask::new(Vec::new()));
            body.id = Some(key);
            return Some(self.encode(actor, body));
        };
        let actor = self.pick_owner(task.session);
        Some(self.encode(actor, CompleteTask::new(key, task.id, token, None)))
    }

    fn pick_workflow(&mut self, matches: fn(&TaskRecord) -> bool) -> Option<(String, TaskRecord)> {
        let mut tasks: Vec<_> = self
            .known
            .workflows
            .tasks
            .iter()
            .filter(|(_, task)| matches(task))
            .collect();
        tasks.sort_by_key(|(_, task)| std::cmp::Reverse(task.seq));
        tasks.truncate(MAX_CANDIDATES);

        let &(key, task) = self.random.pick(&tasks)?;
        Some((key.clone(), task.clone()))
    }

    /// Returns new tasks, some of which depend on each other or on existing ones.
    fn new_workflows(&mut self, count: usize) -> Vec<NewTask> {
        let mut tasks: Vec<NewTask> = Vec::new();
        for _ in 0..count {
            let mut task = NewTask::titled("a workflow").tag(TAG);
            task.id = self.random.id();
            task.payload = self.maybe(4, "[]".to_owned());

            let dependency = match self.random.below(12) {
                0..4 => tasks.last().map(|earlier| earlier.id.to_string()),
                4 => self
                    .pick_workflow(|task| task.status.is_retriable())
                    .map(|(key, _)| key),
                5 => self
                    .pick_workflow(|task| task.status == TaskStatus::Blocked)
                    .map(|(key, _)| key),
                _ => None,
            };
            task.depends_on.extend(dependency);
            tasks.push(task);
        }
        tasks
    }

    /// Returns something that a person does to a workflow, or `None` if there's nothing to do it to.
    fn intervene(&mut self) -> Option<Request> {
        let actor = self.mostly_human(10);
        let waiting = self
            .pick_workflow(|task| task.facts().wait().is_some())
            .map(|(key, _)| key);
        let stopped = self
            .pick_workflow(|task| task.status.is_retriable() || task.facts().is_parked())
            .map(|(key, _)| key);
        let any = self.pick_workflow(|_| true).map(|(key, _)| key);

        Some(match self.random.below(32) {
            0..3 => self.encode(actor, CancelTask::new(waiting?, None)),
            3 => self.encode(actor, CancelTask::new(any?, None)),
            4..7 | 19..21 => self.encode(actor, RedriveTask::new(stopped?)),
            7 | 21 => self.encode(actor, RedriveTask::resuming(stopped?)),
            8..10 => self.encode(actor, RestartTask { key: waiting? }),
            10 => self.encode(actor, RestartTask { key: stopped? }),
            11 => self.encode(actor, RestartTask { key: any? }),
            12 => self.encode(actor, WakeTask { key: waiting? }),
            13 => self.encode(
                actor,
                SettleTask {
                    key: waiting?,
                    note: None,
                },
            ),
            14 => self.prune(),
            26.. => self.send(actor)?,
            15..19 => self.redo(actor)?,
            _ => self.answer(actor)?,
        })
    }

    fn answer(&mut self, actor: Actor) -> Option<Request> {
        let verdict = self.pick(&[Verdict::Approve, Verdict::Approve, Verdict::Reject]);
        let (key, id) = self.known.workflows.pending_requests.first_key_value()?;
        let (mut body, mut id) = (vote(key, verdict), id.clone());
        if self.random.one_in(10) {
            id = self.random.id();
        }
        if verdict == Verdict::Approve {
            body.reply = self.maybe(2, Reply::new(id, "7".to_owned()));
        }
        Some(self.encode(actor, body))
    }

    fn continue_handler(&mut self, key: String, task: TaskRecord) -> Request {
        let token = match task.token {
            Some(token) if !self.random.one_in(25) => token,
            _ => Token(1),
        };
        let started = self.known.workflows.started_waits.get(task.id.as_str()).cloned();
        let is_subtask = task.facts().origin().is_some();
        let handler = Handler {
            key,
            id: task.id,
            token,
            actor: self.pick_owner(task.session),
        };

        let has_cleanup = self.known.cleanups.asking.contains(handler.id.as_str());
        match started {
            _ if (has_cleanup || is_subtask) && self.random.one_in(12) => self.refuse(handler),
            _ if self.random.one_in(12) => self.withdraw_waits(handler),
            Some(wait) if !self.random.one_in(6) => self.continue_wait(handler, wait),
            _ if self.random.one_in(10) => {
                let mut body = SetState::new(handler.id, handler.token, self.random.below(100).to_string());
                body.blob = self.random.id();
                self.encode(handler.actor, body)
            }
            _ if self.random.one_in(if is_subtask { 3 } else { 12 }) => self.finish_handler(handler),
            _ if self.random.one_in(6) => self.log(handler),
            _ if self.random.one_in(3) => self.ask(handler),
            _ if self.random.one_in(5) => self.save_many(handler),
            _ => {
                let step = self.pick_save(handler.id, handler.token);
                if step.kind == StoredKind::Step && step.took == 2_000 {
                    return self.enqueue(handler.actor, step);
                }
                self.encode(handler.actor, step)
            }
        }
    }

    fn enqueue(&mut self, actor: Actor, step: SaveStep) -> Request {
        let mut body = CreateTasks::new(self.new_workflows(1));
        body.step = Some(Box::new(EnqueueStep {
            id: step.id,
            token: step.token,
            name: step.name,
            order: 3,
            identity: StepIdentity::default(),
        }));
        self.encode(actor, body)
    }

    fn finish_handler(&mut self, handler: Handler) -> Request {
        let Handler { key, id, token, actor } = handler;
        if !self.random.one_in(3) {
            return self.encode(actor, CompleteTask::new(key, id, token, None));
        }

        let audit = "{\"decision_type\":\"dead_letter\"}".to_owned();
        let body = FailTask {
            chance: 0,
            ..FailTask::new(key, token, "no luck".to_owned(), self.random.one_in(3), audit)
        };
        self.encode(actor, body)
    }

    fn refuse(&mut self, handler: Handler) -> Request {
        let Handler { key, token, actor, .. } = handler;
        let body = FailTask {
            chance: 0,
            is_refusal: true,
            ..FailTask::new(key, token, "a call has changed".to_owned(), false, "{}".to_owned())
        };
        self.encode(actor, body)
    }

    fn redo(&mut self, actor: Actor) -> Option<Request> {
        let (_, task) = self.pick_workflow(|task| task.facts().wait().is_some() || task.status.is_retriable())?;
        let keep = self.pick_step_names();
        let mut body = RedoStep::new(task.id, self.pick(&STEP_NAMES).to_owned(), keep, "{}".to_owned());
        body.blob = self.random.id();
        Some(self.encode(actor, body))
    }

    fn log(&mut self, handler: Handler) -> Request {
        let mut body = SaveCallLog::new(handler.id, handler.token, CallLogRecord::default(), "{}".to_owned());
        body.log.blob = self.random.id().to_string();
        body.log.revision = self.pick(&[1, 2, 3]);
        body.log.refunded_attempts = self.pick(&[0, 1, 5]);
        body.log.ended_by = self.pick_step_names();
        body.log.warnings = self.pick_step_names();
        // Drawing another number would change every later request of a seed.
        body.log.has_stream = body.log.revision > 1;
        body.log.reaction = body.log.warnings.get(1).cloned();
        body.log.refused_call = body.log.warnings.first().cloned();
        if body.log.revision == 3 && body.log.refunded_attempts == 5 {
            let steps = ["step/plan", "tail/"].map(str::to_owned).to_vec();
            let (id, token) = (body.id, body.token);
            return self.encode(handler.actor, DiscardSteps { id, token, steps });
        }
        self.encode(handler.actor, body)
    }

    fn pick_step_names(&mut self) -> Vec<String> {
        STEP_NAMES
            .into_iter()
            .filter(|_| self.random.one_in(2))
            .map(str::to_owned)
            .collect()
    }

    fn ask(&mut self, handler: Handler) -> Request {
        let Handler { key, token, actor, .. } = handler;
        let mut approval = RequestApproval::new(self.pick(&STEP_NAMES), "publish it");
        approval.id = self.random.id();
        approval.expires_in = self.pick(&[500, 100_000, 200_000_000]);
        approval.payload = self.maybe(2, "{}".to_owned());
        if !self.random.one_in(3) {
            approval.schema = self.maybe(2, "{}".to_owned());
            approval.question = Some(Question {
                previous: self.maybe(3, "13decfa3".to_owned()),
                problem: self.maybe(3, "it isn't a number".to_owned()),
            });
        }

        let approval = approval.seal();
        let step = (approval.expires_in == 100_000).then(|| format!("{}#2", approval.action_type));
        self.encode(
            actor,
            AskApproval {
                key,
                token,
                approval,
                step,
            },
        )
    }

    /// Saves a few steps, some of which may belong to other claims.
    fn save_many(&mut self, handler: Handler) -> Request {
        let mut steps = Vec::new();
        for _ in 0..self.pick(&[1, 2, 4]) {
            let other = self.pick_workflow(|task| task.token.is_some());
            let (id, token) = match other {
                Some((_, task)) if self.random.one_in(2) => (task.id, task.token.unwrap_or(handler.token)),
                _ => (handler.id.clone(), handler.token),
            };
            steps.push(self.pick_save(id, token));
        }
        self.encode(handler.actor, SaveSteps::new(steps))
    }

    /// Returns a result, or the start of a wait.
    fn pick_save(&mut self, id: Id, token: Token) -> SaveStep {
        let name = self.pick(&STEP_NAMES).to_owned();
        let timeout = self.pick(&[0, 2_000, 10_000, 100_000]);
        let save = |kind| SaveStep::new(id, token, kind, name);

        let mut body = match self.random.below(10) {
            8.. => {
                let timeout = self.maybe(2, timeout);
                let is_finished = self.random.one_in(3);
                let number = if is_finished { self.pick(&[0, 1, 1, 2]) } else { 0 };
                let mut body = save(StepKind::Receive { number }).with_timeout(timeout);
                body.topic = self.pick_topic();
                if is_finished {
                    body.blob = Some(self.random.id());
                    body.value = Some("[1]".to_owned());
                }
                body
            }
            0 => save(StepKind::Sleep).with_timeout(Some(timeout)),
            1..5 => {
                let timeout = self.maybe(4, timeout);
                let count = self.pick(&[0, 1, 1, 3, 3]);
                save(StepKind::Subtasks { count }).with_timeout(timeout)
            }
            _ => {
                let mut kind = StepKind::Step { order: 0 };
                if self.random.one_in(2) {
                    kind = self.pick(&[
                        kind,
                        StepKind::Approval,
                        StepKind::Subtasks { count: 0 },
                        StepKind::Sleep,
                    ]);
                }
                let mut body = save(kind);
                body.blob = Some(self.random.id());
                body.value = Some(self.random.below(100).to_string());
                body
            }
        };
        body.took = timeout;
        body.identity = (timeout >= 10_000).then(|| {
            Box::new(StepIdentity {
                function: timeout,
                arguments: vec![timeout],
                ..StepIdentity::default()
            })
        });
        body
    }

    fn send(&mut self, actor: Actor) -> Option<Request> {
        let receiver = self.pick_workflow(|task| task.wait_topics.is_some());
        let (_, task) = receiver.or_else(|| self.pick_workflow(|_| true))?;
        let key = self.pick(&STEP_NAMES).to_owned();
        let mut body = SendToTask::new(task.id, self.random.below(100).to_string(), self.maybe(2, key));
        body.blob = self.random.id();
        body.topic = self.pick_topic();
        // Choosing by the random ID leaves the rest of the sequence as it is.
        let is_traced = body.blob.as_str().as_bytes()[31].is_multiple_of(2);
        body.trace_context = is_traced.then(|| r#"{"traceparent":"ü"}"#.to_owned());
        Some(self.encode(actor, body))
    }

    /// Adds subtasks to a wait, or parks the task in it and in any others that are open.
    fn continue_wait(&mut self, handler: Handler, wait: StartedWait) -> Request {
        let cause = match wait.kind {
            StoredKind::Subtasks if wait.targets.is_empty() || self.random.one_in(4) => {
                return self.spawn(handler, wait);
            }
            StoredKind::Subtasks => WaitCause::Subtasks(wait.targets.len()),
            StoredKind::Approval => WaitCause::Approval(wait.targets.concat()),
            StoredKind::Receive => WaitCause::Message,
            StoredKind::Sleep | StoredKind::Step => WaitCause::Sleep,
        };

        let mut open = self.known.workflows.list_open_waits(&handler.id);
        open.retain(|other| (other.kind, &other.name) != (wait.kind, &wait.name) && !self.random.one_in(4));
        let name = if self.random.one_in(15) { "unsaved" } else { &wait.name };
        let mut suspension = Suspension::from(&Wait::new(name, cause));
        suspension.wait.others = u32::try_from(open.len()).unwrap_or(0);
        suspension.subjects = open.iter().chain([&wait]).filter_map(StartedWait::subject).collect();
        suspension
            .steps
            .extend(open.pop().map(|other| (other.kind, other.name)));
        self.encode(handler.actor, ParkTask::new(handler.key, handler.token, suspension))
    }

    /// Withdraws some of the open waits, and one that may have finished or never begun.
    fn withdraw_waits(&mut self, handler: Handler) -> Request {
        let Handler { id, token, actor, .. } = handler;
        let open = self.known.workflows.list_open_waits(&id).into_iter().take(3);
        let mut named = Vec::from_iter(open.map(|wait| (wait.kind, wait.name)));
        named.retain(|_| !self.random.one_in(3));
        named.push((self.pick(&StoredKind::ALL[1..]), self.pick(&STEP_NAMES).to_owned()));

        let after = self.pick(&[0, 0, 1_500]);
        let waits = Vec::from_iter(named.into_iter().map(|(kind, name)| Withdrawal { kind, name, after }));
        self.encode(actor, WithdrawWaits { id, token, waits })
    }

    fn spawn(&mut self, handler: Handler, wait: StartedWait) -> Request {
        // A large batch takes more than one transaction to cancel.
        let count = if self.random.one_in(15) {
            100
        } else {
            self.pick(&[0, 1, 1, 1, 2, 3])
        };
        let after = if self.random.one_in(10) {
            wait.targets.first()
        } else {
            wait.targets.last()
        };
        let mut retry: BTreeSet<String> = wait.targets.iter().take(80).cloned().collect();
        retry.extend(
            self.pick_workflow(|task| task.status.is_retriable())
                .map(|(key, _)| key),
        );

        let body = SpawnSubtasks {
            key: handler.key,
            token: handler.token,
            name: wait.name,
            after: after.cloned(),
            tasks: Vec::new(),
            retry: retry.into_iter().collect(),
            options: Vec::new(),
        };
        let tasks = self.new_workflows(count);
        let batch = self.add_groups(tasks, 6, true);
        self.encode(handler.actor, body.with_tasks(batch))
    }
}
