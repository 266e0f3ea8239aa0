//! Runs a generated handler.

mod waits;

use std::hash::{DefaultHasher, Hash, Hasher};
use std::panic::{AssertUnwindSafe, resume_unwind};
use std::sync::Arc;
use std::time::Duration;

use agentcoord::workflow::WorkflowError;
use agentcoord::{Failure, Task};
use futures_util::future::{BoxFuture, join_all};
use futures_util::stream::{self, BoxStream};
use futures_util::{FutureExt, StreamExt};
use rustix::process::{Signal, getpid, kill_process};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::{interval, sleep, timeout};

pub(super) use self::waits::handle_subtask;
use super::journal::{Event, Journal};
use super::program::{Call, Combinator, Fault, Program, Statement};

const MOMENT: Duration = Duration::from_millis(20);
/// Longer than it takes a replay to stall.
const BLOCKED_TIME: Duration = Duration::from_millis(1200);

/// What the handler learns from a call, unless that ends it.
type Outcome = Result<String, Failure>;

pub(super) async fn handle(task: Arc<Task>, journal: Journal) -> Result<u64, Failure> {
    let program: Program = task.payload()?;
    journal.record(&Event::Began);
    let lane = Lane {
        task,
        journal: journal.clone(),
        kills: program.kills,
        blocks: program.blocks,
        rivals: Vec::new(),
        seen: 0,
    };

    let returned = AssertUnwindSafe(lane.run(&program.body)).catch_unwind().await;
    if !matches!(returned, Ok(Ok(_))) {
        journal.record(&Event::GaveUp);
    }
    returned.unwrap_or_else(|panic| resume_unwind(panic))
}

/// A part of the handler that does one thing after another.
#[derive(Clone)]
struct Lane {
    task: Arc<Task>,
    journal: Journal,
    kills: Vec<usize>,
    blocks: Vec<usize>,
    /// The labels of the waits that may be open beside its own.
    rivals: Vec<String>,
    /// A digest of every outcome that it has seen, in order.
    seen: u64,
}

impl Lane {
    fn run(mut self, statements: &[Statement]) -> BoxFuture<'_, Result<u64, Failure>> {
        Box::pin(async move {
            for statement in statements {
                self.run_statement(statement).await?;
            }
            Ok(self.seen)
        })
    }

    fn note(&mut self, outcome: impl Hash) {
        let mut hasher = DefaultHasher::new();
        (self.seen, outcome).hash(&mut hasher);
        self.seen = hasher.finish();
    }

    async fn run_statement(&mut self, statement: &Statement) -> Result<(), Failure> {
        let task = Arc::clone(&self.task);
        match statement {
            Statement::Step(call) => self.note(self.call(call).await?),
            Statement::Retry(call) => while !self.call(call).await?.contains("worked") {},
            Statement::Progress(call) => self.note(self.call_with_progress(call).await?),
            Statement::Timeout(name) => {
                let hanging = task.step(name, std::future::pending::<Result<(), Failure>>);
                timeout(MOMENT, hanging).await.unwrap_or(Ok(()))?;
            }
            Statement::Select(left, right) => self.note(tokio::select! {
                outcome = self.call(left) => outcome?,
                outcome = self.call(right) => outcome?,
            }),
            Statement::Join(left, right) => {
                let (left, right) = tokio::join!(self.clone().run(left), self.clone().run(right));
                self.note((left?, right?));
            }
            Statement::FanOut { how, calls, body } => {
                let mut outcomes = self.fan_out(*how, calls).await.enumerate();
                while let Some((number, outcome)) = outcomes.next().await {
                    self.note(outcome?);
                    if let Some(body) = body {
                        self.call(&Call::working(format!("{body}-{number}"))).await?;
                    }
                }
            }
            Statement::Batch {
                how,
                branches,
                has_semaphore,
            } => {
                for outcome in self.run_batch(*how, branches, *has_semaphore).await {
                    self.note(outcome?);
                }
            }
            Statement::Nested(name, body) => {
                let call = Call::working(name.clone());
                self.note(self.step(&call, || self.clone().run(body)).await?);
            }
            Statement::Section(name, body) => self.note(task.section(name, || self.clone().run(body)).await?),
            Statement::Wait(wait) => {
                let outcome = self.wait(wait).await?;
                self.note_ending(wait, outcome)?;
            }
            Statement::Together(how, branches) => self.run_together(*how, branches).await?,
            Statement::Race { how, waits, winners } => self.race(*how, waits, *winners).await?,
        }
        Ok(())
    }

    async fn fan_out(&self, how: Combinator, calls: &[Call]) -> BoxStream<'static, Outcome> {
        let start = |call: &Call| {
            let (lane, call) = (self.clone(), call.clone());
            async move {
                match how {
                    Combinator::JoinSet => lane.call_unguarded(&call).await,
                    _ => lane.call(&call).await,
                }
            }
            .boxed()
        };
        let calls: Vec<_> = calls.iter().map(start).collect();

        match how {
            Combinator::JoinAll => stream::iter(join_all(calls).await).boxed(),
            Combinator::Buffered => stream::iter(calls).buffered(3).boxed(),
            Combinator::BufferUnordered => stream::iter(calls).buffer_unordered(3).boxed(),
            Combinator::JoinSet => {
                let mut set: JoinSet<_> = calls.into_iter().collect();
                let joined = stream::poll_fn(move |context| set.poll_join_next(context));
                let outcomes = joined.map(|joined| match joined {
                    Err(error) if error.to_string().contains("caught") => Ok(panic_text(&*error.into_panic())),
                    joined => joined?,
                });
                outcomes.boxed()
            }
        }
    }

    /// Returns the outcomes in the order of their branches.
    async fn run_batch(
        &self,
        how: Combinator,
        branches: &[Vec<Statement>],
        has_semaphore: bool,
    ) -> Vec<Result<u64, Failure>> {
        let permits = Arc::new(Semaphore::new(if has_semaphore { 2 } else { branches.len() }));
        let start = |(number, branch): (usize, &Vec<Statement>)| {
            let (lane, branch, permits) = (self.clone(), branch.clone(), Arc::clone(&permits));
            async move {
                let _permit = permits.acquire().await.unwrap();
                (number, lane.run(&branch).await)
            }
            .boxed()
        };
        let branches: Vec<_> = branches.iter().enumerate().map(start).collect();

        let mut outcomes = match how {
            Combinator::JoinAll => join_all(branches).await,
            Combinator::Buffered => stream::iter(branches).buffered(3).collect().await,
            Combinator::BufferUnordered => stream::iter(branches).buffer_unordered(3).collect().await,
            Combinator::JoinSet => JoinSet::from_iter(branches).join_all().await,
        };
        outcomes.sort_by_key(|(number, _)| *number);
        outcomes.into_iter().map(|(_, outcome)| outcome).collect()
    }

    async fn call_with_progress(&self, call: &Call) -> Outcome {
        let mut running = std::pin::pin!(self.call(call));
        let mut ticks = interval(5 * MOMENT);
        loop {
            tokio::select! {
                outcome = &mut running => return outcome,
                _ = ticks.tick() => self.task.progress("still going", None).await?,
            }
        }
    }

    async fn call(&self, call: &Call) -> Outcome {
        match AssertUnwindSafe(self.call_unguarded(call)).catch_unwind().await {
            Ok(outcome) => outcome,
            Err(panic) if call.is_caught => Ok(panic_text(&*panic)),
            Err(panic) => resume_unwind(panic),
        }
    }

    /// Like [`Lane::call`], but never catches a panic.
    async fn call_unguarded(&self, call: &Call) -> Outcome {
        let outcome = self.step(call, || self.act(call)).await;
        if call.reports && outcome.is_ok() {
            self.task.progress(&call.name, None).await?;
        }
        match outcome {
            Err(WorkflowError::Failed { source, .. }) if call.is_caught => Ok(source.to_string()),
            outcome => Ok(outcome.map(|number| format!("{} worked on call {number}", call.name))?),
        }
    }

    /// Runs a step, and records what goes in and what comes out.
    async fn step<F>(&self, call: &Call, function: impl FnOnce() -> F + Clone) -> Result<u64, WorkflowError>
    where
        F: Future<Output = Result<u64, Failure>>,
    {
        let (name, input) = (call.name.as_str(), self.seen);
        let record_and_run = || {
            let step = name.to_owned();
            self.journal.record(&Event::Called { step, input });
            function().map(move |result| result.map(|value| (input, value)))
        };
        let mut step = self
            .task
            .step(if call.has_key { "shared" } else { name }, record_and_run);
        if call.has_key {
            step = step.key(name);
        }
        if matches!(call.fault, Fault::Hang) {
            step = step.timeout(MOMENT);
        }
        let (echo, value) = step.retries(call.retries).await?;

        if !self.blocks.is_empty()
            && self
                .journal
                .count_replays(name)
                .is_some_and(|n| self.blocks.contains(&n))
        {
            // Tokio runs a new task next, on the same thread.
            tokio::spawn(async { std::thread::sleep(BLOCKED_TIME) });
        }
        let step = name.to_owned();
        self.journal.record(&Event::Got { step, input, echo });
        Ok(value)
    }

    /// Kills the worker, if this is one of the opportunities that are planned for that.
    fn risk_kill(&self, events: &[Event]) -> Result<(), Failure> {
        let opportunity = events.iter().filter(|event| **event == Event::Opportunity).count();
        self.journal.record(&Event::Opportunity);
        if self.kills.contains(&opportunity) {
            kill_process(getpid(), Signal::KILL)?;
        }
        Ok(())
    }

    /// Fails or works, depending on how often it has been called. Returns that number.
    async fn act(&self, call: &Call) -> Result<u64, Failure> {
        let events = self.journal.read();
        let is_own = |event: &&Event| matches!(event, Event::Called { step, .. } if *step == call.name);
        let number = events.iter().filter(is_own).count();

        self.risk_kill(&events)?;
        if call.millis > 0 {
            sleep(Duration::from_millis(call.millis)).await;
        }

        let fate = if call.is_caught { "caught" } else { "escaping" };
        let reason = format!("a planned, {fate} failure of \"{}\" on call {number}", call.name);
        match call.fault {
            _ if number > call.fails => Ok(number as u64),
            Fault::Error => Err(Failure::retry(reason)),
            Fault::Fatal => Err(Failure::fatal(reason)),
            Fault::Snooze => Err(Failure::snooze(Duration::from_millis(1), reason)),
            Fault::Panic => panic!("{reason}"),
            Fault::Hang => std::future::pending().await,
        }
    }
}

fn panic_text(panic: &(dyn std::any::Any + Send)) -> String {
    panic.downcast_ref::<String>().unwrap().clone()
}
