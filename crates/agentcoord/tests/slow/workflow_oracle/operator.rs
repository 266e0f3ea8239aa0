//! The person who votes, replies and retries, and who then judges each task.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use agentcoord::approval::{ApprovalStatus, Ballot};
use agentcoord::core::record::TaskRecord;
use agentcoord::core::time::NEVER;
use agentcoord::task::{TaskInfo, TaskStatus};
use agentcoord::workflow::{SavedStep, StepKind};
use agentcoord::{CoordinationClient, Error, NewTask};

use super::journal::{Endings, Event, Journal};
use super::program::{self, Verdict};
use crate::support::find_task;

/// More than any handler has failures.
const MAX_RETRIES: usize = 50;
/// How far the backend's two clocks may be apart, in microseconds.
const CLOCK_MARGIN: u128 = 5_000;

pub(super) struct Operator {
    directory: PathBuf,
    agent: CoordinationClient,
    /// By the task's short ID.
    cases: HashMap<String, Case>,
    pub(super) retries: usize,
    pub(super) withdrawals: usize,
}

/// What the operator knows about a task.
#[derive(Default)]
struct Case {
    seed: u64,
    is_answered_late: bool,
    retries: usize,
    /// The names of the approvals that have been rejected.
    rejected: HashSet<String>,
    /// The IDs of the requests and the topics that have been dealt with.
    answered: HashSet<String>,
    /// The targets of each wait, since the last retry by hand.
    targets: HashMap<String, Vec<String>>,
    /// When the waits have ended, since then too.
    endings: Endings,
}

fn read_clock() -> u128 {
    UNIX_EPOCH.elapsed().unwrap().as_micros()
}

impl Operator {
    pub(super) fn new(directory: &Path, agent: CoordinationClient) -> Self {
        Self {
            directory: directory.to_owned(),
            agent,
            cases: HashMap::new(),
            retries: 0,
            withdrawals: 0,
        }
    }

    pub(super) async fn create_tasks(&mut self, seeds: &[u64]) -> BTreeMap<u64, String> {
        let describe = |seed: &u64| {
            let task = NewTask::titled(format!("seed {seed}")).payload(program::generate(*seed));
            task.unwrap().max_attempts(2).backoff(Duration::from_millis(1))
        };
        let created = self.agent.create_tasks(seeds.iter().map(describe).collect()).await;
        let ids = created.unwrap().into_iter().map(|task| task.key);
        let ids: BTreeMap<u64, String> = seeds.iter().copied().zip(ids).collect();

        for (&seed, id) in &ids {
            let case = self.cases.entry(id.clone()).or_default();
            (case.seed, case.is_answered_late) = (seed, program::generate(seed).is_answered_late);
        }
        ids
    }

    /// Leaves out the tasks that can't need anything now, since most are in the queue.
    pub(super) async fn list_due(&self, open: &BTreeMap<u64, String>) -> Vec<(u64, String)> {
        let ids = Vec::from_iter(open.values().cloned());
        let tasks = self.agent.store().await.unwrap().task_records(&ids).await.unwrap();
        let is_due = |task: &TaskRecord, id: &String| match task.status {
            TaskStatus::Pending => false,
            TaskStatus::Claimed | TaskStatus::InProgress => !self.cases[id].is_answered_late,
            _ => true,
        };

        let due = open.iter().zip(tasks.iter().flatten());
        let due = due.filter(|((_, id), task)| is_due(task, id));
        due.map(|((seed, id), _)| (*seed, id.clone())).collect()
    }

    /// Does whatever a task needs. Once it has ended, returns whether it went right.
    pub(super) async fn attend_to(&mut self, id: &str) -> Option<Result<(), String>> {
        let task = find_task(&self.agent, id).await;
        match task.status {
            TaskStatus::Completed => Some(self.judge(&task).await),
            TaskStatus::Failed | TaskStatus::Dead => self.retry(&task).await.err().map(Err),
            _ => self.answer(&task).await.err().map(Err),
        }
    }

    async fn read_steps(&self, task: &TaskInfo) -> Vec<SavedStep> {
        self.agent.store().await.unwrap().saved_steps(&task.id).await.unwrap()
    }

    async fn retry(&mut self, task: &TaskInfo) -> Result<(), String> {
        let (id, error) = (&task.key, task.error.clone().unwrap_or_default());
        let case = self.cases.get_mut(id).unwrap();
        let planned = ["planned", "timed out after", "lost 3 workers"];
        if !planned.iter().any(|word| error.contains(word)) || case.retries == MAX_RETRIES {
            return Err(error);
        }

        self.retries += 1;
        case.retries += 1;
        case.targets.clear();
        case.endings.clear();
        Journal::of(&self.directory, id).record(&Event::GaveUp);
        match self.agent.retry_task(id).await {
            // A step has reacted to the planned error, but none undoes anything.
            Err(error) if error.is_unsafe_retry() => self.agent.resume_task(id).await.unwrap(),
            retried => retried.unwrap(),
        };
        Ok(())
    }

    /// Answers all the open waits, in another order than they began in.
    async fn answer(&mut self, task: &TaskInfo) -> Result<(), String> {
        let mut waits = self.read_steps(task).await;
        waits.retain(|step| step.is_open() && step.retried_at.is_none());
        waits.sort_by_cached_key(|wait| {
            let mut hasher = DefaultHasher::new();
            wait.name.hash(&mut hasher);
            hasher.finish()
        });

        let case = self.cases.get_mut(&task.key).unwrap();
        for wait in waits {
            if !wait.targets.is_empty()
                && let Some(earlier) = case.targets.insert(wait.name.clone(), wait.targets.clone())
                && earlier != wait.targets
            {
                return Err(format!("`{}` began twice", wait.name));
            }

            let (label, began) = (wait.topic.as_ref().unwrap_or(&wait.name), read_clock());
            let (_, wall) = wait.deadline.rank(&agentcoord_core::time::LeaseClock::default());
            if wall != NEVER {
                let deadline = u128::from(wall) * 1_000;
                let ending = deadline - CLOCK_MARGIN..=deadline + CLOCK_MARGIN;
                case.endings.insert(label.clone(), ending);
            } else if case.answer(&self.agent, &task.key, &wait).await {
                case.endings.insert(label.clone(), began..=read_clock());
            }
        }
        Ok(())
    }

    pub(super) async fn print_evidence(&self, seed: u64, id: &str) {
        let (task, store) = (find_task(&self.agent, id).await, self.agent.store().await.unwrap());
        println!("seed {seed}: {:?}", program::generate(seed));
        for event in Journal::of(&self.directory, id).read() {
            println!("  {event:?}");
        }
        for step in self.read_steps(&task).await {
            println!("  {step:?}");
        }
        println!("  {:?}", store.call_log_with_entries(&task.id).await.unwrap());
    }

    async fn judge(&mut self, task: &TaskInfo) -> Result<(), String> {
        for step in self.read_steps(task).await {
            self.withdrawals += usize::from(step.withdrawn_after.is_some());
            if let Some(problem) = self.find_loose_end(&step).await {
                return Err(format!("`{}` {problem}", step.name));
            }
        }

        let log = self.agent.store().await.unwrap().call_log(&task.id).await.unwrap();
        let journal = Journal::of(&self.directory, &task.key);
        let violation = journal.find_violation();
        let overtaking = journal.find_overtaking(&self.cases[&task.key].endings);
        let warning = log.warnings.into_iter().next();
        violation.or(overtaking).or(warning).map_or(Ok(()), Err)
    }

    async fn find_loose_end(&self, step: &SavedStep) -> Option<&'static str> {
        if step.is_open() {
            return Some("is still open");
        }
        if step.withdrawn_after.is_some() && !step.name.starts_with("race") {
            return Some("was withdrawn without having lost a race");
        }

        let target = step.targets.first()?;
        let has_ended = if step.kind == StepKind::Approval {
            self.agent.approval(target).look().await.unwrap().status != ApprovalStatus::Pending
        } else {
            find_task(&self.agent, target).await.status.is_final()
        };
        (!has_ended).then_some("has left its approval or subtask behind")
    }
}

impl Case {
    /// Sends a wait's message, or votes on its request. Returns whether that should give the handler its outcome.
    async fn answer(&mut self, agent: &CoordinationClient, task: &str, wait: &SavedStep) -> bool {
        let subject = wait.topic.clone().unwrap_or(wait.targets.concat());
        if matches!(wait.kind, StepKind::Subtasks { .. }) || !self.answered.insert(subject.clone()) {
            return false;
        }
        if wait.topic.is_some() {
            return is_in_time(agent.send_to_task(task, &subject).topic(&subject).await);
        }

        let request = agent.approval(subject).look().await.unwrap();
        let verdict = serde_json::from_str(&request.description).unwrap();
        let is_repeated = request.question.iter().any(|question| question.problem.is_some());
        let ballot = match verdict {
            Verdict::Ignore => return false,
            Verdict::Reject => Ballot::reject("as planned"),
            Verdict::RejectOnce if self.rejected.insert(wait.name.clone()) => Ballot::reject("as planned"),
            Verdict::Approve | Verdict::RejectOnce => Ballot::approve(),
            Verdict::ReplyTwice if !is_repeated => Ballot::reply(self.seed).unwrap(),
            Verdict::Reply | Verdict::ReplyTwice => Ballot::reply(&request.key).unwrap(),
        };
        let gives_outcome = ballot.reply != Some(self.seed.to_string()) && verdict != Verdict::RejectOnce;
        is_in_time(agent.connection().vote("ada", &request, ballot).await) && gives_outcome
    }
}

/// Returns whether an answer has come before its wait was withdrawn, or its task had finished.
fn is_in_time<T>(answer: Result<T, Error>) -> bool {
    match answer {
        Ok(_) => true,
        Err(Error::WrongState { .. }) => false,
        Err(error) => panic!("{error:?}"),
    }
}
