//! A requested approval.

use std::path::PathBuf;
use std::sync::Arc;

use agentcoord::Error;
use agentcoord::approval::approver::Approvers;
use agentcoord::approval::{ApprovalStatus, Decision};
use pyo3::IntoPyObjectExt;
use pyo3::prelude::*;

use crate::call::Call;
use crate::closing::OpenSession;
use crate::runtime::Owned;
use crate::writer::Writer;

/// Checks the files that list the approvers' keys, so that a mistake shows up before anyone is asked to vote.
pub(crate) fn read_approvers(
    allowed: Option<PathBuf>,
    revoked: Option<PathBuf>,
) -> agentcoord::Result<Option<Approvers>> {
    let Some(allowed) = allowed else {
        return match revoked {
            Some(path) => Err(Error::invalid(
                "revoked_approvers",
                path.display().to_string(),
                "`approvers` to be set as well",
            )),
            None => Ok(None),
        };
    };

    let approvers = Approvers {
        allowed_signers: allowed.into(),
        revoked_keys: revoked.map(Into::into),
    };
    approvers.read()?;
    Ok(Some(approvers))
}

/// Cancels one of the agent's own requests.
pub(crate) fn cancel(writer: Writer, id: String) -> Call {
    writer.call(move |client| async move { Ok(client.approval(id).cancel().await?) })
}

/// A requested approval. It outlives the session.
#[pyclass(frozen, module = "agentcoord._native")]
pub(crate) struct Approval {
    approval: Owned<Arc<agentcoord::approval::Approval>>,
    open: Owned<Arc<OpenSession>>,
    #[pyo3(get)]
    id: String,
}

impl Approval {
    pub(crate) fn new(approval: agentcoord::approval::Approval, open: Arc<OpenSession>) -> Self {
        Self {
            id: approval.id().to_owned(),
            approval: Owned::new(Arc::new(approval)),
            open: Owned::new(open),
        }
    }
}

#[pymethods]
impl Approval {
    fn cancel(&self, py: Python<'_>) -> PyResult<Call> {
        Ok(cancel(Writer::new(py, self.open.get(py)?)?, self.id.clone()))
    }

    /// Waits for the decision, and returns its status, the person who cast the deciding vote, and their note.
    fn decision(&self, py: Python<'_>, wait: f64, cancels_handlers: bool) -> PyResult<Call> {
        let approval = Arc::clone(self.approval.get(py)?);
        let writer = Writer::new(py, self.open.get(py)?)?;
        let handler_claim = writer.handler_claim.clone();
        let decision = writer.send(wait, move |client, wait| async move {
            let approval = approval.with_client(client);
            let answer = approval.unreported_decision(wait).await?;
            let vote = if answer.consumed || answer.status == ApprovalStatus::Pending {
                None
            } else {
                approval.look().await?.deciding_vote().cloned()
            };
            Ok((approval, answer, vote))
        });

        // A handler that has lost its task mustn't use up the approval that the next attempt is waiting for.
        let wait = async move {
            match handler_claim {
                Some(claim) if !cancels_handlers => tokio::select! {
                    biased;
                    error = claim.lost() => Err(error.into()),
                    decision = decision => decision,
                },
                _ => decision.await,
            }
        };

        // A finished call can still be cancelled, so the approval only counts as used once Python takes the result.
        Ok(Call::with_conversion(wait, |py, (approval, answer, vote)| {
            let word = match approval.report(answer) {
                Decision::Approved => "approved",
                Decision::ConsumedBefore => "used",
                Decision::Rejected => "rejected",
                Decision::Expired => "expired",
                Decision::Cancelled => "cancelled",
                Decision::Pending => "pending",
            };
            let (by, note) = vote.map(|vote| (vote.by, vote.note)).unzip();
            (word, by, note.flatten()).into_py_any(py)
        }))
    }
}
