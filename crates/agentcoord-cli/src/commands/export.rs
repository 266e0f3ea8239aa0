//! `export`: writes STATUS.md and BOARD.md.

use std::io::{ErrorKind, Write as _};
use std::path::{Path, PathBuf};

use agentcoord::backend::Store;
use agentcoord::core::approval::ApprovalStatus;
use agentcoord::core::board::{Board, ThreadFilter, ThreadStatus};
use agentcoord::core::task::{TaskFilter, TaskStatus};
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::exit::Exit;
use agentcoord_views::output::markdown::{code_block, escape};
use agentcoord_views::output::{Fact, Stamp};

/// The first line of every exported file. A file that doesn't start with it is only replaced with `--force`.
const GENERATED_MARKER: &str = "<!-- Written by `agentcoord export`; the next export overwrites your changes. -->";
/// How many tasks or threads to read at a time.
const PAGE_SIZE: usize = 500;

/// Where to write the files.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The directory to write to [default: the current directory]
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
    /// Overwrite existing files even if `export` didn't write them
    #[arg(long)]
    force: bool,
}

/// Writes the files.
///
/// # Errors
/// `NOT_OURS` if a file exists that `export` didn't write; `INVALID` if a file isn't readable or the directory
/// isn't writable.
pub(crate) async fn run(context: &Context, args: Args) -> Result<Fact, CliError> {
    let cwd = &context.settings().cwd;
    let dir = args.dir.map_or_else(|| cwd.clone(), |dir| cwd.join(dir));
    let paths = [dir.join("STATUS.md"), dir.join("BOARD.md")];

    // Check both files before writing either, so that a refusal changes nothing.
    if !args.force {
        paths.iter().try_for_each(|path| ensure_generated(path))?;
    }

    let store = context.store().await?;
    let texts = [render_status(&store).await?, render_board(&store).await?];
    for (path, text) in paths.iter().zip(texts) {
        replace_file(&dir, path, &text)
            .map_err(|error| CliError::invalid(format!("could not write {}: {error}", path.display())))?;
    }

    let paths = paths.iter().map(|path| path.display().to_string()).collect();
    Ok(Fact::from_files("files", paths, String::clone))
}

fn ensure_generated(path: &Path) -> Result<(), CliError> {
    match std::fs::read(path) {
        Ok(bytes) if !bytes.is_empty() && !bytes.starts_with(GENERATED_MARKER.as_bytes()) => {
            let message = format!("{} was not written by `agentcoord export`", path.display());
            let error = CliError::new(Exit::Refused, "NOT_OURS", message);
            Err(error.next("overwrite the file", "agentcoord export --force"))
        }
        Ok(_) => Ok(()),
        Err(cause) if matches!(cause.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => Ok(()),
        // A rename replaces even a file that we can't read, and that file may be somebody's own work.
        Err(cause) => {
            let error = CliError::invalid(format!("could not read {}: {cause}", path.display()));
            Err(error.next("overwrite the file", "agentcoord export --force"))
        }
    }
}

/// Replaces a file atomically.
fn replace_file(dir: &Path, path: &Path, text: &str) -> std::io::Result<()> {
    // Use the same directory, because a rename can't cross file systems.
    let mut file = tempfile::NamedTempFile::new_in(dir)?;
    file.write_all(text.as_bytes())?;

    // A temporary file is only readable by its owner, but this one may be meant for others.
    if let Some(readable) = agentcoord_system::files::permissions(0o644) {
        file.as_file().set_permissions(readable)?;
    }

    file.persist(path).map_err(|error| error.error)?;
    Ok(())
}

/// Formats a time in UTC, to the minute.
fn format_time(millis: u64) -> String {
    let to_the_minute: String = Stamp(millis).rfc3339().chars().take(16).collect();
    to_the_minute.replace('T', " ")
}

async fn render_status(store: &Store) -> Result<String, CliError> {
    let mut out = format!("{GENERATED_MARKER}\n# Status\n\n{} UTC\n", format_time(Stamp::now().0));
    out += &render_agents(store).await?;
    out += &render_locks(store).await?;
    out += &render_approvals(store).await?;
    out += &render_tasks(store).await?;
    Ok(out)
}

async fn render_agents(store: &Store) -> Result<String, CliError> {
    let agents = store.agents().list(false).await?;

    let mut out = String::from("\n## Agents\n\n");
    if agents.is_empty() {
        out.push_str("No agents.\n");
    } else {
        out.push_str("| Name | Role | Doing | Locks | Tasks | Last seen |\n|---|---|---|---|---|---|\n");
    }

    for agent in agents {
        let doing = escape(agent.doing.as_deref().unwrap_or_default());
        let seen = format_time(agent.last_heartbeat);
        let name = escape(&agent.name);
        let role = escape(&agent.role);
        out += &format!(
            "| {name} | {role} | {doing} | {} | {} | {seen} |\n",
            agent.locks.len(),
            agent.tasks
        );
    }
    Ok(out)
}

async fn render_locks(store: &Store) -> Result<String, CliError> {
    let locks = store.locks().list().await?;

    let mut out = String::from("\n## Locks\n\n");
    if locks.is_empty() {
        out.push_str("Nothing is locked.\n");
    } else {
        out.push_str("| Path | Held by | Reason |\n|---|---|---|\n");
    }

    for (path, state) in locks {
        for holder in &state.holders {
            let intent = holder.intent.as_deref().unwrap_or_default();
            let cells = [path.as_str(), &holder.name, intent].map(escape);
            out += &format!("| {} |\n", cells.join(" | "));
        }
    }
    Ok(out)
}

async fn render_approvals(store: &Store) -> Result<String, CliError> {
    let pending = store.approvals().list(Some(ApprovalStatus::Pending)).await?;

    let mut out = String::from("\n## Pending approvals\n\n");
    if pending.is_empty() {
        out.push_str("None.\n");
    }

    for approval in pending {
        let action = escape(&approval.action_type);
        let description = escape(&approval.description);
        out += &format!(
            "- {} {action}: {description} (`agentcoord approve {0}`)\n",
            approval.key
        );
    }
    Ok(out)
}

async fn render_tasks(store: &Store) -> Result<String, CliError> {
    let (counts, _) = store.now().await?;
    let mut out = String::from("\n## Tasks\n\n");
    out += &format!("{} pending, {} completed\n", counts.pending, counts.completed);

    let statuses = vec![
        TaskStatus::Claimed,
        TaskStatus::InProgress,
        TaskStatus::Failed,
        TaskStatus::Dead,
    ];
    let mut filter = TaskFilter {
        statuses,
        limit: PAGE_SIZE,
        ..TaskFilter::default()
    };
    let mut header = "\n| Id | Title | Status | Claimed by |\n|---|---|---|---|\n";

    loop {
        let page = store.tasks().list(&filter).await?;
        for task in page.items {
            out += std::mem::take(&mut header);
            let who = escape(task.name.as_deref().unwrap_or_default());
            out += &format!(
                "| {} | {} | {} | {who} |\n",
                task.key,
                escape(&task.title),
                task.status.word()
            );
        }
        match page.cursor {
            Some(cursor) => filter.cursor = Some(cursor),
            None => return Ok(out),
        }
    }
}

async fn render_board(store: &Store) -> Result<String, CliError> {
    let mut out = format!("{GENERATED_MARKER}\n# Board\n");
    let mut filter = ThreadFilter {
        statuses: ThreadStatus::ALL.to_vec(),
        limit: PAGE_SIZE,
        ..ThreadFilter::default()
    };

    loop {
        let page = store.board().list(&filter).await?;
        for thread in page.items {
            out += &format!("\n## {}\n\n", escape(&thread.title));
            let facts = [
                thread.key.clone(),
                thread.status.word().to_owned(),
                thread.priority.word().to_owned(),
            ];
            let by = escape(&thread.posted_by);
            out += &format!("{}, by {by}, {} UTC\n", facts.join(", "), format_time(thread.posted_at));

            let limit = usize::try_from(thread.count).unwrap_or(usize::MAX);
            for message in Board::messages(store, &thread, 0, limit).await? {
                let at = format_time(message.posted_at);
                out += &format!("\n**{}**, {at} UTC\n\n", escape(&message.author));
                out += &code_block(&message.content);
            }
        }
        match page.cursor {
            Some(cursor) => filter.cursor = Some(cursor),
            None => return Ok(out),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unreadable_path_is_not_taken_for_a_missing_one() {
        let dir = tempfile::tempdir().expect("a directory");

        ensure_generated(&dir.path().join("STATUS.md")).expect("there's nothing to overwrite");
        // Not even root can read a directory as a file.
        let error = ensure_generated(dir.path()).expect_err("it's unreadable");
        assert!(error.message.starts_with("could not read"), "{}", error.message);
    }
}
