//! `demo --serve`: plays the story next to a dashboard, and removes both at a signal.

use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use agentcoord_views::output::text;
use tokio::io::{AsyncBufReadExt, BufReader};

use super::project;
use super::sandbox::{Sandbox, failed};
use super::story::{Script, Story};
use crate::process::Signals;
use crate::terminal;

/// Lets scripts sign in to the dashboard, as it does for `serve`.
const TOKEN_VARIABLE: &str = "AGENTCOORD_SERVE_TOKEN";

/// Options that tests use.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub(super) struct Options {
    /// Don't pause between the steps of the story
    #[arg(long, hide = true, requires = "serve")]
    fast: bool,
    /// Address and port for the dashboard
    #[arg(long, value_name = "ADDR", hide = true, requires = "serve")]
    address: Option<String>,
}

/// Plays the story and serves the dashboard until a signal arrives, then removes all traces of both.
pub(super) async fn run(context: &Context, options: Options) -> Result<Exit, CliError> {
    check_requirements(cfg!(feature = "serve"))?;

    // This comes first, so that a signal can't leave the sandbox behind.
    let mut signals = Signals::catch_termination()?;
    let sandbox = Sandbox::create(context.environment())?;

    let mut exit = Exit::Done;
    let result = tokio::select! {
        result = serve_and_play(context, &sandbox, &options, &mut exit) => result,
        _ = signals.wait() => Ok(()),
    };

    sandbox.remove().await?;
    result.map(|()| exit)
}

fn check_requirements(has_dashboard: bool) -> Result<(), CliError> {
    if !has_dashboard {
        let error = CliError::invalid("`demo --serve` needs the dashboard, which isn't included in this build");
        return Err(error.next(
            "build with the dashboard",
            "cargo run --package agentcoord-cli -- demo --serve",
        ));
    }

    if let Some(program) = project::find_missing_program() {
        let message = format!("`demo --serve` needs {program}, which isn't on your PATH");
        let error = CliError::new(Exit::Failed, "FAILED", message);
        return Err(error.next("run the demo that doesn't need it", "agentcoord demo"));
    }
    Ok(())
}

/// Runs for as long as the dashboard does. Sets `exit` if the story can't be finished.
async fn serve_and_play(
    context: &Context,
    sandbox: &Sandbox,
    options: &Options,
    exit: &mut Exit,
) -> Result<(), CliError> {
    project::create(sandbox, options.fast).await?;

    let mut serve = sandbox.agentcoord(&sandbox.repository());
    serve
        .arg("serve")
        .args(options.address.iter().map(|address| format!("--address={address}")))
        .envs(
            context
                .environment()
                .variable(TOKEN_VARIABLE)
                .map(|token| (TOKEN_VARIABLE, token)),
        );
    let (stderr, server) = sandbox.start(serve, |child| child.stderr.take())?;
    let mut messages = BufReader::new(stderr);

    // The link should be at the top, so wait until the server has something to say.
    let has_failed = messages.fill_buf().await.map_err(failed)?.starts_with(b"error");
    let mut messages = messages.lines();

    let relay_messages = async {
        while let Ok(Some(line)) = messages.next_line().await {
            terminal::write_stderr(&format!("{line}\n"));
        }
        server.await
    };
    let play = async {
        let script = Script {
            agents: 3,
            tasks: 10,
            is_watched: true,
            is_fast: options.fast,
        };

        // The person may have caused this, for example by evicting an agent, so they get to look around.
        if let Err(error) = Story::play(context, sandbox, script).await {
            *exit = Exit::Failed;
            terminal::write_stderr(&text::error(&error));
        }
        terminal::write_stderr(
            "\nThe demo is over, but the dashboard is still running. Press Ctrl-C to stop it and clean up.\n",
        );
        std::future::pending().await
    };

    let stopped = tokio::select! {
        stopped = relay_messages => stopped?,
        never = play, if !has_failed => never,
    };
    Err(failed(format!("the dashboard stopped ({})", stopped.status)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn build_without_the_dashboard_says_how_to_get_it() {
        let error = check_requirements(false).err();
        let message = error.as_ref().map(text::error).unwrap_or_default();

        assert!(message.contains("isn't included in this build") && message.contains("cargo run"));
        assert!(check_requirements(true).is_ok());
    }
}
