//! The simulation's worker process. Its handlers record what their steps do and return.

use std::fs;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use agentcoord::lock::Token;
use agentcoord::task::OutcomeKind;
use agentcoord::workflow::WorkflowError;
use agentcoord::{Failure, NewTask, Task};
use agentcoord_testkit::history::{self, Recorder};
use serde::{Deserialize, Serialize};

use crate::races::Worker;

/// How many tasks each worker runs at once.
pub(super) const SLOTS: usize = 2;
/// How many subtasks each report has.
pub(super) const TOPICS: usize = 2;
/// The reason that a report gives after a rejection, or when a subtask has been cancelled or has died.
pub(super) const GAVE_UP: &str = "the report can't be published";

const POLL_INTERVAL: Duration = Duration::from_millis(20);
const EMBARGO: Duration = Duration::from_millis(250);

/// A step's result, which is different every time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Answer {
    /// The token of the claim under which the step ran.
    pub(super) run: Token,
    pub(super) step: String,
    at: u64,
}

/// A line in a worker's history.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Action {
    /// A step's function was called.
    Computed(Answer),
    /// A step returned.
    Received { run: Token, step: String, answer: Answer },
    Published {
        task: String,
        approval: String,
        draft: Vec<Answer>,
    },
}

/// Returns a task with a single attempt, which a wait therefore mustn't use.
pub(super) fn new_task(title: &str) -> NewTask {
    NewTask::titled(title).max_attempts(1)
}

/// Returns the path of the file that makes the next step hang. That step renames it to its [`trapped_file`].
pub(super) fn trap_file(worker: &Worker) -> PathBuf {
    worker.dir.join("trap")
}

pub(super) fn trapped_file(worker: &Worker) -> PathBuf {
    worker.dir.join(format!("trapped-{}", worker.process))
}

/// Returns the path of the file that names a step, which then doesn't finish until the file is removed.
pub(super) fn hold_file(worker: &Worker) -> PathBuf {
    worker.dir.join("hold")
}

pub(super) async fn work(worker: Worker) {
    let session = worker.session().await;
    let handlers = Arc::new(Handlers {
        recorder: Mutex::new(worker.recorder()),
        worker: worker.clone(),
    });
    let stop = async move {
        while !worker.is_over() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };

    let slots = session.worker([]).concurrency(SLOTS).until(stop);
    slots.run(move |task| Arc::clone(&handlers).handle(task)).await.unwrap();
    session.close().await.unwrap();
}

struct Handlers {
    worker: Worker,
    recorder: Mutex<Recorder>,
}

impl Handlers {
    async fn handle(self: Arc<Self>, task: Arc<Task>) -> Result<Answer, Failure> {
        match task.title() {
            "report" => self.write_report(&task).await,
            _ => Ok(self.ask_model(&task, "research").await?),
        }
    }

    async fn write_report(&self, task: &Task) -> Result<Answer, Failure> {
        // The draft isn't a step itself, so it's only the same on every run if all of its parts are.
        let mut draft = vec![self.ask_model(task, "plan").await?];
        for outcome in task.subtasks("topics", ["topic"; TOPICS].map(new_task)).await? {
            if matches!(outcome.kind, OutcomeKind::Failed { .. } | OutcomeKind::Cancelled { .. }) {
                return Err(Failure::fatal(GAVE_UP));
            }
            draft.push(outcome.result()?);
        }
        let (body, summary) = tokio::join!(self.ask_model(task, "body"), self.ask_model(task, "summary"));
        draft.extend([body?, summary?]);

        let approval = match task.approval("publish", "Publish the report").payload(&draft).await {
            Err(WorkflowError::Denied { outcome, .. }) if outcome.deciding_vote().is_some() => {
                return Err(Failure::fatal(GAVE_UP));
            }
            outcome => outcome?.id,
        };
        task.sleep("embargo", EMBARGO).await?;

        self.record(&Action::Published {
            task: task.id().to_owned(),
            approval,
            draft,
        });
        Ok(self.ask_model(task, "announce").await?)
    }

    async fn ask_model(&self, task: &Task, step: &str) -> Result<Answer, WorkflowError> {
        let run = task.token();
        let answer = task.step(step, || self.compute(run, step)).await?;

        self.record(&Action::Received {
            run,
            step: step.to_owned(),
            answer: answer.clone(),
        });
        Ok(answer)
    }

    async fn compute(&self, run: Token, step: &str) -> Result<Answer, Failure> {
        let at = history::now();
        let answer = Answer {
            run,
            step: step.to_owned(),
            at,
        };
        self.record(&Action::Computed(answer.clone()));

        if fs::rename(trap_file(&self.worker), trapped_file(&self.worker)).is_ok() {
            std::future::pending::<()>().await;
        }
        while fs::read_to_string(hold_file(&self.worker)).is_ok_and(|held| held == step) {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        tokio::time::sleep(Duration::from_millis(at % 23)).await;
        Ok(answer)
    }

    fn record(&self, action: &Action) {
        self.recorder.lock().unwrap().invoke(action);
    }
}
