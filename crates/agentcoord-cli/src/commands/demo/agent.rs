//! `demo-agent`, hidden: one agent of the demo, in its own process. It works until no task is left.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use agentcoord::{Failure, Task};
use agentcoord_system::signals::{Signal, send};

use super::edit::{Edit, session};
use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;
use crate::output;

/// The time between reading a file and writing it.
const WORK: Duration = Duration::from_millis(2);

/// Which agent to run.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct Args {
    /// The directory of the demo
    dir: PathBuf,
    /// Its name
    name: String,
    /// Stop in the middle of the first edit, say so, and die by SIGKILL once stdin closes
    #[arg(long)]
    crash: bool,
}

/// Claims and makes edits until no task is left.
///
/// # Errors
/// When the session cannot be opened, or is lost.
pub(crate) async fn run(_: &Context, args: Args) -> Result<Exit, CliError> {
    let client = session(&args.dir, &args.name).await?;
    let worker = client.worker([]).until_empty();
    worker.run(move |task| edit(task, args.clone())).await?;
    client.close().await?;
    Ok(Exit::Done)
}

/// Adds a line to a file under its lock.
async fn edit(task: Arc<Task>, Args { dir, name, crash }: Args) -> Result<(), Failure> {
    let edit: Edit = task.payload()?;
    let lock = task
        .lock_file(&edit.file)
        .intent(task.title())
        .wait(Duration::MAX)
        .await?;
    let (path, new) = (dir.join(&edit.file), dir.join(format!("{}.new", edit.file)));
    let text = std::fs::read_to_string(&path)?;
    // Without the lock, a line that another agent writes from here on would be lost.
    tokio::time::sleep(WORK).await;
    if crash {
        output::print("editing\n");
        tokio::task::spawn_blocking(|| std::io::copy(&mut std::io::stdin(), &mut std::io::sink())).await??;
        send(std::process::id(), Signal::KILL);
    }
    // A task may run more than once: the earlier agent may have been killed after the edit.
    if !text.contains(&edit.line()) {
        // A kill during a write would leave half a file. A rename happens as a whole.
        std::fs::write(&new, format!("{text}{}{name}\n", edit.line()))?;
        std::fs::rename(new, path)?;
    }
    lock.release().await?;
    Ok(())
}
