//! `tell`: gives feedback to a team's task or run, or writes to an agent.

use agentcoord_team::Told;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use agentcoord_views::operations::feedback::{describe_told, find_target, render_how_to_continue, tell};
use agentcoord_views::output::{Answer, IntoAnswer, Page, Render, Tone};
use serde::Serialize;

use super::Dispatch;
use crate::terminal::input;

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

If the team is running, it acts on your message at once. Otherwise, this prints the command that continues the run. \
Only people can send a message to a task or a run. To drop a finished task instead, run \
`agentcoord tasks cancel ID --revert`.

Examples:
  agentcoord tell T2 'Use UTC, not local time'
  agentcoord tell team/plan 'Add a changelog entry'
  agentcoord tell T2 - < review.txt")]
pub(crate) struct Args {
    /// A task's ID or its label in the plan, the branch of a team's run, or an agent's name
    target: String,
    /// The message, with or without quotes, or - to read it from stdin. If it's several unquoted words, any options
    /// after them become part of the message
    #[arg(required = true)]
    message: Vec<String>,
    /// Send the message even if it seems to contain a secret. It will be pushed as part of the run's record
    #[arg(long)]
    allow_secrets: bool,
}

#[derive(Debug, Serialize)]
#[serde(transparent)]
struct View(Told);

impl Render for View {
    fn table(&self, page: &mut Page) {
        page.wrapped(Tone::Plain, "", &describe_told(&self.0));
        // The shell or one of our options may have taken some of the words.
        page.prose(&self.0.message, 4);
        if self.0.run.is_listening {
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

/// Sends the message.
///
/// # Errors
/// `NOT_FOUND` for an unknown target, `AMBIGUOUS` if several tasks match, or any error from [`tell`].
pub(crate) async fn run(context: &Context, args: Args, dispatch: Dispatch) -> Result<Box<dyn Answer>, CliError> {
    let typed = &args.target;
    let message = args.message.join(" ");
    let to_agent = ["agents", "tell", "--", typed, &message].map(str::to_owned);
    if typed.starts_with('@') || is_agents_name(context, typed).await? {
        return dispatch(context, &to_agent)?.await;
    }

    let target = match find_target(context, typed).await {
        Ok(target) => target,
        // It's no ID or label either, so it's most likely a misspelled name.
        Err(error) if matches!(error.exit, Exit::NotFound | Exit::Invalid) && !error.is_ambiguous() => {
            let posted = dispatch(context, &to_agent)?.await;
            return posted.map_err(|error| explain_unknown_target(error, typed));
        }
        Err(error) => return Err(error),
    };
    let text = input::text("message", message)?;
    Ok(View(tell(context, &target, &text, args.allow_secrets).await?).into_answer())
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
