//! How approvals appear in command output, and the exit code for each state.

use agentcoord::approval::approver::Doubt;
use agentcoord::backend::Connection;
use agentcoord::core::approval::{Approval, ApprovalDetail, ApprovalStatus, Verdict, Vote, digest_reply};
use agentcoord::core::json::JsonText;
use agentcoord_util::escape::shorten_principal;
use serde::Serialize;

use super::question::QuestionView;
use crate::error::CliError;
use crate::exit::Exit;
use crate::output::grid::RowKind;
use crate::output::origin::{OriginView, load_titles};
use crate::output::payload::split_payload;
use crate::output::text::{join_nonempty, shorten_digest};
use crate::output::{Grid, Label, Page, Render, Stamp, Tone, ago};

#[derive(Clone, Debug, Serialize)]
pub struct ApprovalView {
    /// The short ID.
    pub id: String,
    action_type: String,
    description: String,
    digest: String,
    pub(super) status: ApprovalStatus,
    requested_by: String,
    requested_at: Stamp,
    expires_at: Stamp,
    quorum: u32,
    rejections: u32,
    eligible: Vec<String>,
    votes: Vec<VoteView>,
    decided_by: Option<String>,
    decided_at: Option<Stamp>,
    note: Option<String>,
    consumed: bool,
    /// The task whose handler has asked.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub task: Option<OriginView>,
    #[serde(skip_serializing_if = "Option::is_none")]
    question: Option<QuestionView>,
    #[serde(flatten)]
    details: Option<ActionDetails>,
}

#[derive(Clone, Debug, Serialize)]
struct VoteView {
    by: String,
    verdict: Verdict,
    note: Option<String>,
    at: Stamp,
    signed: bool,
    refused: Option<String>,
}

/// Fields that lists leave out.
#[derive(Clone, Debug, Serialize)]
struct ActionDetails {
    payload: Option<JsonText>,
    diff: Option<String>,
    /// True if the stored action or reply doesn't match its digest.
    changed: bool,
}

impl VoteView {
    /// Builds the view of a vote. If the vote doesn't count, `doubt` explains why.
    fn new(vote: Vote, doubt: Option<Doubt>) -> Self {
        // An invalid signature must not look like a valid one.
        let signed = vote.signature.is_some() && doubt.is_none();
        let refused = doubt.map(|doubt| doubt.to_string());

        Self {
            by: vote.by,
            verdict: vote.verdict,
            note: vote.note,
            at: Stamp(vote.at),
            signed,
            refused,
        }
    }
}

impl ApprovalView {
    /// Builds the view of an approval, verifying its votes if approvers are configured.
    ///
    /// # Errors
    /// `INVALID` if the list of approvers can't be read.
    pub fn new(connection: &Connection, approval: Approval) -> Result<Self, CliError> {
        // There's one entry per vote, or none if no approvers are configured.
        let mut doubts = connection.doubts(&approval)?.into_iter().flatten();
        let deciding = approval.deciding_vote().cloned();
        let Approval { key, record: approval } = approval;

        let task = approval.origin().map(OriginView::from);
        Ok(Self {
            id: key,
            action_type: approval.action_type,
            description: approval.description,
            digest: approval.digest,
            status: approval.status,
            requested_by: approval.requested_by,
            requested_at: Stamp(approval.requested_at),
            expires_at: Stamp(approval.expires_at),
            quorum: approval.quorum,
            rejections: approval.rejections,
            eligible: approval.eligible,
            votes: approval
                .votes
                .into_iter()
                .map(|vote| VoteView::new(vote, doubts.next().flatten()))
                .collect(),
            decided_by: deciding.as_ref().map(|vote| vote.by.clone()),
            decided_at: approval.decided_at.map(Stamp),
            note: deciding.and_then(|vote| vote.note),
            consumed: approval.consumed_at.is_some(),
            task,
            question: approval.question.map(QuestionView::from),
            details: None,
        })
    }

    /// Builds the view of an approval, including the exact action.
    ///
    /// # Errors
    /// See [`ApprovalView::new`].
    pub async fn with_action(connection: &Connection, detail: ApprovalDetail) -> Result<Self, CliError> {
        let voted_reply = detail.approval.votes.last().and_then(|vote| vote.reply_digest.clone());
        let changed =
            detail.digest() != detail.approval.digest || detail.reply.as_deref().map(digest_reply) != voted_reply;
        let question = QuestionView::read(&connection.store().await?, &detail).await?;
        let details = ActionDetails {
            payload: detail.payload.as_deref().map(JsonText::parse_or_quote),
            diff: detail.diff,
            changed,
        };

        let mut view = Self::new(connection, detail.approval)?;
        view.details = Some(details);
        view.question = question;
        load_titles(connection, Vec::from_iter(&mut view.task)).await?;
        Ok(view)
    }

    /// Returns the number of valid approving votes and the quorum, as in `1 of 2`.
    fn format_tally(&self) -> String {
        format!("{} of {}", self.count_approving(), self.quorum)
    }

    fn count_approving(&self) -> usize {
        let votes = self.votes.iter();
        votes
            .filter(|vote| vote.verdict == Verdict::Approve && vote.refused.is_none())
            .count()
    }

    /// Returns the state, and whether the approval was used.
    pub(super) fn describe_status(&self) -> String {
        let used = if self.consumed { ", used" } else { "" };
        format!("{}{used}", self.status.word())
    }

    /// Prints the exact action that people are voting on.
    pub fn print_action(&self, page: &mut Page) {
        page.set_state(self.status.word());
        page.fields([
            (Label::Id("id"), Some(self.id.clone())),
            (Label::Plain("action"), Some(self.action_type.clone())),
            (Label::Subject("what"), Some(self.description.clone())),
            (
                Label::Plain("kind"),
                self.question
                    .as_ref()
                    .map(|_| "a question, which takes a reply".to_owned()),
            ),
            (Label::Task("task"), self.task.as_ref().map(OriginView::label)),
            (
                Label::Plain("asked by"),
                Some(format!("{}, {}", self.requested_by, ago(self.requested_at))),
            ),
            (Label::Argument("digest"), Some(shorten_digest(&self.digest).to_owned())),
        ]);

        let Some(details) = &self.details else { return };
        if details.changed {
            page.toned(
                Tone::Bad,
                "changed: the stored action does not match its digest; do not approve it",
            );
        }
        if let Some(payload) = &details.payload {
            print_json(page.payload_heading(), payload, page);
        }
        if let Some(diff) = &details.diff {
            page.gap();
            page.line("diff");
            page.diff(diff, 2);
        }
        if let Some(question) = &self.question {
            question.print(self.status, details.payload.as_ref(), page);
        }
    }

    pub(super) fn print_votes(&self, page: &mut Page) {
        let pending = self.status == ApprovalStatus::Pending;
        let eligible = join_nonempty(&self.eligible);
        let votes = if self.quorum == 1 && self.count_approving() == 0 {
            Label::Implied
        } else {
            Label::Plain
        };
        page.fields([
            (Label::Status("status"), Some(self.describe_status())),
            (votes("votes"), Some(self.format_tally())),
            (Label::Plain("may vote"), eligible),
            (Label::Plain("expires"), pending.then(|| self.expires_at.ahead())),
            (Label::Plain("decided"), self.decided_at.map(ago)),
        ]);

        for vote in &self.votes {
            let verdict = match vote.verdict {
                Verdict::Approve => "yes",
                Verdict::Reject => "no",
            };
            let note = vote.note.as_ref().map(|note| format!(": {note}")).unwrap_or_default();
            let signed = if vote.signed { ", signed" } else { "" };

            page.line(format!("  {verdict} from {}, {}{signed}{note}", vote.by, ago(vote.at)));
            if let Some(refused) = &vote.refused {
                page.toned(Tone::Bad, format!("    does not count: {refused}"));
            }
        }
    }

    fn exit(&self) -> Exit {
        match self.status {
            // Only "approved" counts as success, so that `approvals request ... && deploy` is safe.
            ApprovalStatus::Approved => Exit::Done,
            ApprovalStatus::Rejected => Exit::Refused,
            ApprovalStatus::Pending => Exit::Nothing,
            ApprovalStatus::Expired | ApprovalStatus::Cancelled => Exit::Expired,
        }
    }
}

/// Prints a payload or a reply. The long strings in an object or array are moved below it, so that they can be read line
/// by line.
pub(super) fn print_json(heading: &str, value: &JsonText, page: &mut Page) {
    page.gap();
    page.line(heading);
    if let Some(text) = value.to_text() {
        page.draft(&text, 2);
        return;
    }

    let split = split_payload(value);
    page.block(split.outline, 2);
    for (name, text) in split.texts {
        page.gap();
        page.line(format!("{heading}, {name}"));
        page.draft(&text, 2);
    }
}

/// Builds a table of approvals. It leaves out what most of them have in common: that they're pending, were requested by
/// an agent, and need only one vote.
pub fn build_grid(items: &[ApprovalView]) -> Grid {
    let header = [
        "ID", "STATUS", "ACTION", "WHAT", "TASK", "ASKED BY", "AGE", "VOTES", "EXPIRES",
    ];
    let mut grid = Grid::new(header).prose(["WHAT", "TASK"]);

    for approval in items {
        let pending = approval.status == ApprovalStatus::Pending;
        let cells = [
            approval.id.clone(),
            // Empty columns are hidden.
            match (pending, &approval.question) {
                (true, None) => String::new(),
                (true, Some(_)) => "question".to_owned(),
                (false, _) => approval.describe_status(),
            },
            approval.action_type.clone(),
            approval.description.clone(),
            approval.task.as_ref().map(OriginView::label).unwrap_or_default(),
            shorten_principal(&approval.requested_by).to_owned(),
            ago(approval.requested_at),
            if approval.quorum > 1 {
                approval.format_tally()
            } else {
                String::new()
            },
            if pending {
                approval.expires_at.ahead()
            } else {
                String::new()
            },
        ];

        let tone = if pending { Tone::Warn } else { Tone::Plain };
        grid.row(tone, cells)
            .about(RowKind::Approval, &approval.id, approval.status.word());
    }
    grid
}

/// Why a command is printing an approval.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Purpose {
    /// To display it. The exit code only indicates that the command worked.
    Display,
    /// To report the verdict, which determines the exit code.
    Verdict,
    /// To report that an earlier call has consumed the approval.
    AlreadyUsed,
}

#[derive(Debug, Serialize)]
pub struct OneApproval {
    approval: ApprovalView,
    #[serde(skip)]
    purpose: Purpose,
}

impl OneApproval {
    /// Returns an approval for display.
    ///
    /// # Errors
    /// See [`ApprovalView::new`].
    pub(super) async fn for_display(connection: &Connection, detail: ApprovalDetail) -> Result<Self, CliError> {
        Ok(Self {
            approval: ApprovalView::with_action(connection, detail).await?,
            purpose: Purpose::Display,
        })
    }

    /// Returns the outcome of a wait. `was_consumed` is true if this call consumed the approval.
    ///
    /// # Errors
    /// See [`ApprovalView::new`].
    pub async fn for_verdict(
        connection: &Connection,
        detail: ApprovalDetail,
        was_consumed: bool,
    ) -> Result<Self, CliError> {
        // Only a granted approval can be used up. A rejection is reported to every call.
        let is_used_up = !was_consumed && detail.approval.status == ApprovalStatus::Approved;
        let purpose = if is_used_up {
            Purpose::AlreadyUsed
        } else {
            Purpose::Verdict
        };

        let approval = ApprovalView::with_action(connection, detail).await?;
        Ok(Self { approval, purpose })
    }
}

impl Render for OneApproval {
    fn digest(&self) -> Option<String> {
        Some(shorten_digest(&self.approval.digest).to_owned())
    }

    fn table(&self, page: &mut Page) {
        let approval = &self.approval;
        if self.purpose == Purpose::Display {
            approval.print_action(page);
            page.gap();
            approval.print_votes(page);
            if approval.question.is_some() && approval.status == ApprovalStatus::Pending {
                let command = format!("agentcoord approve {} --edit, or --reply JSON", approval.id);
                page.command_hint("To reply", &command);
            }
            return;
        }

        let by = approval
            .decided_by
            .as_ref()
            .map(|by| format!(" by {by}"))
            .unwrap_or_default();
        let note = approval
            .note
            .as_ref()
            .map(|note| format!(": {note}"))
            .unwrap_or_default();
        page.line(format!("{}  {}{by}{note}", approval.id, approval.status.word()));

        if self.purpose == Purpose::AlreadyUsed {
            page.line("this approval has already been used; each approval covers one action");
        }
        if approval.status == ApprovalStatus::Pending {
            // Only the requester sees this, and a model tends to run whichever command it's shown.
            page.line(format!(
                "wait for a person to decide   agentcoord approvals wait {} --wait 5m",
                approval.id
            ));
        }
    }

    fn ids(&self) -> Vec<String> {
        vec![self.approval.id.clone()]
    }

    fn exit(&self) -> Exit {
        match self.purpose {
            Purpose::Display => Exit::Done,
            Purpose::Verdict => self.approval.exit(),
            // `approvals wait ID && deploy` must deploy only once, no matter how often it's run.
            Purpose::AlreadyUsed => Exit::Refused,
        }
    }
}
