//! The arguments that describe a new task, for `tasks add` and `tasks schedule`.

use std::time::Duration;

use agentcoord::core::limits;
use agentcoord::core::task::{Backoff, NewTask};
use agentcoord_util::{duration, priority};
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;

use crate::number;
use crate::terminal::input;

#[derive(Debug, clap::Args)]
pub(super) struct TaskFields {
    /// A one-line title
    title: String,
    /// A longer description, or - to read it from stdin
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true)]
    description: Option<String>,
    /// Set the priority: a number (1 to 5), a word (low, normal, high) or P0 to P4. The highest is 5, or P0
    #[arg(long, value_name = "N", default_value = "3", value_parser = priority::parse)]
    #[arg(allow_negative_numbers = true)]
    priority: u8,
    /// Add a tag that `tasks claim --tag` can filter on (repeatable)
    #[arg(long = "tag", value_name = "TAG")]
    tags: Vec<String>,
    /// Put the task in a group, such as chat/42, whose tasks run one at a time and in order
    #[arg(long, value_name = "NAME")]
    group: Option<String>,
    /// Let this many of the group's tasks run at once, taking turns with other groups [default: 1]
    #[arg(long, value_name = "N", requires = "group", allow_negative_numbers = true)]
    #[arg(value_parser = number::between::<u32>(1, limits::GROUP_LIMIT))]
    group_limit: Option<u32>,
    /// Cancel the group's unfinished tasks, so that this task replaces them
    #[arg(long, requires = "group")]
    replace: bool,
    /// Add a task with this tag, such as review.cleanup, whenever this one fails permanently or is cancelled. Only a
    /// worker that asks for that tag can claim the new task
    #[arg(long, value_name = "TAG")]
    cleanup: Option<String>,
    /// Only let agents with this capability claim the task; repeat to require several
    #[arg(long, value_name = "WORD")]
    requires: Vec<String>,
    /// Declare a path that the task will change (repeatable). Agents prefer tasks that don't overlap with anyone else's
    /// work
    #[arg(long, value_name = "PATH")]
    touches: Vec<String>,
    /// Maximum number of attempts [default: 3, or 10 if a library runs the task]
    #[arg(long, value_name = "N")]
    max_attempts: Option<u32>,
    /// Delay before the first retry, doubling after each failure up to 10m; 0 retries immediately [default: 1s]
    #[arg(long, value_name = "DURATION", value_parser = duration::parse, allow_hyphen_values = true)]
    backoff: Option<Duration>,
    /// How long a claim on the task lasts unless it's extended [default: 1h for `tasks claim`, unlimited for
    /// `tasks work`]
    #[arg(long = "ttl", value_name = "DURATION")]
    #[arg(value_parser = duration::parse_positive, allow_hyphen_values = true)]
    lease: Option<Duration>,
    /// Data for the agent, as text or JSON; use @FILE to read a file, or - for stdin
    #[arg(long, value_name = "TEXT|JSON", allow_hyphen_values = true)]
    payload: Option<String>,
    /// Like --payload, but always stored as text, even if it looks like JSON
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true, conflicts_with = "payload")]
    payload_text: Option<String>,
    /// The arguments that a Python definition takes after its first, as a JSON object; use @FILE to read a file
    #[arg(long, value_name = "JSON")]
    arguments: Option<String>,
}

impl TaskFields {
    pub(super) fn into_task(self, context: &Context) -> Result<NewTask, CliError> {
        let mut task = NewTask::titled(self.title);
        task.description = self
            .description
            .map(|typed| input::text("description", typed))
            .transpose()?;
        task.payload = input::json(context, "payload", self.payload, self.payload_text)?;
        task.arguments = self
            .arguments
            .map(|typed| input::text_or_file(context, "arguments", typed))
            .transpose()?;
        task.priority = self.priority;
        if let Some(tag) = self.tags.iter().find(|tag| tag.contains(',')) {
            context.note(&format!("`{tag}` is one tag; to add several, repeat --tag"));
        }
        task.tags = self.tags;
        task.requires = self.requires;
        task.touches = context
            .lock_paths(&self.touches)?
            .iter()
            .map(ToString::to_string)
            .collect();

        task.max_attempts = self.max_attempts;
        task.lease = self.lease.map(duration::millis);
        task.backoff = self.backoff.map(|pause| Backoff::from_pause(duration::millis(pause)));

        let options = task.options_mut();
        options.group = self.group;
        options.group_limit = self.group_limit;
        options.replace = self.replace;
        options.cleanup = self.cleanup;
        Ok(task)
    }
}
