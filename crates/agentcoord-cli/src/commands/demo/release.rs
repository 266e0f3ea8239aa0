//! The demo's workflow, which drafts the release notes and then waits for an approval.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use agentcoord::prelude::{Definition, Failure, Task, WorkflowError};
use agentcoord_system::signals::{Signal, send};

/// Its payload is the diff to release, if there is one. Its result is whether that was approved.
pub(super) const RELEASE: Definition<Option<String>, bool> = Definition::new("release");

const NOTES_FILE: &str = "release-notes.txt";
const NOTES: &str = "Release 1.4 is the team's work.";

/// Handles a release. With `crash`, the process is killed as soon as its step is saved.
pub(super) async fn release(
    task: Arc<Task>,
    diff: Option<String>,
    dir: &Path,
    pause: Duration,
    crash: bool,
) -> Result<bool, Failure> {
    let notes = task.step("draft", || draft_notes(dir, pause)).await?;
    if crash {
        send(std::process::id(), Signal::KILL);
    }

    let mut request = task.approval("release", "Release the team's work").payload(&notes);
    if let Some(diff) = diff {
        request = request.diff(diff);
    }
    match request.await {
        Ok(_) => Ok(true),
        Err(WorkflowError::Denied { .. }) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

/// Stands in for a call to a model. It appends to its file, so that a second call would show.
async fn draft_notes(dir: &Path, pause: Duration) -> io::Result<String> {
    tokio::time::sleep(pause).await;

    let mut file = File::options().create(true).append(true).open(dir.join(NOTES_FILE))?;
    writeln!(file, "{NOTES}")?;
    Ok(NOTES.to_owned())
}

/// Returns how often the notes have been drafted.
pub(super) fn count_drafts(dir: &Path) -> io::Result<u64> {
    Ok(std::fs::read_to_string(dir.join(NOTES_FILE))?.lines().count() as u64)
}
