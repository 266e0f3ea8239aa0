//! Voting logic shared by `approve` and `reject`.

use std::path::PathBuf;

use agentcoord::core::approval::{ApprovalDetail, ApprovalStatus, Verdict};
use agentcoord::core::ids::IdPrefix;
use agentcoord::settings::keys::APPROVERS;
use agentcoord::{Ballot, Error, Noun};
use agentcoord_caller::{person_name, require_person};
use serde::Serialize;

use super::lookup::find_approval;
use super::signing::Key;
use super::view::ApprovalView;
use crate::context::{Context, input};
use crate::error::CliError;
use crate::output::{Page, Render, items};

/// Help text shared by both commands.
pub(crate) const PEOPLE_ONLY: &str = "Only people can vote, so this command is refused in an agent's shell. However, \
    any process running as you can get around this check by changing its environment. To prevent that, \
    require signed votes.";

/// The approvals, the voter, and the signature.
#[derive(Debug, clap::Args)]
pub(crate) struct Voting {
    /// Approval IDs or unique prefixes
    #[arg(required = true, value_name = "ID")]
    ids: Vec<String>,
    /// Vote under this name [default: your login name, or your key's name in the approvers file]
    #[arg(long, value_name = "NAME")]
    by: Option<String>,
    /// Only vote if the action's digest (the hash in `approvals show`) starts with this value
    #[arg(long, value_name = "DIGEST")]
    digest: Option<String>,
    /// Sign with this SSH key [env: AGENTCOORD_SIGNING_KEY] [default: whichever of your keys is in the approvers file]
    #[arg(long, value_name = "FILE")]
    key: Option<PathBuf>,
    /// Use a signature made elsewhere (see `agentcoord approvals statement`); - reads it from stdin
    #[arg(long, value_name = "FILE", conflicts_with = "key")]
    signature: Option<String>,
}

impl Voting {
    /// Returns the IDs as they were typed.
    pub(crate) fn ids(&self) -> String {
        self.ids.join(" ")
    }

    /// Removes and returns the text that follows the IDs. The first argument is always an ID, and the text starts at
    /// the next one that isn't. A word with no digits, such as `bad`, counts as text even if it's valid hex.
    pub(crate) fn words_after_ids(&mut self) -> Option<String> {
        let is_id = |word: &String| IdPrefix::parse("id", word).is_ok() && word.contains(|c: char| c.is_ascii_digit());
        let first = self.ids.iter().skip(1).position(|word| !is_id(word))?;
        Some(self.ids.split_off(first + 1).join(" "))
    }
}

#[derive(Debug, Serialize)]
pub(crate) struct View {
    items: Vec<ApprovalView>,
}

impl Render for View {
    fn table(&self, page: &mut Page) {
        for approval in &self.items {
            page.gap();
            approval.action(page);
            page.gap();
            approval.state(page);
        }
    }

    items!(|approval| approval.id.clone());
}

/// Casts a person's vote on each approval.
///
/// # Errors
/// `HUMANS_ONLY` in an agent's shell, `WRONG_STATE` if an approval is already decided, `NO_KEY` if no key belongs to an
/// approver, or `REFUSED` for the voter's own request or a vote that wouldn't count.
pub(crate) async fn cast(
    context: &Context,
    verdict: Verdict,
    voting: Voting,
    note: Option<String>,
) -> Result<View, CliError> {
    let verb = match verdict {
        Verdict::Approve => "approve",
        Verdict::Reject => "reject",
    };
    let checked = context.settings().value(APPROVERS).is_some();
    // A signature made elsewhere identifies a person, but only if it's verified.
    if voting.signature.is_none() || !checked {
        require_person(context.settings(), verb)?;
    }
    let name = person_name(voting.by.as_deref(), context.environment())?;
    // Look up all the approvals first, so that no votes are cast if one ID is mistyped. Each vote carries the digest we
    // read here, and is refused if the ID refers to a different action by then.
    let seen = look_up(context, &voting).await?;
    // This option takes a file name, but `text_or_file` only reads a file if the value starts with `@`.
    let file = voting
        .signature
        .as_ref()
        .map(|file| if file == "-" { file.clone() } else { format!("@{file}") });
    let made = file
        .map(|file| input::text_or_file(context, "signature", file))
        .transpose()?;
    let (key, name) = if made.is_some() {
        (None, name)
    } else {
        signer(context, &voting, name, &seen).await?
    };
    let connection = context.connection().await?;
    let mut items: Vec<ApprovalView> = Vec::new();
    for detail in seen {
        let approval = &detail.approval;
        let statement = agentcoord::approver::statement(connection.namespace(), approval, verdict);
        let vote = async {
            let signed = key.as_ref().map(|key| key.sign(&statement)).transpose()?;
            let ballot = Ballot {
                verdict,
                note: note.clone(),
                signature: signed.or_else(|| made.clone()),
            };
            Ok::<_, CliError>(connection.vote(&name, approval, ballot).await?)
        };
        if let Err(error) = vote.await {
            // The earlier votes have been counted, and repeating them would be refused.
            let done: Vec<&str> = items.iter().map(|approval| approval.id.as_str()).collect();
            if done.is_empty() {
                return Err(error);
            }
            let message = format!(
                "{} (your votes on these were counted: {})",
                error.message,
                done.join(", ")
            );
            return Err(CliError { message, ..error });
        }
        items.push(ApprovalView::whole(
            connection,
            find_approval(context, &approval.key).await?,
        )?);
    }
    Ok(View { items })
}

/// Returns the approvals to vote on, without duplicates.
async fn look_up(context: &Context, voting: &Voting) -> Result<Vec<ApprovalDetail>, CliError> {
    let mut seen: Vec<ApprovalDetail> = Vec::new();
    for id in &voting.ids {
        let detail = find_approval(context, id).await?;
        let approval = &detail.approval;
        if approval.status != ApprovalStatus::Pending {
            let (id, actual) = (approval.key.clone(), approval.status.word().to_owned());
            let expected = ApprovalStatus::Pending.word().to_owned();
            return Err(Error::WrongState {
                noun: Noun::Approval,
                id,
                actual,
                expected,
            }
            .into());
        }
        let expected = voting.digest.as_deref().unwrap_or_default();
        // The second condition catches a stored action that was changed after the request. Without it, the person would
        // be voting on something other than what they read.
        if !approval.digest.starts_with(expected) || detail.digest() != approval.digest {
            let reason = format!(
                "the digest doesn't match approval request {}; review it again",
                approval.key
            );
            return Err(Error::Refused {
                policy: "digest_mismatch",
                reason,
            }
            .into());
        }
        if seen.iter().all(|other| other.approval.key != approval.key) {
            seen.push(detail);
        }
    }
    if seen.len() > 1 && (voting.signature.is_some() || voting.digest.is_some()) {
        return Err(CliError::invalid(
            "--signature and --digest apply to one approval; vote on one at a time",
        ));
    }
    Ok(seen)
}

/// Returns the key to sign the votes with, if they need signing, and the voter's name.
async fn signer(
    context: &Context,
    voting: &Voting,
    name: String,
    seen: &[ApprovalDetail],
) -> Result<(Option<Key>, String), CliError> {
    let approvers = context.connection().await?.config().approvers.as_ref();
    // The requester may have approvers that this machine doesn't know about, in which case only signed votes count.
    let is_demanded = seen.iter().any(|detail| detail.approval.signed == Some(true));
    if approvers.is_none() && voting.key.is_none() && !is_demanded {
        return Ok((None, name));
    }
    let roll = approvers.map(agentcoord::Approvers::read).transpose()?;
    let (key, name) = Key::find(
        context.settings(),
        voting.key.as_deref(),
        roll.as_ref(),
        &name,
        voting.by.is_some(),
    )?;
    Ok((Some(key), name))
}
