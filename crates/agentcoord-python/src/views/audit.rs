//! A view of the audit log.

use agentcoord::audit::{self, Entry, Report};
use agentcoord::core::audit::AuditEntry;
use pyo3::prelude::*;

use super::paging::parse_limit;
use crate::call::Call;
use crate::convert::{moment, not_negative};
use crate::error::raise;
use crate::interpreter::to_object;
use crate::record::{Object, fields, list_of, record};
use crate::session::Session;

/// Reads and verifies the audit log.
#[pyclass(frozen, module = "agentcoord._native")]
pub(crate) struct Audit {
    session: Py<Session>,
}

#[pymethods]
impl Audit {
    #[new]
    fn new(py: Python<'_>, session: Py<Session>) -> PyResult<Py<Self>> {
        to_object(py, Self { session })
    }

    fn read(&self, py: Python<'_>, after: i64, limit: Option<i64>) -> PyResult<Call> {
        let client = self.session.get().client(py)?;
        let work = async move {
            let after = not_negative("after", after)?;
            let limit = parse_limit(limit)?;
            Ok(client.store().await?.audit().read(after, limit).await?.items)
        };
        Ok(Call::with_conversion(work, |py, entries| {
            list_of(py, entries, entry_record)
        }))
    }

    fn verify(&self, py: Python<'_>) -> PyResult<Call> {
        let client = self.session.get().client(py)?;
        let work = async move { Ok(audit::verify(client.connection(), Vec::new(), |_| {}).await?) };
        Ok(Call::with_conversion(work, report_record))
    }
}

fn entry_record(py: Python<'_>, stored: AuditEntry) -> PyResult<Object> {
    let entry = Entry::decode(&stored.entry).map_err(|error| raise(py, error))?;
    let details = entry.details.map(|details| details.to_string());

    let fields = fields!(
        py,
        number = stored.seq,
        at = moment(stored.at),
        agent = entry.agent,
        decision_type = entry.decision_type,
        context = entry.context,
        reason = entry.reason,
        details = details,
    );
    record("AuditEntry", &fields)
}

fn report_record(py: Python<'_>, report: Report) -> PyResult<Object> {
    let fields = fields!(
        py,
        is_valid = report.finding.is_none(),
        entries = report.extent.entries,
        problem = report.finding.map(|finding| finding.to_string()),
    );
    record("AuditReport", &fields)
}
