//! Runs a generated handler's waits.

use std::time::Duration;

use agentcoord::workflow::WorkflowError;
use agentcoord::{Failure, NewTask, Task};
use futures_util::future::{BoxFuture, select_all};
use futures_util::stream::{self, BoxStream, FuturesUnordered};
use futures_util::{FutureExt, StreamExt};
use tokio::task::JoinSet;

use super::{Lane, Outcome};
use crate::workflow_oracle::journal::Event;
use crate::workflow_oracle::program::{ENDLESS_MILLIS, Gathering, Statement, Verdict, Wait, WaitKind};

pub(in crate::workflow_oracle) async fn handle_subtask(task: &Task) -> Result<u64, Failure> {
    if task.title() == "endless" {
        task.sleep("endless", Duration::from_millis(ENDLESS_MILLIS)).await?;
    }
    Ok(task.payload()?)
}

impl Lane {
    pub(super) async fn wait(&self, wait: &Wait) -> Outcome {
        let (task, name) = (&self.task, &wait.name);
        let receive = task.receive::<String>(name).topic(&wait.label);

        let outcome = match wait.kind {
            WaitKind::Sleep { millis } => task.sleep(name, Duration::from_millis(millis)).await.map(|()| None),
            WaitKind::Message => receive.await.map(Some),
            WaitKind::Silence { millis } => match receive.timeout(Duration::from_millis(millis)).await {
                Err(WorkflowError::NoMessage { .. }) => Ok(None),
                received => received.map(Some),
            },
            WaitKind::Approval(verdict) => self.ask(name, verdict).await,
            WaitKind::Subtask { completes } => {
                let part = NewTask::titled(if completes { "part" } else { "endless" });
                let outcomes = task.subtasks(name, [part.payload(self.seen)?]).await?;
                Ok(Some(outcomes[0].result::<u64>()?.to_string()))
            }
        };
        Ok(format!("{} gave {:?}", wait.label, outcome?))
    }

    async fn ask(&self, name: &str, verdict: Verdict) -> Result<Option<String>, WorkflowError> {
        let description = serde_json::to_string(&verdict).unwrap();
        if matches!(verdict, Verdict::Reply | Verdict::ReplyTwice) {
            return self.task.ask(name, description).payload(self.seen).await.map(Some);
        }
        match self.task.approval(name, description).payload(self.seen).await {
            Err(WorkflowError::Denied { outcome, .. }) if verdict == Verdict::Reject && outcome.note().is_some() => {
                Ok(outcome.note().map(str::to_owned))
            }
            outcome => outcome.map(|_| None),
        }
    }

    pub(super) fn note_ending(&mut self, wait: &Wait, outcome: String) -> Result<(), Failure> {
        let (wait, rivals) = (wait.label.clone(), self.rivals.clone());
        let events = self.journal.read();
        let ending = Event::Ended { wait, rivals };
        // Otherwise, the replays would use up the opportunities.
        if !events.contains(&ending) {
            self.journal.record(&ending);
            self.risk_kill(&events)?;
        }
        self.note(outcome);
        Ok(())
    }

    pub(super) async fn run_together(&mut self, how: Gathering, branches: &[Vec<Statement>]) -> Result<(), Failure> {
        let labels = branches.iter().flatten().filter_map(|statement| match statement {
            Statement::Wait(wait) => Some(wait.label.clone()),
            _ => None,
        });
        let lane = Self {
            rivals: labels.collect(),
            ..self.clone()
        };
        let start = |branch: &Vec<Statement>| {
            let (lane, branch) = (lane.clone(), branch.clone());
            async move { lane.run(&branch).await }.boxed()
        };

        let mut outcomes = gather(how, branches.iter().map(start).collect());
        while let Some(outcome) = outcomes.next().await {
            self.note(outcome?);
        }
        Ok(())
    }

    pub(super) async fn race(&mut self, how: Gathering, waits: &[Wait], winners: usize) -> Result<(), Failure> {
        let start = |wait: &Wait| {
            let (lane, wait) = (self.clone(), wait.clone());
            async move { (lane.wait(&wait).await, wait) }.boxed()
        };
        let mut outcomes = gather(how, waits.iter().map(start).collect()).take(winners);

        self.rivals = waits.iter().map(|wait| wait.label.clone()).collect();
        let mut losers = waits.to_vec();
        while let Some((outcome, winner)) = outcomes.next().await {
            self.note_ending(&winner, outcome?)?;
            losers.retain(|wait| wait.label != winner.label);
        }
        drop(outcomes);
        self.rivals.clear();

        // Each message is only sent once, so this hangs if a loser has taken its own. A spawned one may have returned it.
        losers.retain(|wait| wait.kind == WaitKind::Message && how != Gathering::JoinSet);
        for loser in losers {
            self.note(self.wait(&loser).await?);
        }
        Ok(())
    }
}

/// Returns the outputs in the order in which the branches finish.
fn gather<T: Send + 'static>(how: Gathering, branches: Vec<BoxFuture<'static, T>>) -> BoxStream<'static, T> {
    match how {
        Gathering::SelectAll => stream::unfold(branches, |branches| async {
            if branches.is_empty() {
                return None;
            }
            let (output, _, rest) = select_all(branches).await;
            Some((output, rest))
        })
        .boxed(),
        Gathering::FuturesUnordered => FuturesUnordered::from_iter(branches).boxed(),
        Gathering::JoinSet => {
            let mut set = JoinSet::from_iter(branches);
            let joined = stream::poll_fn(move |context| set.poll_join_next(context));
            joined.map(Result::unwrap).boxed()
        }
    }
}
