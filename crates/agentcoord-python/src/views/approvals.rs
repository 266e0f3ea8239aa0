//! Reads approvals, and records votes.

use agentcoord::approval::Ballot;
use agentcoord::core::approval::{Approval, ApprovalDetail, ApprovalStatus, Verdict, Vote};
use agentcoord::core::ids::IdPrefix;
use agentcoord::{CoordinationClient, Error};
use pyo3::prelude::*;
use pyo3::types::PyDict;

use crate::approval::cancel;
use crate::call::Call;
use crate::convert::moment;
use crate::interpreter::to_object;
use crate::record::{Object, fields, list_of, record};
use crate::session::Session;

/// The workspace's approvals.
#[pyclass(frozen, module = "agentcoord._native")]
pub(crate) struct Approvals {
    session: Py<Session>,
}

#[pymethods]
impl Approvals {
    #[new]
    fn new(py: Python<'_>, session: Py<Session>) -> PyResult<Py<Self>> {
        to_object(py, Self { session })
    }

    fn list(&self, py: Python<'_>, status: Option<String>) -> PyResult<Call> {
        let client = self.session.get().client(py)?;
        let work = async move {
            let status = status.as_deref().map(parse_status).transpose()?;
            Ok(client.store().await?.approvals().list(status).await?)
        };
        Ok(Call::with_conversion(work, |py, approvals| {
            list_of(py, approvals, approval_record)
        }))
    }

    fn get(&self, py: Python<'_>, id: String) -> PyResult<Call> {
        let client = self.session.get().client(py)?;
        let work = async move {
            let id = IdPrefix::parse("approval", &id)?;
            Ok(client.store().await?.approvals().show(&id).await?)
        };
        Ok(Call::with_conversion(work, detail_record))
    }

    /// Returns the approval's status after the vote.
    #[expect(clippy::too_many_arguments, reason = "they are keywords in Python")]
    #[pyo3(signature = (id, verdict, *, by, note, signature, reply))]
    fn vote(
        &self,
        py: Python<'_>,
        id: String,
        verdict: String,
        by: String,
        note: Option<String>,
        signature: Option<String>,
        reply: Option<String>,
    ) -> PyResult<Call> {
        let client = self.session.get().client(py)?;
        Ok(Call::new(async move {
            let ballot = Ballot {
                verdict: parse_verdict(&verdict)?,
                note,
                signature,
                reply,
            };
            let approval = find_approval(&client, &id).await?;
            let outcome = client.connection().vote(&by, &approval, ballot).await;
            Ok(outcome.map_err(name_note_argument)?.status.word())
        }))
    }

    fn statement(&self, py: Python<'_>, id: String, verdict: String, reply: Option<String>) -> PyResult<Call> {
        let client = self.session.get().client(py)?;
        Ok(Call::new(async move {
            let approval = find_approval(&client, &id).await?;
            let ballot = Ballot {
                verdict: parse_verdict(&verdict)?,
                reply,
                ..Ballot::approve()
            };
            Ok(ballot.statement(client.connection().namespace(), &approval))
        }))
    }

    fn cancel(&self, py: Python<'_>, id: String) -> PyResult<Call> {
        Ok(cancel(self.session.get().writer(py)?, id))
    }
}

async fn find_approval(client: &CoordinationClient, id: &str) -> agentcoord::Result<Approval> {
    let id = IdPrefix::parse("approval", id)?;
    client.store().await?.approvals().find(&id).await
}

fn parse_verdict(word: &str) -> agentcoord::Result<Verdict> {
    match word {
        "approve" => Ok(Verdict::Approve),
        "reject" => Ok(Verdict::Reject),
        _ => Err(Error::invalid("verdict", word, "approve or reject")),
    }
}

fn parse_status(word: &str) -> agentcoord::Result<ApprovalStatus> {
    let all = ApprovalStatus::ALL;
    all.into_iter().find(|status| status.word() == word).ok_or_else(|| {
        Error::invalid(
            "status",
            word,
            format!("one of {}", all.map(ApprovalStatus::word).join(", ")),
        )
    })
}

fn approval_fields(py: Python<'_>, Approval { key, record: approval }: Approval) -> PyResult<Bound<'_, PyDict>> {
    Ok(fields!(
        py,
        id = key,
        action_type = approval.action_type,
        description = approval.description,
        status = approval.status.word(),
        requested_by = approval.requested_by,
        requested_at = moment(approval.requested_at),
        expires_at = moment(approval.expires_at),
        task_id = approval.parent,
        quorum = approval.quorum,
        is_question = approval.question.is_some(),
        problem = approval.question.and_then(|question| question.problem),
        votes = list_of(py, approval.votes, vote_record)?,
    ))
}

fn approval_record(py: Python<'_>, approval: Approval) -> PyResult<Object> {
    record("ApprovalInfo", &approval_fields(py, approval)?)
}

fn detail_record(py: Python<'_>, detail: ApprovalDetail) -> PyResult<Object> {
    let fields = fields!(
        py,
        payload = detail.payload,
        diff = detail.diff,
        schema = detail.schema,
        reply = detail.reply
    );
    fields.update(approval_fields(py, detail.approval)?.as_mapping())?;
    record("ApprovalDetail", &fields)
}

pub(crate) fn vote_record(py: Python<'_>, vote: Vote) -> PyResult<Object> {
    let verdict = match vote.verdict {
        Verdict::Approve => "approve",
        Verdict::Reject => "reject",
    };
    record(
        "Vote",
        &fields!(
            py,
            by = vote.by,
            verdict = verdict,
            note = vote.note,
            at = moment(vote.at)
        ),
    )
}

/// Says which argument holds a vote's reason. The field keeps its released name, because programs may compare it.
fn name_note_argument(error: Error) -> Error {
    match error {
        Error::Invalid { field: "reason", .. } => Error::missing("reason", "some text in the `note` argument"),
        other => other,
    }
}
