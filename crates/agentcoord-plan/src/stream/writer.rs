//! Tasks as JSON, one object a line.
//!
//! The whole file is checked before anything is written. It is then read again in chunks, so its size does not matter.
//! Each line has an idempotency key, its own or one generated from its text and number. After an interruption, the same
//! command therefore continues where it stopped.

use std::collections::VecDeque;

use agentcoord::core::limits;
use agentcoord::core::op::Actor;
use agentcoord::core::task::{CreateTasks, Created, NewTask};
use agentcoord::{Connection, Error};
use agentcoord_caller::IfUnknown;
use agentcoord_system::quote::shell_quote;
use serde_json::json;
use tokio::task::JoinHandle;

use super::bad::Bad;
use super::dependencies::{Dependencies, Named};
use super::line::{self, Keys, Parsed};
use super::source::{LINE_BYTES, Source};
use super::view::{Shown, View};
use crate::context::Context;
use crate::context::progress::Progress;
use crate::error::CliError;
use crate::exit::Exit;
use crate::output::Format;

/// Chunks that are sent at the same time: the next ones are read and checked while the engine writes.
const WINDOW: usize = 4;
/// Lines that a dry run looks up together.
const LOOK: usize = 1_000;
/// Bytes of text in one chunk, unless a single task has more.
const CHUNK_BYTES: usize = 4 * limits::BLOB_BYTES;

/// Creates the tasks, or only shows them.
///
/// # Errors
/// `INVALID` with the wrong lines; nothing was written then.
pub(super) async fn run(context: &Context, source: &mut Source, dry_run: bool) -> Result<View, CliError> {
    let name = source.name().to_owned();
    // Before anything else: a wrong file must neither register an agent nor leave half of its tasks.
    let (total, mut named) = check(context, source).await?;
    if dry_run {
        return preview(context, source).await;
    }
    let actor = context.invocation().principal(IfUnknown::Register).await?.actor;
    let connection = context.connection().await?;
    let progress = Progress::new(context, "import", total);
    // A table shows only numbers. Other formats need the ids, of which there may be a million.
    let keeps_ids = context.options().format != Format::Table;
    let mut writing = Writing {
        connection,
        actor,
        progress,
        keeps_ids,
        under_way: VecDeque::new(),
        view: View::default(),
    };
    let root = &context.settings().root;
    let mut chunk = Chunk::default();
    let mut lines = source.lines()?;
    while let Some((number, bytes)) = lines.next()? {
        let changed = |why: String| changed(&name, number, &why);
        let Some(Parsed { mut task, depends_on }) = line::parse(root, number, bytes).map_err(changed)? else {
            continue;
        };
        let (ids, follows) = named.ids(depends_on).map_err(changed)?;
        task.depends_on = ids;
        named.note(&task);
        chunk.add(number, task, bytes.len(), follows);
        if chunk.is_full() {
            writing.write(std::mem::take(&mut chunk)).await?;
        }
    }
    writing.write(chunk).await?;
    writing.hear(0).await?;
    Ok(writing.view)
}

async fn preview(context: &Context, source: &mut Source) -> Result<View, CliError> {
    let mut view = View::dry();
    let (mut read, mut lines) = (Vec::new(), source.lines()?);
    loop {
        let next = lines.next()?;
        let is_end = next.is_none();
        if let Some((number, bytes)) = next {
            let parsed = line::parse(&context.settings().root, number, bytes);
            read.extend(parsed.map_err(CliError::invalid)?);
        }
        if read.len() == LOOK || is_end {
            let keys: Vec<&str> = read
                .iter()
                .filter_map(|parsed: &Parsed| parsed.task.key.as_deref())
                .collect();
            let known = context.store().await?.task_keys(&keys).await?;
            for (Parsed { task, depends_on }, known) in read.drain(..).zip(known) {
                if known.is_some() {
                    view.duplicates += 1;
                    continue;
                }
                view.created += 1;
                view.show(Shown {
                    change: "create",
                    id: None,
                    title: task.title,
                    was: None,
                    after: depends_on,
                });
            }
        }
        if is_end {
            return Ok(view);
        }
    }
}

/// Reads and checks every line. Returns the number of tasks, and the lines that others depend on.
async fn check(context: &Context, source: &mut Source) -> Result<(u64, Named), CliError> {
    let progress = Progress::new(context, "check", source.size());
    let mut bad = Bad::of("line");
    let mut keys = Keys::default();
    let mut dependencies = Dependencies::default();
    let (mut tasks, mut read) = (0, 0);
    let name = source.name().to_owned();
    let mut lines = source.lines()?;
    while let Some((number, bytes)) = lines.next()? {
        read += bytes.len() as u64;
        // The rest of such a line would follow as wrong lines of its own.
        if bytes.len() > LINE_BYTES {
            bad.note(number, format!("longer than {LINE_BYTES} bytes"));
            break;
        }
        match line::parse(&context.settings().root, number, bytes) {
            Ok(None) => {}
            Ok(Some(Parsed { task, depends_on })) => {
                tasks += 1;
                keys.note(number, &task);
                dependencies.note(number, depends_on);
                if keys.are_many() {
                    keys.look_up(context, &mut bad).await?;
                }
            }
            Err(why) => bad.note(number, why),
        }
        if number % 1_000 == 0 {
            progress.at(read);
        }
    }
    keys.look_up(context, &mut bad).await?;
    keys.sort();
    for (number, first) in keys.repeated() {
        bad.note(number, format!("key: line {first} has the same key"));
    }
    // After a wrong line, the lines that depend on it would be reported as well.
    if bad.count == 0 {
        let named = dependencies.look_up(&keys, &context.store().await?, &mut bad).await?;
        if bad.count == 0 {
            return Ok((tasks, named));
        }
    }
    Err(bad.refusal(&name))
}

/// Returns the error for a line that was valid in the first check and has changed since.
fn changed(name: &str, line: usize, why: &str) -> CliError {
    CliError::invalid(format!("{name} was changed during the import: line {line}: {why}"))
        .next("to continue", format!("agentcoord tasks import {}", shell_quote(name)))
}

#[derive(Debug, Default)]
struct Chunk {
    tasks: Vec<NewTask>,
    first: usize,
    last: usize,
    bytes: usize,
    /// Whether a task depends on that of an earlier line.
    follows: bool,
}

impl Chunk {
    fn add(&mut self, line: usize, task: NewTask, bytes: usize, follows: bool) {
        if self.tasks.is_empty() {
            self.first = line;
        }
        self.last = line;
        self.bytes += bytes;
        self.follows |= follows;
        self.tasks.push(task);
    }

    fn is_full(&self) -> bool {
        self.tasks.len() == limits::CREATE_CHUNK || self.bytes >= CHUNK_BYTES
    }
}

struct UnderWay {
    first: usize,
    last: usize,
    answer: JoinHandle<Result<Created, Error>>,
}

/// The chunks that were sent, in order, and the result of those before.
struct Writing<'a> {
    connection: &'a Connection,
    actor: Actor,
    progress: Progress,
    keeps_ids: bool,
    under_way: VecDeque<UnderWay>,
    view: View,
}

impl Writing<'_> {
    /// Sends a chunk. Tasks with many dependencies are split into several requests.
    async fn write(&mut self, chunk: Chunk) -> Result<(), CliError> {
        let Chunk {
            mut tasks,
            first,
            last,
            follows,
            ..
        } = chunk;
        while !tasks.is_empty() {
            // The tasks that this chunk depends on must be written before it.
            self.hear(if follows { 0 } else { WINDOW - 1 }).await?;
            let later = tasks.split_off(CreateTasks::chunk(tasks.iter()));
            // The tasks are sealed already, with their dependencies as words.
            let body = CreateTasks {
                tasks: std::mem::replace(&mut tasks, later),
            };
            // A task of its own, so that the next chunk is read while this one is under way.
            let (connection, actor) = (self.connection.clone(), self.actor.clone());
            let answer = tokio::spawn(async move { connection.run(&actor, body).await });
            self.under_way.push_back(UnderWay { first, last, answer });
        }
        Ok(())
    }

    /// Waits for the oldest chunks, until at most so many are under way.
    async fn hear(&mut self, most: usize) -> Result<(), CliError> {
        let surplus = self.under_way.len().saturating_sub(most);
        for UnderWay { first, last, answer } in self.under_way.drain(..surplus) {
            let answer = answer
                .await
                .map_err(|e| CliError::internal("a chunk was not written", e))?;
            // The other chunks are not waited for after a failure. The next import finds their outcome by the keys of their
            // lines.
            let created = answer.map_err(|error| stopped(error.into(), first, last, &self.view))?;
            for task in created.items {
                if task.duplicate {
                    self.view.duplicates += 1;
                } else {
                    self.view.created += 1;
                }
                if self.keeps_ids {
                    self.view.items.push(task.key);
                }
            }
            self.progress.at((self.view.created + self.view.duplicates) as u64);
        }
        Ok(())
    }
}

/// Returns the error for a chunk that the engine refused, or that was lost.
fn stopped(error: CliError, first: usize, last: usize, so_far: &View) -> CliError {
    // A refusal would only come again.
    let on = if error.exit == Exit::Refused {
        ""
    } else {
        "; run the same command again to continue"
    };
    let message = format!(
        "lines {first} to {last} were not written: {}; {} tasks were created before{on}",
        error.message, so_far.created
    );
    let details = json!({"first_line": first, "last_line": last, "created": so_far.created, "cause": error.details});
    CliError {
        message,
        details,
        ..error
    }
}
