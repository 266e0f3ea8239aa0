//! The arguments shared by `approve` and `reject`.

use std::path::PathBuf;

use agentcoord::core::approval::Verdict;
use agentcoord::core::ids::IdPrefix;
use agentcoord::core::json::JsonText;
use agentcoord_views::approvals::vote::{View, Voting, cast_votes as cast};
use agentcoord_views::context::Context;
use agentcoord_views::error::CliError;

use crate::terminal::input;

/// Help text shared by both commands.
pub(crate) const PEOPLE_ONLY: &str = "Only people can vote, so this command is refused in an agent's shell, and if \
    the program that made the request has started it. However, any process running as you can get around these \
    checks. To prevent that, require signed votes.";

/// The approvals, the voter, and the signature.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct VoteArgs {
    /// Approval IDs or unique prefixes [default: show each waiting request, and ask]
    #[arg(value_name = "ID")]
    pub(super) ids: Vec<String>,
    /// Vote under this name [default: your login name, or your key's name in the approvers file]
    #[arg(long, value_name = "NAME")]
    pub(super) by: Option<String>,
    /// Only vote if the action's digest (the hash in `approvals show`) starts with this value
    #[arg(long, value_name = "DIGEST", requires = "ids")]
    pub(super) digest: Option<String>,
    /// Sign with this SSH key [env: AGENTCOORD_SIGNING_KEY] [default: whichever of your keys is in the approvers file]
    #[arg(long, value_name = "FILE")]
    pub(super) key: Option<PathBuf>,
    /// Use a signature made elsewhere (see `agentcoord approvals statement`); - reads it from stdin
    #[arg(long, value_name = "FILE", conflicts_with = "key", requires = "ids")]
    pub(super) signature: Option<String>,
}

impl VoteArgs {
    /// Returns the IDs as they were typed.
    pub(crate) fn typed_ids(&self) -> String {
        self.ids.join(" ")
    }

    /// Removes and returns the text that follows the IDs. The first argument is always an ID, and the text starts at
    /// the next one that isn't. A word with no digits, such as `bad`, counts as text even if it's valid hex.
    pub(crate) fn take_trailing_text(&mut self) -> Option<String> {
        let is_id = |word: &String| IdPrefix::parse("id", word).is_ok() && word.contains(|c: char| c.is_ascii_digit());
        let text_start = (1..self.ids.len()).find(|&index| !is_id(&self.ids[index]))?;
        Some(self.ids.split_off(text_start).join(" "))
    }
}

/// Casts a person's vote on each approval that the arguments name.
pub(super) async fn cast_votes(
    context: &Context,
    verdict: Verdict,
    args: VoteArgs,
    note: Option<String>,
    reply: Option<JsonText>,
) -> Result<View, CliError> {
    let voting = Voting {
        signature: args.signature.map(|file| read_signature(context, &file)).transpose()?,
        ids: args.ids,
        by: args.by,
        digest: args.digest,
        key: args.key,
        reply,
    };
    cast(context, verdict, voting, note).await
}

/// Reads the file that `--signature` names, or stdin for `-`.
fn read_signature(context: &Context, file: &str) -> Result<String, CliError> {
    // `text_or_file` only reads a file if the value starts with `@`.
    let source = if file == "-" {
        file.to_owned()
    } else {
        format!("@{file}")
    };
    input::text_or_file(context, "signature", source)
}
