//! `export`: writes STATUS.md and BOARD.md.

use std::io::Write as _;
use std::path::{Path, PathBuf};

use agentcoord::Store;
use agentcoord::core::approval::ApprovalStatus;
use agentcoord::core::board::{Board, ThreadFilter, ThreadStatus};
use agentcoord::core::store::Backend;
use agentcoord::core::task::{TaskFilter, TaskStatus};

use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;
use crate::output::markdown::{code_block, escape};
use crate::output::{Fact, Stamp};

/// The first line of every exported file. A file that doesn't start with it is only replaced with `--force`.
const MARK: &str = "<!-- Written by `agentcoord export`; the next export overwrites your changes. -->";
/// How many tasks or threads to read at a time.
const PAGE: usize = 500;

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
/// `NOT_OURS` if a file exists that `export` didn't write; `INVALID` if the directory isn't writable.
pub(crate) async fn run(context: &Context, args: Args) -> Result<Fact, CliError> {
    let dir = args.dir.map_or_else(
        || context.settings().cwd.clone(),
        |dir| context.settings().cwd.join(dir),
    );
    let paths = [dir.join("STATUS.md"), dir.join("BOARD.md")];
    // Check both files before writing either, so that a refusal changes nothing.
    if !args.force {
        paths.iter().try_for_each(|path| is_ours(path))?;
    }
    let store = context.store().await?;
    let texts = [status(&store).await?, board(&store).await?];
    for (path, text) in paths.iter().zip(texts) {
        replace(&dir, path, &text)
            .map_err(|e| CliError::invalid(format!("could not write {}: {e}", path.display())))?;
    }
    Ok(Fact::of_each(
        "files",
        paths.iter().map(|path| path.display().to_string()).collect(),
        String::clone,
    ))
}

fn is_ours(path: &Path) -> Result<(), CliError> {
    match std::fs::read(path) {
        Ok(bytes) if !bytes.is_empty() && !bytes.starts_with(MARK.as_bytes()) => {
            let message = format!("{} was not written by `agentcoord export`", path.display());
            let error = CliError::new(Exit::Refused, "NOT_OURS", message);
            Err(error.next("overwrite the file", "agentcoord export --force"))
        }
        // If the file is unreadable, writing it will report the error.
        Ok(_) | Err(_) => Ok(()),
    }
}

/// Replaces a file atomically.
fn replace(dir: &Path, path: &Path, text: &str) -> std::io::Result<()> {
    // Use the same directory, because a rename can't cross file systems.
    let mut file = tempfile::NamedTempFile::new_in(dir)?;
    file.write_all(text.as_bytes())?;
    // A temporary file is only readable by its owner, but this one may be meant for others.
    if let Some(readable) = agentcoord_system::files::permissions(0o644) {
        file.as_file().set_permissions(readable)?;
    }
    file.persist(path).map_err(|e| e.error)?;
    Ok(())
}

fn when(ms: u64) -> String {
    Stamp(ms)
        .rfc3339()
        .chars()
        .take(16)
        .collect::<String>()
        .replace('T', " ")
}

async fn status(store: &Store) -> Result<String, CliError> {
    let mut out = format!("{MARK}\n# Status\n\n{} UTC\n", when(Stamp::now().0));
    let agents = store.agents().list(false).await?;
    out.push_str("\n## Agents\n\n");
    if agents.is_empty() {
        out.push_str("No agents.\n");
    } else {
        out.push_str("| Name | Role | Doing | Locks | Tasks | Last seen |\n|---|---|---|---|---|---|\n");
    }
    for agent in agents {
        let doing = escape(agent.doing.as_deref().unwrap_or_default());
        let seen = when(agent.last_heartbeat);
        let (name, role) = (escape(&agent.name), escape(&agent.role));
        out += &format!(
            "| {name} | {role} | {doing} | {} | {} | {seen} |\n",
            agent.locks.len(),
            agent.tasks
        );
    }
    out.push_str("\n## Locks\n\n");
    let locks = store.locks().list().await?;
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
    out.push_str("\n## Pending approvals\n\n");
    let pending = store.approvals().list(Some(ApprovalStatus::Pending)).await?;
    if pending.is_empty() {
        out.push_str("None.\n");
    }
    for approval in pending {
        let (kind, what) = (escape(&approval.action_type), escape(&approval.description));
        out += &format!("- {} {kind}: {what} (`agentcoord approve {0}`)\n", approval.key);
    }
    out.push_str("\n## Tasks\n\n");
    let (counts, _) = store.now().await?;
    out += &format!("{} pending, {} completed\n", counts.pending, counts.completed);
    let statuses = vec![
        TaskStatus::Claimed,
        TaskStatus::InProgress,
        TaskStatus::Failed,
        TaskStatus::Dead,
    ];
    let mut filter = TaskFilter {
        statuses,
        limit: PAGE,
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

async fn board(store: &Store) -> Result<String, CliError> {
    let mut out = format!("{MARK}\n# Board\n");
    let mut filter = ThreadFilter {
        statuses: ThreadStatus::ALL.to_vec(),
        limit: PAGE,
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
            out += &format!("{}, by {by}, {} UTC\n", facts.join(", "), when(thread.posted_at));
            let most = usize::try_from(thread.count).unwrap_or(usize::MAX);
            for message in Board::messages(store, &thread, 0, most).await? {
                let at = when(message.posted_at);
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
