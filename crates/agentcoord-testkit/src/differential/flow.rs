//! Random groups, pauses and other options of tasks.

use agentcoord_core::task::{
    CancelTask, ClaimTask, CompleteTask, CreateTasks, FailTask, NewTask, PauseTasks, RedriveTask, ResumeTasks,
    SweepTasks, TaskScope, TaskStatus, VacateTask,
};
use agentcoord_core::workflow::{SaveStep, StepKind};

use super::known::LATE_STEP;
use super::operations::{Generator, Request, TAGS};

pub(super) const GROUPS: [&str; 3] = ["chat", "chat/1", "\"ü\" & co"];

pub(super) const CLEANUP_TAG: &str = "job.cleanup";
const RERUN_TITLE: &str = "a rerun";

/// Chooses by the task's random ID, which leaves the rest of the sequence as it is. A subtask can't replace others.
fn add_options(mut spec: NewTask, is_subtask: bool) -> NewTask {
    let digits = spec.id.as_str().as_bytes().to_owned();
    let one_in = |position: usize, times: u8| digits[position].is_multiple_of(times);

    spec.options_mut().rerun = spec.key.is_some() && one_in(31, 2);
    spec.options_mut().queue_rerun = spec.key.is_some() && one_in(26, 3);
    spec.options_mut().replace = spec.options().group.is_some() && !is_subtask && one_in(30, 7);
    spec.options_mut().cleanup = one_in(29, 3).then(|| CLEANUP_TAG.to_owned());
    spec.options_mut().cleanup_attempts = (one_in(29, 3) && one_in(27, 2)).then_some(1);
    spec.options_mut().definition = spec.tags.first().filter(|_| one_in(25, 3)).cloned();
    spec.options_mut().trace_context = one_in(28, 7).then(|| r#"{"traceparent":"ü"}"#.to_owned());
    spec
}

impl Generator {
    /// Puts about one in `times` of the tasks in a group.
    pub(super) fn add_groups(&mut self, tasks: Vec<NewTask>, times: usize, is_subtask: bool) -> CreateTasks {
        let specs = tasks.into_iter().map(|task| {
            if !self.random.one_in(times) {
                return task;
            }
            let spec = task.group(self.pick(&GROUPS));
            match self.random.below(8) {
                0..4 => spec,
                4..7 => spec.group_limit(3),
                _ => spec.group_limit(40),
            }
        });
        let mut batch = CreateTasks::new(specs.map(|spec| add_options(spec, is_subtask)).collect());
        batch.guards_old_keys = batch.tasks.len().is_multiple_of(2);
        batch
    }

    /// Cancels a recent claim's task, or saves a step or vacates the claim if that has been done.
    pub(super) fn late_step_request(&mut self) -> Option<Request> {
        let is_any = self.random.one_in(2);
        let tasks = &self.known.cleanups.tasks;
        let claim = self.known.claims.find(|claim| {
            let task = tasks.get(&claim.key);
            task.is_some_and(|task| {
                let has_followers = task.key.is_some() || task.facts().group().is_some();
                self.known.cleanups.asking.contains(task.id.as_str()) || (is_any && has_followers)
            })
        })?;
        let task = tasks[&claim.key].clone();
        let actor = self.pick_owner(claim.session);

        if task.status != TaskStatus::Cancelled && task.token == Some(claim.token) {
            let (key, reason) = (claim.key, None);
            return Some(self.encode(actor, CancelTask::new(key, reason)));
        }
        if self.random.one_in(2) {
            let (key, token) = (claim.key, claim.token);
            return Some(self.encode(actor, VacateTask { key, token }));
        }
        let mut body = SaveStep::new(task.id, claim.token, StepKind::Step { order: 0 }, LATE_STEP.to_owned())
            .with_value("1".to_owned());
        body.blob = Some(self.random.id());
        body.is_late = true;
        Some(self.encode(actor, body))
    }

    /// Queues a rerun under one of a few keys, or moves one of those tasks along. Other requests rarely meet in one key.
    pub(super) fn rerun_request(&mut self) -> Request {
        if self.random.one_in(10) {
            let tasks = self.known.cleanups.tasks.iter();
            let stopped =
                Vec::from_iter(tasks.filter(|(_, task)| task.title == RERUN_TITLE && task.status.is_retriable()));
            if let Some(key) = self.random.pick(&stopped).map(|&(key, _)| key.clone()) {
                let actor = self.mostly_human(10);
                return self.encode(actor, RedriveTask::new(key));
            }
        }

        let tasks = self.known.cleanups.tasks.iter();
        let unfinished = Vec::from_iter(tasks.filter(|(_, task)| task.title == RERUN_TITLE && !task.status.is_final()));
        let chosen = self
            .random
            .pick(&unfinished)
            .map(|&(key, task)| (key.clone(), task.clone()));

        if let Some((key, task)) = chosen.filter(|_| self.random.one_in(2)) {
            let actor = self.pick_owner(task.session);
            return match task.token {
                Some(token) if self.random.one_in(2) => {
                    self.encode(actor, CompleteTask::new(key, task.id, token, None))
                }
                Some(token) => {
                    let body = FailTask::new(key, token, "no luck".to_owned(), false, "{}".to_owned());
                    self.encode(actor, FailTask { chance: 0, ..body })
                }
                None if task.status == TaskStatus::Pending => {
                    let id = Some(key);
                    self.encode(
                        actor,
                        ClaimTask {
                            id,
                            ..ClaimTask::new(Vec::new())
                        },
                    )
                }
                None => self.encode(actor, CancelTask::new(key, None)),
            };
        }

        let mut task = self.new_task().key(self.pick(&["file", "other file"]).to_owned());
        task.title = RERUN_TITLE.to_owned();
        task.tags = Vec::new();
        task.requires = Vec::new();
        if self.random.one_in(6) {
            task.depends_on.extend(self.known.tasks.pick(&mut self.random));
        }
        let mut tasks = self.add_groups(vec![task], 8, false).tasks;
        tasks[0].options_mut().queue_rerun = !self.random.one_in(6);
        let batch = CreateTasks::from_sealed(tasks);
        let actor = self.pick_actor();
        self.encode(actor, batch)
    }

    /// Pauses are short, or few tasks would ever run.
    pub(super) fn pause_request(&mut self) -> Request {
        let actor = self.mostly_human(4);
        if !self.random.one_in(4)
            && let Some(scope) = self.known.pauses.first().cloned()
        {
            return self.encode(actor, ResumeTasks::new(&scope).expect("a valid name"));
        }

        let scope = match self.random.below(6) {
            0 => TaskScope::All,
            1..3 => TaskScope::group(self.pick(&GROUPS)),
            _ => TaskScope::tag(self.pick(&TAGS)),
        };
        if self.random.one_in(4) {
            return self.encode(actor, SweepTasks::new(&scope).expect("a valid name"));
        }

        let reason = self.maybe(2, "an outage".to_owned());
        self.encode(actor, PauseTasks::new(&scope, reason).expect("a valid name"))
    }
}
