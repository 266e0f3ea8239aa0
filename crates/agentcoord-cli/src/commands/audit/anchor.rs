//! `audit anchor`: stores the log's latest hash outside the backend.

use std::path::PathBuf;

use agentcoord::audit;
use agentcoord::core::audit::chain::Head;
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;
use agentcoord_views::output::{Fact, Tone};

use super::anchors::{self, NOTES_REF};

/// Where to store the anchor.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Append the anchor to this file, or pass `-` to only print it
    #[arg(value_name = "FILE", required_unless_present = "git")]
    file: Option<PathBuf>,
    /// Append the anchor to a git note on the current commit, in refs/notes/agentcoord-audit
    #[arg(long, conflicts_with = "file")]
    git: bool,
}

/// Seals the log and anchors it.
///
/// # Errors
/// `INVALID` if the file can't be written; `GIT` if there's no commit to attach a note to.
pub(crate) async fn run(context: &Context, args: Args) -> Result<Fact, CliError> {
    let anchor = audit::anchor(context.long_lived_connection().await?).await?;
    let line = anchor.to_string();

    let place = match &args.file {
        Some(file) if file.as_os_str() == "-" => None,
        Some(file) => Some(anchors::append_to_file(&context.settings().cwd.join(file), &line)?),
        None => Some(anchors::append_to_note(&context.settings().root, &line)?),
    };

    let Head { seq, hash } = anchor.head;
    let data = [
        ("seq", seq.into()),
        ("hash", hash.to_string().into()),
        ("anchor", line.as_str().into()),
        ("place", place.into()),
    ];
    let answer = Fact::new(&line, &line, data);

    if !args.git {
        return Ok(answer);
    }
    let hint = format!("to store it on the remote too   git push origin {NOTES_REF}");
    Ok(answer.with_last(Tone::Faint, hint))
}
