//! `demo-agent`, a hidden command: runs one of the demo's agents in its own process, until no tasks are left.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use agentcoord::prelude::{Failure, Routes, Task};
use agentcoord_system::signals::{Signal, send};
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;

use super::edit::{Edit, session};
use super::release::{RELEASE, release};
use crate::terminal;

/// Which agent to run.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct Args {
    /// The demo's directory
    dir: PathBuf,
    /// The agent's name
    name: String,
    /// The milliseconds between reading a file and writing it
    #[arg(long, default_value_t = 2)]
    pause: u64,
    /// Pause in the middle of the first edit, print a line, and die from SIGKILL once stdin closes
    #[arg(long)]
    crash: bool,
    /// Run the release workflow instead of edits. With --crash, die once its step is saved
    #[arg(long)]
    release: bool,
}

/// Claims tasks and runs them until none are left.
///
/// # Errors
/// If the session can't be opened, or is lost.
pub(crate) async fn run(_: &Context, args: Args) -> Result<Exit, CliError> {
    let client = session(&args.dir, &args.name).await?;

    if args.release {
        let pause = Duration::from_millis(args.pause);
        let handler = move |task, diff| async move { release(task, diff, &args.dir, pause, args.crash).await };
        let routes = Routes::new().route(RELEASE, handler);
        client.worker([]).until_done().run_routes(routes).await?;
    } else {
        let worker = client.worker([]).until_empty();
        worker.run(move |task| edit(task, args.clone())).await?;
    }

    client.close().await?;
    Ok(Exit::Done)
}

/// Appends a line to a file while holding its lock.
async fn edit(
    task: Arc<Task>,
    Args {
        dir,
        name,
        pause,
        crash,
        ..
    }: Args,
) -> Result<(), Failure> {
    let edit: Edit = task.payload()?;
    let lock = task
        .lock_file(&edit.file)
        .intent(task.title())
        .wait(Duration::MAX)
        .await?;
    let path = dir.join(&edit.file);
    let new = dir.join(format!("{}.new", edit.file));
    let text = std::fs::read_to_string(&path)?;
    // Without the lock, a line that another agent writes from here on would be lost.
    tokio::time::sleep(Duration::from_millis(pause)).await;
    if crash {
        terminal::print("editing\n");
        tokio::task::spawn_blocking(|| std::io::copy(&mut std::io::stdin(), &mut std::io::sink())).await??;
        send(std::process::id(), Signal::KILL);
    }
    // A task may run more than once: the earlier agent may have been killed after the edit.
    if !text.contains(&edit.line()) {
        // Being killed mid-write would leave half a file, but a rename is atomic.
        std::fs::write(&new, format!("{text}{}{name}\n", edit.line()))?;
        std::fs::rename(new, path)?;
    }
    lock.release().await?;
    Ok(())
}
