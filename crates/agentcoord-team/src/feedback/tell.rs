//! Stores a person's message for a task or a run, and says what will come of it.

use agentcoord::core::board::PostMessage;
use agentcoord::core::redact;
use agentcoord::core::task::{RedriveTask, Task};
use agentcoord::monitoring::task_state::TaskState;
use agentcoord_caller::IfUnknown;
use agentcoord_land::LandContext;
use agentcoord_system::locks::try_lock_shared;
use serde::Serialize;

use super::subject::Subject;
use crate::agent::Product;
use crate::error::{Result, TeamError};
use crate::event::TaskName;
use crate::handover::lock_feedback;
use crate::marks::Mark;
use crate::record::threads::Threads;
use crate::record::{Message, Request};
use crate::state::standing::RunStanding;
use crate::tasks::is_waiting_for_others;

/// The whole record is written again with each change, and a message is in each of its task's prompts.
pub const MAX_MESSAGE_BYTES: usize = 16 << 10;

/// Who a message is for.
#[derive(Clone, Copy, Debug)]
pub enum Addressee<'a> {
    /// One of a run's tasks.
    Task(&'a Task),
    /// The run with this name.
    Run(&'a str),
}

/// A message that has been stored.
#[derive(Debug, Serialize)]
pub struct Told {
    /// The task that gets it, which may be a follow-up.
    pub task: TaskName,
    /// Its text, exactly as the agent gets it.
    pub message: String,
    /// How it gets there.
    pub effect: Effect,
    /// The run that the task belongs to.
    pub run: RunStanding,
}

/// How a message reaches an agent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Effect {
    /// It's in the prompt when an agent starts on the task, or continues.
    InPrompt,
    /// The same, but the task is waiting for others.
    AfterOthers,
    /// The agent's turn is stopped, and the next one has it.
    Interrupts,
    /// A plain command finishes its turn, and then gets another.
    NextTurn,
    /// It answers the agent's question.
    Answers,
    /// The task is tried again.
    Retries,
    /// The task is in the merge queue, so a follow-up gets it afterwards, unless the work comes back to be fixed.
    AfterLanding,
    /// It has become a task of its own.
    FollowUp,
}

/// Sends a message of at most [`MAX_MESSAGE_BYTES`]. Once this returns, it's in the run's record.
///
/// If that record is pushed, a message that seems to have a secret is refused, unless the person `allows_secrets`.
pub async fn tell(
    context: LandContext<'_>,
    addressee: Addressee<'_>,
    text: &str,
    allows_secrets: bool,
) -> Result<Told> {
    let mut subject = match addressee {
        Addressee::Run(name) => Subject::open(context, name).await?,
        Addressee::Task(task) => Subject::open_for(context, task).await?,
    };
    let _lock = lock_feedback(&subject.dir(), &subject.record.target, try_lock_shared)?;
    // The team may have a remote that this command's environment lacks.
    let is_pushed = subject.record.is_pushed || subject.refs.remote.is_some();
    if is_pushed && !allows_secrets && *redact::secrets(text) != *text {
        return Err(TeamError::SecretInMessage);
    }

    let message = Message::from_person(text);
    let (mark, effect) = match addressee {
        Addressee::Run(_) => {
            subject.tell_run(&message).await?;
            (message.to_mark(), Effect::FollowUp)
        }
        Addressee::Task(task) => {
            let entry = subject.record.find_current(&Mark::of_task(task));
            let entry = entry.ok_or_else(|| TeamError::NotInRun(task.into()))?;
            let recipient = subject.record.find_recipient(entry).mark.clone();
            subject.tell_task(recipient, &message).await?
        }
    };

    let run = subject.close().await?;
    let effect = match effect {
        // The claim of a runner that was killed lasts a little longer.
        Effect::Interrupts | Effect::NextTurn if !run.is_running => Effect::InPrompt,
        effect => effect,
    };
    let task = subject.find_entry(&mark)?.into();
    Ok(Told {
        task,
        message: message.text,
        effect,
        run,
    })
}

impl Subject<'_> {
    async fn tell_run(&mut self, message: &Message) -> Result<()> {
        self.ensure_open(None)?;
        self.update(|record| {
            let request = Request {
                about: None,
                text: message.text.clone(),
                is_revert: false,
            };
            record.add_follow_up(message.to_mark(), request);
            Ok(())
        })
        .await
    }

    /// Also returns the mark of the entry that has got the message.
    async fn tell_task(&mut self, mark: Mark, message: &Message) -> Result<(Mark, Effect)> {
        let entry = self.find_entry(&mark)?;
        if entry.is_done() {
            self.ensure_open(Some(entry))?;
        }
        self.update(|record| {
            record.find_entry(&mark).ok_or(TeamError::Overtaken)?;
            record.add_message(&mark, message.clone());
            Ok(())
        })
        .await?;

        // The task may have been finished in the meantime.
        if self.record.find_entry(&message.to_mark()).is_some() {
            return Ok((message.to_mark(), Effect::FollowUp));
        }
        let is_answer = self.answer_question(&mark, &message.text).await?;
        let Some(task) = self.tasks.get(&mark) else {
            return Ok((mark, Effect::InPrompt));
        };
        let effect = match TaskState::of(task) {
            TaskState::Failed | TaskState::Dead | TaskState::Cancelled => {
                self.retry(task.key.clone()).await?;
                Effect::Retries
            }
            _ if is_answer => Effect::Answers,
            TaskState::Landing | TaskState::Done => Effect::AfterLanding,
            TaskState::Active if has_coding_agent(task) => Effect::Interrupts,
            TaskState::Active => Effect::NextTurn,
            TaskState::Blocked => Effect::AfterOthers,
            TaskState::Scheduled if is_waiting_for_others(task, self.tasks.values()) => Effect::AfterOthers,
            TaskState::Ready | TaskState::Scheduled | TaskState::Waiting | TaskState::Paused => Effect::InPrompt,
        };
        Ok((mark, effect))
    }

    /// Replies to the task's open question, and returns whether it has one.
    async fn answer_question(&mut self, mark: &Mark, text: &str) -> Result<bool> {
        let threads = Threads::list(&self.store).await?;
        let questions = threads.read_questions(&self.store, mark).await?;
        let Some(question) = questions.into_iter().find(|question| question.answer.is_none()) else {
            return Ok(false);
        };

        let invocation = self.context.invocation;
        let actor = invocation.principal(IfUnknown::Register).await?.actor;
        let reply = PostMessage::new(question.thread, text).seal();
        invocation.connection().await?.run(&actor, reply).await?;
        // This copies the answer into the record.
        self.refresh().await?;
        Ok(true)
    }

    async fn retry(&mut self, key: String) -> Result<()> {
        let invocation = self.context.invocation;
        let actor = invocation.principal(IfUnknown::Register).await?.actor;
        match invocation.connection().await?.run(&actor, RedriveTask::new(key)).await {
            // Someone else may have just retried it.
            Ok(_) | Err(agentcoord::Error::WrongState { .. }) => self.refresh().await,
            Err(error) => Err(error.into()),
        }
    }
}

/// A seat is named after its agent, as in `codex-2`.
fn has_coding_agent(task: &Task) -> bool {
    let seat = task.name.as_deref().and_then(|name| name.rsplit_once('-'));
    seat.is_some_and(|(agent, _)| Product::find(agent).is_some())
}
