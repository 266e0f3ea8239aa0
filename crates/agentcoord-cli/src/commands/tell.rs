//! `tell`: gives feedback to a team's task or run, or writes to an agent.

use agentcoord_team::{RunStanding, Told};
use serde::Serialize;

use super::agents::tell::tell_agent;
use crate::context::{Context, input};
use crate::error::CliError;
use crate::exit::Exit;
use crate::operations::feedback::{describe_told, find_command_to_continue, find_target, tell};
use crate::output::{Answer, IntoAnswer, Page, Render, Tone};

/// Who to tell what.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
What happens depends on the target:
  a task that hasn't started     the message is in its prompt
  a task in progress             its agent is interrupted, and continues with it
  a task with a question         the message is the answer
  a failed or cancelled task     it's retried, with the message
  a finished task                a follow-up task changes its work
  a run, such as team/plan       a new task carries it out
  an agent                       the same as `agentcoord agents tell`

A running team acts at once. Otherwise, you get the command that continues the run. Only people can tell a task or a \
run. To drop a finished task instead, run `agentcoord tasks cancel ID --revert`.

Examples:
  agentcoord tell T2 Use UTC, not local time
  agentcoord tell team/plan Add a changelog entry
  agentcoord tell T2 - < review.txt")]
pub(crate) struct Args {
    /// A task's ID or label, the branch of a team's run, or an agent's name
    target: String,
    /// The message, with or without quotes, or - to read it from stdin. After several words, options are part of it
    #[arg(required = true)]
    message: Vec<String>,
}

#[derive(Debug, Serialize)]
#[serde(transparent)]
struct View(Told);

impl Render for View {
    fn table(&self, page: &mut Page) {
        page.wrapped(Tone::Plain, "", &describe_told(&self.0));
        if self.0.run.is_running {
            page.hint(
                "To watch it",
                &format!("agentcoord tasks show {} --follow", self.0.task.id),
            );
        }
        render_how_to_continue(&self.0.run, page);
    }

    fn ids(&self) -> Vec<String> {
        vec![self.0.task.id.clone()]
    }
}

pub(crate) fn render_how_to_continue(run: &RunStanding, page: &mut Page) {
    if let Some(command) = find_command_to_continue(run) {
        page.toned(Tone::Warn, "The team isn't running. To continue:");
        page.line(format!("  {command}"));
    }
}

/// Sends the message.
///
/// # Errors
/// `NOT_FOUND` for an unknown target, `AMBIGUOUS` if several tasks match, or any error from [`tell`].
pub(crate) async fn run(context: &Context, args: Args) -> Result<Box<dyn Answer>, CliError> {
    let text = input::prose("message", args.message.join(" "))?;
    let typed = &args.target;
    if typed.starts_with('@') || is_agents_name(context, typed).await? {
        return Ok(tell_agent(context, typed, text).await?.into_answer());
    }

    let target = match find_target(context, typed).await {
        Ok(target) => target,
        // It's no ID or label either, so it's most likely a misspelled name.
        Err(error) if error.exit == Exit::NotFound || error.code == "INVALID" => {
            return match tell_agent(context, typed, text).await {
                Ok(posted) => Ok(posted.into_answer()),
                Err(error) => Err(explain_unknown_target(error, typed)),
            };
        }
        Err(error) => return Err(error),
    };
    Ok(View(tell(context, &target, &text).await?).into_answer())
}

async fn is_agents_name(context: &Context, typed: &str) -> Result<bool, CliError> {
    let agents = context.store().await?.agents().list(true).await?;
    Ok(agents.iter().any(|agent| agent.name == typed))
}

fn explain_unknown_target(mut error: CliError, typed: &str) -> CliError {
    if error.exit != Exit::NotFound {
        return error;
    }
    error.message = format!("`{typed}` isn't a task, the branch of a team's run, or an agent");
    error.next.clear();
    if let Some(closest) = error.details["did_you_mean"].as_str().map(str::to_owned) {
        error = error.next("did you mean", closest);
    }
    error
        .next("list the tasks", "agentcoord tasks")
        .next("see the runs and the agents", "agentcoord status")
}
