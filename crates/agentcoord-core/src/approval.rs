//! Approval workflows: an agent waits until people approve an action.

mod record;

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use crate::check;
use crate::error::{Error, Result};
use crate::ids::{Id, IdPrefix};
use crate::limits;
use crate::op::{Blob, Verb, sha256};
use crate::table::Keyed;
use crate::time::WallMs;
use crate::words::words;

pub use record::ApprovalRecord;

words! {
    /// The state of an approval. The last four are final and distinct: a time-out is not a rejection.
    #[derive(PartialOrd, Ord, Serialize, Deserialize)]
    #[serde(rename_all = "snake_case")]
    ApprovalStatus::word, ALL {
        /// Waits for votes.
        Pending = "pending",
        /// Enough people voted yes.
        Approved = "approved",
        /// Enough people voted no.
        Rejected = "rejected",
        /// Not decided in time.
        Expired = "expired",
        /// Cancelled by the requester.
        Cancelled = "cancelled",
    }
}

/// The verdict of a vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    /// Yes.
    Approve,
    /// No.
    Reject,
}

/// Asks people to approve an action.
///
/// # Behavior
/// - `request_with_the_same_key_attaches_again`; with another action it is refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestApproval {
    /// The approval's id, made by the client.
    pub id: Id,
    /// The kind of action, as in "deployment".
    pub action_type: String,
    /// What is to be done, in one paragraph.
    pub description: String,
    /// Votes for yes that are needed.
    pub quorum: u32,
    /// Votes for no that end it.
    pub rejections: u32,
    /// Names of the eligible voters; empty: every person.
    pub eligible: Vec<String>,
    /// Whether every vote must carry a signature.
    pub signed: bool,
    /// Time to decide, in milliseconds from now.
    pub expires_in: u64,
    /// Idempotency key: repeating it attaches to the same approval.
    pub key: Option<String>,
    /// What is approved, as a digest; see [`RequestApproval::seal`].
    pub digest: String,
    /// Whether a payload is stored beside it.
    pub has_payload: bool,
    /// Whether a diff is stored beside it.
    pub has_diff: bool,
    /// JSON text; stored as a blob.
    #[serde(skip)]
    pub payload: Option<String>,
    /// A diff to be shown to the voters; stored as a blob.
    #[serde(skip)]
    pub diff: Option<String>,
}

impl RequestApproval {
    /// Makes a request with defaults: every person may vote, one vote decides, and it expires after an hour.
    #[must_use]
    pub fn new(action_type: impl Into<String>, description: impl Into<String>) -> Self {
        Self {
            id: Id::random(),
            action_type: action_type.into(),
            description: description.into(),
            quorum: 1,
            rejections: 1,
            eligible: Vec::new(),
            signed: false,
            expires_in: limits::APPROVAL_EXPIRY,
            key: None,
            digest: String::new(),
            has_payload: false,
            has_diff: false,
            payload: None,
            diff: None,
        }
    }

    /// Fills the digest (see [`digest`]) and the flags for payload and diff.
    #[must_use]
    pub fn seal(mut self) -> Self {
        self.has_payload = self.payload.is_some();
        self.has_diff = self.diff.is_some();
        let policy = (self.quorum, self.rejections, self.eligible.as_slice());
        let (payload, diff) = (self.payload.as_deref(), self.diff.as_deref());
        self.digest = digest((&self.action_type, &self.description), payload, diff, policy);
        self
    }
}

/// Computes the SHA-256 of an action and its voting policy. A change to either makes another approval.
///
/// `action` is type and description, `policy` is quorum, rejections and eligible people. Each text is preceded by its
/// length as eight bytes. An absent text is eight bytes of ones.
#[must_use]
pub fn digest(
    action: (&str, &str),
    payload: Option<&str>,
    diff: Option<&str>,
    policy: (u32, u32, &[String]),
) -> String {
    let (quorum, rejections, eligible) = policy;
    let mut bytes = Vec::new();
    for part in [Some(action.0), Some(action.1), payload, diff] {
        push(&mut bytes, part);
    }
    bytes.extend_from_slice(&quorum.to_be_bytes());
    bytes.extend_from_slice(&rejections.to_be_bytes());
    for name in eligible {
        push(&mut bytes, Some(name));
    }
    sha256(&bytes)
}

fn push(bytes: &mut Vec<u8>, text: Option<&str>) {
    bytes.extend_from_slice(&text.map_or(u64::MAX, |t| t.len() as u64).to_be_bytes());
    bytes.extend_from_slice(text.unwrap_or_default().as_bytes());
}

impl Verb for RequestApproval {
    const NAME: &'static str = "approval/request";
    type Reply = ApprovalRef;

    fn validate(&self) -> Result<()> {
        check::name("action_type", &self.action_type)?;
        check::line("description", &self.description, limits::NOTE_BYTES)?;
        check::range("quorum", self.quorum.into(), 1, limits::VOTERS as u64)?;
        check::range("rejections", self.rejections.into(), 1, limits::VOTERS as u64)?;
        check::count("eligible", &self.eligible, limits::VOTERS)?;
        self.eligible
            .iter()
            .try_for_each(|name| check::person("eligible", name))?;
        // Such a request could never be approved.
        if !self.eligible.is_empty() && (self.quorum as usize) > self.eligible.len() {
            return Err(Error::invalid(
                "quorum",
                self.quorum.to_string(),
                "at most the number of eligible people",
            ));
        }
        check::duration("timeout", Some(self.expires_in))?;
        check::line_opt("key", self.key.as_deref(), limits::KEY_BYTES)?;
        if self.digest.len() != 64 {
            return Err(Error::invalid("digest", &self.digest, "a sealed request"));
        }
        check::blob("payload", self.payload.as_deref().map(str::as_bytes))?;
        check::blob("diff", self.diff.as_deref().map(str::as_bytes))
    }

    fn blobs(&self) -> Vec<Blob> {
        Blob::of_texts("approval", &self.id, [("payload", &self.payload), ("diff", &self.diff)])
    }
}

/// The outcome of a request, vote or cancel.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApprovalRef {
    /// The approval's short id.
    pub key: String,
    /// Its state now.
    pub status: ApprovalStatus,
    /// True when the idempotency key named an approval that exists already.
    pub duplicate: bool,
}

/// The verdict, with the votes as they were counted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Consumed {
    /// The approval's short id.
    pub key: String,
    /// Its state now.
    pub status: ApprovalStatus,
    /// True when this very call consumed an approved approval. That happens once.
    pub consumed: bool,
    /// The requester.
    pub requested_by: String,
    /// The digest of the action.
    pub digest: String,
    /// The end of the time to decide.
    pub expires_at: WallMs,
    /// The votes so far.
    pub votes: Vec<Vote>,
}

/// A person's vote. The actor must be human.
///
/// # Behavior
/// - `agents_never_vote`; `requester_does_not_vote`; `one_vote_per_person`; `a_decided_approval_stays_decided`;
///   `an_approval_can_demand_signatures`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CastVote {
    /// The approval, as typed.
    pub approval: String,
    /// Yes or no.
    pub verdict: Verdict,
    /// The digest of the action that the voter saw; none: not checked.
    pub digest: Option<String>,
    /// Why.
    pub note: Option<String>,
    /// The voter's signature on the verdict, as armored SSHSIG. The rules only store it. A client that relies on the
    /// vote checks it.
    pub signature: Option<String>,
    /// The audit entry of this vote, as the client encoded it.
    pub audit: String,
}

impl Verb for CastVote {
    const NAME: &'static str = "approval/vote";
    type Reply = ApprovalRef;

    fn validate(&self) -> Result<()> {
        IdPrefix::parse("approval", &self.approval)?;
        check::note_opt("note", self.note.as_deref(), limits::NOTE_BYTES)?;
        if self.verdict == Verdict::Reject && self.note.as_deref().is_none_or(|n| n.trim().is_empty()) {
            return Err(Error::invalid("reason", "nothing", "the reason for the rejection"));
        }
        check::note_opt("signature", self.signature.as_deref(), limits::SIGNATURE_BYTES)?;
        if self.signature.is_some() && self.digest.is_none() {
            return Err(Error::invalid("digest", "nothing", "the digest of the signed action"));
        }
        check::note("audit", &self.audit, limits::BLOB_BYTES)
    }
}

/// Cancels a pending approval. Only its requester may do that.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CancelApproval {
    /// The approval, as typed.
    pub approval: String,
}

impl Verb for CancelApproval {
    const NAME: &'static str = "approval/cancel";
    type Reply = ApprovalRef;

    fn validate(&self) -> Result<()> {
        IdPrefix::parse("approval", &self.approval).map(drop)
    }
}

/// Returns the verdict, and consumes an approved approval, once.
/// Only the requester may call it, in any session, or a caller that names the idempotency key of the request. Others
/// read the approval with [`ApprovalWorkflow::show`].
///
/// # Behavior
/// - `approval_is_consumed_once`; `only_the_requester_consumes_a_verdict`; `expiry_is_not_rejection`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConsumeApproval {
    /// The approval, as typed.
    pub approval: String,
    /// The idempotency key of the request, if the caller knows it.
    pub key: Option<String>,
}

impl Verb for ConsumeApproval {
    const NAME: &'static str = "approval/consume";
    type Reply = Consumed;

    fn validate(&self) -> Result<()> {
        IdPrefix::parse("approval", &self.approval).map(drop)?;
        check::line_opt("key", self.key.as_deref(), limits::KEY_BYTES)
    }
}

/// A vote as it was cast.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Vote {
    /// The voter, `human:<name>`.
    pub by: String,
    /// Yes or no.
    pub verdict: Verdict,
    /// Why.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
    /// When.
    pub at: WallMs,
    /// The voter's signature, as it was given.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub signature: Option<String>,
}

/// An approval.
pub type Approval = Keyed<ApprovalRecord>;

/// An approval with the action's long parts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ApprovalDetail {
    /// The approval.
    pub approval: Approval,
    /// JSON text.
    pub payload: Option<String>,
    /// A diff.
    pub diff: Option<String>,
}

impl ApprovalDetail {
    /// Computes the digest of the stored content. If it differs from the approval's own, the content was changed after
    /// the request.
    #[must_use]
    pub fn digest(&self) -> String {
        let ApprovalRecord {
            action_type,
            description,
            quorum,
            rejections,
            eligible,
            ..
        } = &self.approval.record;
        let policy = (*quorum, *rejections, eligible.as_slice());
        digest(
            (action_type, description),
            self.payload.as_deref(),
            self.diff.as_deref(),
            policy,
        )
    }
}

/// Compares two names, or two principals. ASCII letter case does not matter, so that one person has one vote.
#[must_use]
pub fn same_name(one: &str, other: &str) -> bool {
    one.eq_ignore_ascii_case(other)
}

/// Reads of approvals.
#[async_trait]
pub trait ApprovalWorkflow: Send + Sync {
    /// Returns the approvals in a state, oldest first; none: all.
    async fn list(&self, status: Option<ApprovalStatus>) -> Result<Vec<Approval>>;

    /// Returns an approval by unique id prefix.
    async fn find(&self, id: &IdPrefix) -> Result<Approval>;

    /// Returns an approval with the action's long parts.
    async fn show(&self, id: &IdPrefix) -> Result<ApprovalDetail>;
}
