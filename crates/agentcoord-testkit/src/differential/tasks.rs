//! Random operations on tasks.

use agentcoord_core::ids::{Id, RequestNo, Ticket, Token};
use agentcoord_core::limits;
use agentcoord_core::op::Actor;
use agentcoord_core::task::facts::import::Fingerprint;
use agentcoord_core::task::{
    AssignTask, Backoff, CancelTask, CancelTasks, ClaimTask, CompleteTask, ConfirmTask, DelegateTask, EditTask,
    EndTask, ExtendTask, FailTask, Issue, NewTask, NextTasks, ProgressTask, ProlongTask, RedriveTask, ReleaseTask,
    SettleTask, SnoozeTask, StartTask, TaskReason, TurnTasks, WakeTask, WithdrawTask,
};

use super::flow::CLEANUP_TAG;
use super::known::PendingRequest;
use super::operations::{CAPABILITIES, Generator, PATHS, Request, TAGS};

impl Generator {
    pub(super) fn new_task(&mut self) -> NewTask {
        let mut task = NewTask::titled(format!("task {}", self.random.number() % 100));
        let known = self.known.task_ids.pick(&mut self.random);
        let fresh = self.random.id();
        task.id = if self.random.one_in(40) {
            known.unwrap_or(fresh)
        } else {
            fresh
        };
        self.known.task_ids.push(task.id.clone());

        task.priority = u8::try_from(1 + self.random.below(5)).unwrap_or(3);
        task.tags = self.pick_strings(&TAGS, 2);
        task.requires = if self.random.one_in(3) {
            self.pick_strings(&CAPABILITIES, 2)
        } else {
            Vec::new()
        };
        task.max_attempts = [Some(1), Some(2), None, Some(4)][self.random.below(4)];
        let lease = 1 + self.random.number() % 5_000;
        task.lease = self.maybe(3, lease);
        let key = format!("key {}", self.random.below(6));
        task.key = self.maybe(5, key);

        if self.random.one_in(4) {
            // A repeated key is a duplicate only when the content is the same.
            let mut same = NewTask::titled("the same");
            same.id = task.id;
            same.key = task.key;
            task = same;
        }

        if self.random.one_in(3) {
            let first = self.random.number() % 2_000;
            let jitter = u32::try_from(self.random.below(101)).unwrap_or(0);
            task.backoff = Some(Backoff {
                first,
                most: first + self.random.number() % 8_000,
                jitter,
            });
        }

        let start = (self.wall + self.random.number() % 12_000).saturating_sub(2_000);
        task.not_before = self.maybe(8, start);
        if start.is_multiple_of(2) {
            task.delay = task.not_before.take().map(|at| at.saturating_sub(self.wall));
        }
        if self.random.one_in(3) {
            task.touches = self.pick_strings(&PATHS, 3);
        }

        task.description = self.maybe(4, "much to do".to_owned());
        task.payload = self.maybe(4, "[]".to_owned());
        if task.description.is_some() && task.payload.is_some() {
            task.arguments = Some(r#"{"to":"eu"}"#.to_owned());
            task.options_mut().module = Some("jobs".to_owned());
            task.options_mut().parameters = Some(vec!["order".to_owned(), "to".to_owned()]);
        }
        task
    }

    /// Gives some tasks dependencies: on known tasks, earlier tasks in the same request, a hub, or tasks that don't
    /// exist.
    fn add_dependencies(&mut self, tasks: &mut [NewTask]) {
        let is_bulk = tasks.len() > 12;
        let hub = self.known.tasks.pick(&mut self.random).filter(|_| is_bulk);
        self.known.hubs.keep_newest(3);
        if let Some(hub) = &hub {
            self.known.hubs.push(hub.clone());
        }

        let ids: Vec<Id> = tasks.iter().map(|task| task.id.clone()).collect();
        for (index, task) in tasks.iter_mut().enumerate() {
            task.depends_on.extend(hub.clone());
            let count = if is_bulk || self.random.one_in(4) {
                self.random.below(3)
            } else {
                0
            };
            for _ in 0..count {
                let known = match self.random.below(4) {
                    0 if index > 0 => Some(ids[self.random.below(index)].to_string()),
                    1 => self.known.task_ids.pick(&mut self.random).map(|id| id.to_string()),
                    _ => self.known.tasks.pick(&mut self.random),
                };
                // A known ID may belong to a task that was refused.
                let missing = self.random.one_in(200);
                let dependency = known
                    .filter(|_| !missing)
                    .unwrap_or_else(|| self.random.id().to_string());
                task.depends_on.push(dependency);
            }
        }
    }

    /// Returns a task to claim, cancel or retry, often one with many dependents.
    pub(super) fn pick_task(&mut self) -> String {
        let hub = self.known.hubs.pick(&mut self.random).filter(|_| self.random.one_in(3));
        let known = hub.or_else(|| self.known.tasks.pick(&mut self.random));
        self.typed_id(known)
    }

    fn pick_claim_tags(&mut self) -> Vec<String> {
        let mut tags = self.pick_strings(&TAGS, 3);
        if tags.len() > 1 {
            tags.push(CLEANUP_TAG.to_owned());
        }
        tags
    }

    fn pick_claim(&mut self) -> (String, Token, Actor) {
        let unknown = self.random.number() % 90;
        match self.known.claims.pick(&mut self.random) {
            Some(claim) => {
                let token = if self.random.one_in(12) {
                    Token(unknown)
                } else {
                    claim.token
                };
                (self.typed_id(Some(claim.key)), token, self.pick_owner(claim.session))
            }
            None => (self.typed_id(None), Token(unknown), self.pick_actor()),
        }
    }

    fn completion(&mut self) -> (CompleteTask, Actor) {
        let (key, token, actor) = self.pick_claim();
        let fresh = self.random.id();
        let id = if self.random.one_in(10) {
            self.known.task_ids.pick(&mut self.random).unwrap_or(fresh)
        } else {
            self.known
                .task_ids
                .find(|id| id.as_str().starts_with(&key))
                .unwrap_or(fresh)
        };

        let result = format!("{}", self.random.below(100));
        let result = self.maybe(2, result);
        let mut request = CompleteTask::new(key, id, token, result);
        request.is_result_lost = !request.has_result && token.0.is_multiple_of(5);
        (request, actor)
    }

    fn failure(&mut self) -> (FailTask, Actor) {
        let (key, token, actor) = self.pick_claim();
        let retry = !self.random.one_in(3);
        let chance = u32::try_from(self.random.below(1_001)).unwrap_or(0);

        let body = FailTask {
            min_delay: None,
            key,
            token,
            reason: "no luck".to_owned(),
            retry,
            chance,
            is_refusal: !retry && chance.is_multiple_of(4),
            audit: "{\"decision_type\":\"dead_letter\"}".to_owned(),
        };
        (body, actor)
    }

    /// Returns a turn in which some outcomes are stale, unknown or duplicated.
    fn turn(&mut self) -> Request {
        let mut actor = self.pick_actor();
        let count = if self.random.one_in(10) {
            self.random.below(40)
        } else {
            self.random.below(5)
        };

        let mut ends: Vec<EndTask> = Vec::with_capacity(count);
        for _ in 0..count {
            let (end, claimer) = if self.random.one_in(3) {
                let (body, actor) = self.failure();
                (EndTask::Fail(body), actor)
            } else {
                let (body, actor) = self.completion();
                (EndTask::Complete(body), actor)
            };
            actor = claimer;
            ends.push(end);
            let repeated = self.random.pick(&ends).cloned().filter(|_| self.random.one_in(8));
            ends.extend(repeated);
        }

        ends.truncate(limits::TURN);

        let limit = 1 + if self.random.one_in(10) {
            self.random.below(limits::TURN)
        } else {
            self.random.below(5)
        };
        let lease = 1 + self.random.number() % 5_000;
        let claim = NextTasks {
            default_attempts: 2,
            lease: self.maybe(3, lease),
            ..NextTasks::new(self.pick_claim_tags(), limit)
        };
        let claim = if self.random.one_in(4) { None } else { Some(claim) };

        self.encode(actor, TurnTasks::new(ends, claim))
    }

    /// Returns a change to a task.
    fn update(&mut self) -> Request {
        let actor = self.pick_actor();
        let known = self.known.task_ids.pick(&mut self.random);
        let id = known.unwrap_or_else(|| self.random.id());

        let number = u32::try_from(self.random.below(9)).unwrap_or(0);
        let issue = Issue {
            number,
            repository: None,
            closed: self.random.one_in(2),
            digest: String::new(),
        };
        let description = format!("text {}", self.random.below(3));

        let priority = u8::try_from(1 + self.random.below(5)).unwrap_or(3);
        let tags = self.pick_strings(&TAGS, 2);

        let mut edit = EditTask::new(id);
        edit.title = self.maybe(2, format!("task {number}"));
        edit.priority = self.maybe(2, priority);
        edit.issue = self.maybe(2, issue);
        edit.fingerprint = edit.title.clone().map(|text_hash| {
            Box::new(Fingerprint {
                text_hash,
                priority: edit.priority,
                ..Fingerprint::default()
            })
        });
        edit.task_reason = self.maybe(4, TaskReason::Dropped);
        if let Some(mut tags) = self.maybe(2, tags) {
            tags.extend(self.maybe(8, "in-group:other".to_owned()));
            edit = edit.tags(tags);
        }
        if self.random.one_in(2) {
            edit = edit.description(self.maybe(2, description));
        }
        self.encode(actor, edit)
    }

    pub(super) fn task_request(&mut self) -> Request {
        match self.random.below(65) {
            0..8 => {
                let actor = self.pick_actor();
                let count = if self.random.one_in(25) {
                    1 + self.random.below(100)
                } else {
                    1 + self.random.below(3)
                };
                let mut tasks: Vec<NewTask> = (0..count).map(|_| self.new_task()).collect();
                self.add_dependencies(&mut tasks);
                let batch = self.add_groups(tasks, 3, false);
                self.encode(actor, batch)
            }
            8..17 => {
                let actor = self.pick_actor();
                let mut body = ClaimTask::new(self.pick_claim_tags());
                body.default_attempts = [3, 2, 5][body.tags.len() % 3];
                let typed = self.pick_task();
                body.id = self.maybe(6, typed);

                let lease = 1 + self.random.number() % 5_000;
                let wait = self.random.number() % 8_000;
                body.lease = self.maybe(3, lease);
                body.fallback = self.maybe(3, lease);
                body.wait = if self.random.one_in(3) {
                    Some(0)
                } else {
                    self.maybe(3, wait)
                };

                if body.id.is_some() {
                    body = ClaimTask {
                        tags: Vec::new(),
                        wait: None,
                        ..body
                    };
                }
                self.encode(actor, body)
            }
            17..20 => match self.known.task_requests.pick(&mut self.random) {
                Some(PendingRequest {
                    ticket: Some(ticket),
                    session,
                    ..
                }) => {
                    let actor = self.pick_owner(session);
                    self.encode(actor, ConfirmTask { ticket })
                }
                _ => {
                    let actor = self.pick_actor();
                    let ticket = Ticket::of(&self.random.id(), RequestNo(1));
                    self.encode(actor, ConfirmTask { ticket })
                }
            },
            20..22 => {
                let pending = self.known.task_requests.pick(&mut self.random);
                let (client, request, confirm) = self.pick_withdrawal(pending);
                let (_, number) = self.next_request_id_for(&client);
                let actor = self.pick_actor();
                self.encode_as(client, number, actor, WithdrawTask { request, confirm })
            }
            22..24 => {
                let (key, token, actor) = self.pick_claim();
                self.encode(actor, StartTask { key, token })
            }
            24..26 => {
                let (key, token, actor) = self.pick_claim();
                let percent = u8::try_from(self.random.below(101)).unwrap_or(0);
                let body = ProgressTask {
                    key,
                    token,
                    note: self.maybe(2, "half way".to_owned()),
                    percent: self.maybe(2, percent),
                };
                self.encode(actor, body)
            }
            26..28 => {
                let (key, token, actor) = self.pick_claim();
                let lease = 1 + self.random.number() % 5_000;
                if lease.is_multiple_of(2) {
                    self.encode(actor, ExtendTask { key, token, lease })
                } else {
                    self.encode(actor, ProlongTask::new(key, token, lease))
                }
            }
            28..30 => {
                let (body, actor) = self.completion();
                self.encode(actor, body)
            }
            30..32 => {
                let (body, actor) = self.failure();
                self.encode(actor, body)
            }
            32..34 => {
                let actor = self.pick_actor();
                let key = self.pick_task();
                let reason = self.maybe(2, "not needed".to_owned());
                if self.random.one_in(4) {
                    // A long list of unknown tasks leaves the known ones to a later transaction.
                    let mut keys = vec!["00000000".to_owned(); self.random.below(2) * (CancelTasks::MAX_KEYS - 2)];
                    keys.extend([key, self.pick_task()]);
                    return self.encode(actor, CancelTasks::new(keys, reason));
                }
                let task_reason = self.maybe(2, TaskReason::Suspended).unwrap_or_default();
                self.encode(
                    actor,
                    CancelTask {
                        key,
                        reason,
                        task_reason,
                    },
                )
            }
            34..38 => {
                let actor = self.pick_actor();
                let key = self.pick_task();
                let resume = key.ends_with(['0', '1', '2']);
                self.encode(actor, RedriveTask { key, resume })
            }
            38..42 => self.turn(),
            42..45 => self.update(),
            45..47 => {
                let actor = self.pick_actor();
                let key = self.pick_task();
                let note = self.maybe(2, "done elsewhere".to_owned());
                if self.random.one_in(3) {
                    let key = self.known.snoozed.pick(&mut self.random).unwrap_or(key);
                    return self.encode(actor, WakeTask { key });
                }
                self.encode(actor, SettleTask { key, note })
            }
            47..49 => {
                let actor = self.mostly_human(4);

                let key = self.pick_task();
                let lease = 1 + self.random.number() % 5_000;
                let fallback = self.maybe(2, lease);
                let session = self.known.sessions.pick(&mut self.random);
                let to = session.filter(|_| !self.random.one_in(3));
                self.encode(actor, AssignTask { key, to, fallback })
            }
            49..53 => self.pause_request(),
            _ if self.random.one_in(3) => {
                let (key, token, actor) = self.pick_claim();
                let to = self.known.sessions.pick(&mut self.random);
                let lease = 1 + self.random.number() % 5_000;
                let body = DelegateTask {
                    key,
                    token,
                    to: to.unwrap_or_else(|| self.random.id()),
                    lease: self.maybe(2, lease),
                    note: self.maybe(2, "landing".to_owned()),
                    task_reason: self.maybe(2, TaskReason::Landing).unwrap_or_default(),
                };
                self.encode(actor, body)
            }
            _ if self.random.one_in(2) => {
                let (key, token, actor) = self.pick_claim();
                self.known.snoozed.push(key.clone());
                self.known.snoozed.keep_newest(2);

                let delay = [0, 1_500, 3_000, 600_000][self.random.below(4)];
                let reason = self.maybe(2, "rate limited".to_owned());
                let body = SnoozeTask {
                    key,
                    token,
                    delay,
                    reason,
                    task_reason: self.maybe(2, TaskReason::AwaitingAnswer).unwrap_or_default(),
                };
                self.encode(actor, body)
            }
            _ => {
                let (key, token, actor) = self.pick_claim();
                self.encode(actor, ReleaseTask { key, token })
            }
        }
    }
}
