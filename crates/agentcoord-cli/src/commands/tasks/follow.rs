//! `tasks show --follow`: prints a task's actions and its stream as they happen, until it ends.

use std::time::Duration;

use agentcoord::core::task::TaskDetail;
use agentcoord::monitoring::task_state::TaskState;
use agentcoord::task::{Chunk, StreamReader};
use agentcoord_team::{Action, ActionReader};
use agentcoord_util::text::shorten_title;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use agentcoord_views::operations::tasks::lookup::find_task;
use agentcoord_views::output::{Format, Tone, json};
use agentcoord_views::story::{LogFile, Placement, StreamPrinter, catch_up, print_action, print_session_command};
use serde_json::Value;

use crate::events::retry_while_unavailable;
use crate::process::StopConditions;
use crate::terminal;
use crate::terminal::create_page;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// A log has at most this many actions, unless a plain command prints nothing but very short lines.
const MAX_ACTIONS: usize = 1_000_000;

pub(super) async fn follow(context: &Context, key: &str) -> Result<Exit, CliError> {
    let mut stop = StopConditions::for_output()?;
    let follower = Follower {
        context,
        reader: None,
        last_number: 0,
        has_heading: false,
        last_state: None,
        stream: None,
        printer: StreamPrinter::default(),
    };

    tokio::select! {
        exit = follower.run(key) => exit,
        exit = stop.next() => Ok(exit),
    }
}

struct Follower<'a> {
    context: &'a Context,
    /// There's no log until an agent starts.
    reader: Option<ActionReader>,
    /// The number of the last action that was printed.
    last_number: u64,
    has_heading: bool,
    /// The task's state when it was last described.
    last_state: Option<TaskState>,
    /// `None` until the task has been read.
    stream: Option<StreamReader>,
    printer: StreamPrinter,
}

impl Follower<'_> {
    async fn run(mut self, key: &str) -> Result<Exit, CliError> {
        let context = self.context;
        loop {
            // The log is read second, so that it's complete if the task has ended.
            let detail = retry_while_unavailable(context, async || find_task(context, key).await).await?;
            let actions = self.read_new_actions(key)?;
            let chunks = retry_while_unavailable(context, async || self.read_new_chunks(&detail).await).await?;

            let text = match context.options().format {
                Format::Table => {
                    let placement = Placement::read(context, &detail.task).await.sentence;
                    self.describe(&detail, &actions, &chunks, placement)
                }
                Format::Id => actions.iter().map(|action| format!("{}\n", action.number)).collect(),
                Format::Json | Format::Jsonl => {
                    let actions = actions.iter().map(|action| serde_json::json!(action));
                    actions
                        .chain(chunks.iter().map(chunk_to_json))
                        .map(|item| to_json_line(&item))
                        .collect()
                }
            };
            if let Some(exit) = terminal::write(&text).break_value() {
                return Ok(exit);
            }
            // A finished task's stream is read until it's empty, since only that shows whether its end is missing.
            if is_over(&detail) && chunks.is_empty() {
                return Ok(Exit::Done);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    async fn read_new_chunks(&mut self, detail: &TaskDetail) -> Result<Vec<Chunk>, CliError> {
        let connection = self.context.connection().await?;
        let stream = self
            .stream
            .get_or_insert_with(|| StreamReader::new(connection.clone(), &detail.task));
        Ok(stream.read_new_chunks().await?)
    }

    fn read_new_actions(&mut self, key: &str) -> Result<Vec<Action>, CliError> {
        if self.reader.is_none() {
            let log = LogFile::find_agent_log(self.context, key);
            self.reader = log.map(|log| ActionReader::new(log.path().to_owned(), MAX_ACTIONS));
        }
        let Some(reader) = &mut self.reader else {
            return Ok(Vec::new());
        };
        catch_up(reader)?;

        let start = reader
            .actions()
            .partition_point(|action| action.number <= self.last_number);
        let actions: Vec<Action> = reader.actions().range(start..).cloned().collect();
        self.last_number = actions.last().map_or(self.last_number, |action| action.number);
        Ok(actions)
    }

    fn describe(
        &mut self,
        detail: &TaskDetail,
        actions: &[Action],
        chunks: &[Chunk],
        placement: Option<String>,
    ) -> String {
        let task = &detail.task;
        let mut page = create_page(self.context.options().colour);
        if !self.has_heading {
            page.wrapped(
                Tone::Strong,
                "",
                &format!("{} {}", task.key, shorten_title(&task.title)),
            );
        }
        for action in actions {
            print_action(action, usize::MAX, &mut page);
        }

        let mut text = page.finish();
        text.extend(chunks.iter().map(|chunk| self.printer.print(chunk)));

        // The state comes once the stream has paused, so that it doesn't split a sentence.
        if chunks.is_empty() {
            let outcome = self.describe_progress(detail, placement);
            if !outcome.is_empty() {
                text += self.printer.interrupt();
            }
            text += &outcome;
        }
        self.has_heading = true;
        text
    }

    fn describe_progress(&mut self, detail: &TaskDetail, placement: Option<String>) -> String {
        let task = &detail.task;
        let mut page = create_page(self.context.options().colour);
        let state = TaskState::of(task);
        let is_news = self.last_state != Some(state) || is_over(detail);
        self.last_state = Some(state);
        if is_news && let Some(sentence) = self.describe_state(detail) {
            page.wrapped(Tone::Plain, "", &sentence);
        }
        if let Some(placement) = placement {
            page.wrapped(Tone::Plain, "", &placement);
        }
        let session = self
            .reader
            .as_ref()
            .and_then(|reader| reader.write_session_command(task));
        if is_over(detail)
            && let Some(command) = session
        {
            print_session_command(&command, &mut page);
        }
        page.finish()
    }

    fn describe_state(&self, detail: &TaskDetail) -> Option<String> {
        let task = &detail.task;
        Some(match TaskState::of(task) {
            // The agent's actions already show that the task is active.
            TaskState::Active if self.reader.is_some() || task.facts().is_part_of_run() => return None,
            TaskState::Active if self.printer.has_printed() => return None,
            TaskState::Active => {
                "It's claimed. You'll only see output if a team's agent is working on it, or its steps call `emit`."
                    .to_owned()
            }
            TaskState::Landing => "Its work is being checked.".to_owned(),
            TaskState::Waiting => match task.facts().wait() {
                Some(wait) => format!("It's {wait}."),
                None => format!("It's waiting for an answer: agentcoord tell {} ANSWER", task.key),
            },
            TaskState::Ready | TaskState::Scheduled => "It's waiting for an agent.".to_owned(),
            TaskState::Paused => "It's paused.".to_owned(),
            TaskState::Blocked if task.facts().is_parked() => {
                format!("It's parked: {}", task.error.as_deref().unwrap_or_default())
            }
            TaskState::Blocked if is_over(detail) => {
                "It can't start, because a task that it needs didn't finish.".into()
            }
            TaskState::Blocked => "It's waiting for other tasks.".to_owned(),
            TaskState::Failed | TaskState::Dead => {
                format!("It failed: {}", task.error.as_deref().unwrap_or("no reason"))
            }
            TaskState::Cancelled => "It was cancelled.".to_owned(),
            TaskState::Done => "It's done.".to_owned(),
        })
    }
}

/// Returns whether the task has ended, or will never start on its own because a dependency didn't complete.
fn is_over(detail: &TaskDetail) -> bool {
    detail.task.status.is_final() || detail.task.lost.is_some_and(|lost| lost > 0)
}

fn chunk_to_json(chunk: &Chunk) -> Value {
    // The library has stored valid JSON.
    let value: Value = chunk.value().unwrap_or_default();
    serde_json::json!({"cursor": chunk.cursor, "kind": chunk.kind.word(), "step": chunk.step, "value": value})
}

fn to_json_line(item: &Value) -> String {
    json::escape_invisible(&item.to_string()) + "\n"
}
