//! `demo`: scripted agents share files and tasks, survive a crash, and work through a [`plan`]. Then a workflow is
//! killed, resumes, and gets the [`release`] approved.
//!
//! Every line of the [`story`] reports something that the demo has just observed. With `--serve`, the same story is
//! played slowly enough to watch in the dashboard, and the approval is left to the person.

pub(crate) mod agent;
mod edit;
mod plan;
mod project;
mod release;
mod sandbox;
mod serve;
mod story;
mod view;

use agentcoord::backend::BackendChoice;
use agentcoord::settings::keys::REDIS_URL;
use agentcoord_system::quote::shell_quote;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::operations::programs::is_installed;
use agentcoord_views::output::{Answer, IntoAnswer};

use self::sandbox::{STATE, Sandbox, failed};
use self::story::{Script, Story};
use self::view::View;
use crate::number;

/// Which demo to run, and its size.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "The demo needs no server and no setup. It runs in a new temporary directory, which it keeps for you to \
     explore. With --serve, it needs git, and deletes its directory when you press Ctrl-C."
)]
pub(crate) struct Args {
    /// Watch the agents in the dashboard, and then approve their work yourself
    #[arg(long, conflicts_with_all = ["agents", "tasks"])]
    serve: bool,
    #[command(flatten)]
    server: serve::Options,
    /// Number of agents, each in its own process
    #[arg(long, value_name = "N", default_value = "8", value_parser = number::between::<u16>(2, 64))]
    agents: u16,
    /// Number of tasks, each of which edits a file
    #[arg(long, value_name = "N", default_value = "200", value_parser = number::between::<u16>(1, 10_000))]
    tasks: u16,
}

/// Runs the demo.
///
/// # Errors
/// If the demo can't be set up, or a step doesn't happen. A failed check is part of the output, not an error.
pub(crate) async fn run(context: &Context, args: Args) -> Result<Box<dyn Answer>, CliError> {
    if args.serve {
        Ok(serve::run(context, args.server).await?.into_answer())
    } else {
        Ok(run_unattended(context, args).await?.into_answer())
    }
}

async fn run_unattended(context: &Context, args: Args) -> Result<View, CliError> {
    let sandbox = Sandbox::create(context.environment())?;
    let script = Script {
        agents: args.agents,
        tasks: args.tasks.into(),
        is_watched: false,
        is_fast: true,
    };
    let played = async {
        if project::find_missing_program().is_none() {
            project::create(&sandbox, true).await?;
        }
        Story::play(context, &sandbox, script).await
    };
    let mut view = match played.await {
        Ok(view) => view,
        Err(error) => return sandbox.remove().await.and(Err(error)),
    };
    sandbox.keep();

    let prefix = command_prefix(context)?;
    let directory = shell_quote(&view.directory.display().to_string());
    view.explore.push(format!("cd {directory}"));
    view.explore
        .extend(["audit", "board", "tasks --status completed", "log"].map(|command| format!("{prefix} {command}")));
    view.dashboard = cfg!(feature = "serve").then(|| format!("{prefix} -C {directory} serve"));
    Ok(view)
}

/// Returns the start of a command that works on the demo's workspace, when it's run in the demo's directory.
fn command_prefix(context: &Context) -> Result<String, CliError> {
    let settings = context.settings();

    // After `cargo demo`, it usually isn't installed yet.
    let program = if is_installed("agentcoord") {
        "agentcoord".to_owned()
    } else {
        shell_quote(&std::env::current_exe().map_err(failed)?.display().to_string())
    };
    let would_use_redis = settings.value(REDIS_URL).is_some() || settings.backend != BackendChoice::Auto;
    let backend = if would_use_redis { " --backend sqlite" } else { "" };

    Ok(format!("{program} --state-dir {STATE}{backend}"))
}
