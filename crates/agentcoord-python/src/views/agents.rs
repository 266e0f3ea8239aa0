//! A read-only view of the agent registry.

use std::time::Duration;

use agentcoord::core::agent::{Agent, AgentState, Suspect, Suspicion};
use pyo3::prelude::*;

use crate::call::Call;
use crate::convert::{moment, seconds};
use crate::interpreter::to_object;
use crate::record::{Object, fields, list_of, record};
use crate::session::Session;

/// Reads agents.
#[pyclass(frozen, module = "agentcoord._native")]
pub(crate) struct Agents {
    session: Py<Session>,
}

#[pymethods]
impl Agents {
    #[new]
    fn new(py: Python<'_>, session: Py<Session>) -> PyResult<Py<Self>> {
        to_object(py, Self { session })
    }

    fn list(&self, py: Python<'_>, include_gone: bool) -> PyResult<Call> {
        let client = self.session.get().client(py)?;
        let work = async move { Ok(client.store().await?.agents().list(include_gone).await?) };
        Ok(Call::with_conversion(work, |py, agents| {
            list_of(py, agents, agent_record)
        }))
    }

    fn get(&self, py: Python<'_>, name: String) -> PyResult<Call> {
        let client = self.session.get().client(py)?;
        let work = async move { Ok(client.store().await?.agents().find(&name).await?) };
        Ok(Call::with_conversion(work, agent_record))
    }

    fn hung(&self, py: Python<'_>, threshold: f64) -> PyResult<Call> {
        let client = self.session.get().client(py)?;
        let work = async move { Ok(client.hung(seconds("threshold", threshold)?).await?) };
        Ok(Call::with_conversion(work, |py, hung| list_of(py, hung, hung_record)))
    }
}

fn agent_record(py: Python<'_>, agent: Agent) -> PyResult<Object> {
    let state = match agent.state {
        AgentState::Active => "active",
        AgentState::Idle => "idle",
        AgentState::Waiting => "waiting",
        AgentState::Busy => "busy",
        AgentState::Stuck => "stuck",
        AgentState::Silent => "silent",
        AgentState::Gone => "gone",
    };

    let fields = fields!(
        py,
        id = agent.key,
        name = agent.name,
        role = agent.role,
        state = state,
        working_on = agent.working_on,
        waiting_for = agent.waiting_for,
        busy_for = agent.busy_for.map(|left| Duration::from_millis(left).as_secs_f64()),
        capabilities = agent.capabilities,
        host = agent.host,
        locks = agent.locks.iter().map(ToString::to_string).collect::<Vec<_>>(),
        claimed_tasks = agent.tasks,
        started_at = moment(agent.started_at),
        last_heartbeat = moment(agent.last_heartbeat),
        last_progress = moment(agent.last_progress),
    );
    record("AgentInfo", &fields)
}

fn hung_record(py: Python<'_>, suspect: Suspect) -> PyResult<Object> {
    let verdict = match suspect.verdict {
        Suspicion::Silent => "silent",
        Suspicion::Stuck => "stuck",
    };

    let agent = agent_record(py, suspect.agent)?;
    record(
        "HungAgent",
        &fields!(py, agent = agent, verdict = verdict, evidence = suspect.evidence),
    )
}
