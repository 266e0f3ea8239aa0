//! The workspace's events, as a stream that Python reads.

use std::collections::HashMap;
use std::sync::Arc;

use agentcoord::core::ids::{Csn, Id};
use agentcoord::core::op::{Actor, decode};
use agentcoord::core::principal::Principal;
use agentcoord::core::record::{Event, Image, SessionRecord};
use agentcoord::core::table::Table;
use agentcoord::messaging::{StreamItem, Updates};
use agentcoord::session::ReopeningClient;
use agentcoord::{CoordinationClient, Error, Result};
use pyo3::prelude::*;
use tokio::sync::Mutex;

use crate::call::Call;
use crate::convert::{moment, not_negative, time_limit};
use crate::error::ended;
use crate::interpreter::without_collector;
use crate::record::{Object, fields, list_of, record};
use crate::runtime::Owned;
use crate::session::Session;

/// The cache of agent names is cleared at this size, since a stream can run for weeks.
const MAX_NAMES: usize = 10_000;

/// Starts following the events after number `since`, or from now on.
#[pyfunction]
pub(crate) fn follow_events(py: Python<'_>, session: &Session, since: Option<i64>) -> PyResult<Call> {
    let client = session.waiting_client(py)?;
    let sessions = session.usable(py)?.sessions.clone();
    Ok(Call::new(async move {
        let since = since.map(|number| not_negative("since", number)).transpose()?;
        let reader = Reader {
            updates: client.events(since.map(Csn)).await?,
            client,
            next: None,
            names: HashMap::new(),
        };
        Ok(Events {
            stream: Owned::new((sessions, Arc::new(Mutex::new(reader)))),
        })
    }))
}

struct Reader {
    client: CoordinationClient,
    updates: Updates<StreamItem>,
    /// The item that Python takes next. It stays here until then, so a cancelled wait loses nothing.
    next: Option<StreamItem>,
    /// The agent of each session, as `agent:NAME`.
    names: HashMap<Id, String>,
}

impl Reader {
    /// Looks up who caused the next event.
    async fn resolve_actor(&mut self) -> Result<()> {
        let Some(StreamItem::Event(event)) = &self.next else {
            return Ok(());
        };
        let Actor::Session(session) = &event.actor else {
            return Ok(());
        };
        if self.names.contains_key(session) {
            return Ok(());
        }

        let store = self.client.store().await?;
        let mut stored = store.engine().fetch(Table::Session, &[session.to_string()]).await?;
        if let Some(bytes) = stored.pop().flatten() {
            let record: SessionRecord = decode(&bytes, "session")?;
            if self.names.len() >= MAX_NAMES {
                self.names.clear();
            }
            self.names
                .insert(session.clone(), Principal::Agent(&record.name).to_string());
        }
        Ok(())
    }

    fn to_record(&self, py: Python<'_>, event: Event) -> PyResult<Object> {
        let by = match &event.actor {
            Actor::Session(id) => self.names.get(id).cloned().unwrap_or_else(|| format!("session:{id}")),
            Actor::Human(name) => Principal::Person(name).to_string(),
            Actor::System => "system".to_owned(),
        };
        let is_internal = |image: &Image| image.table.is_internal();
        let changes = event.images.into_iter().filter(|image| !is_internal(image));

        let fields = fields!(
            py,
            number = event.csn.0,
            at = moment(event.at),
            verb = event.verb,
            by = by,
            changes = list_of(py, changes, change_record)?,
        );
        record("Event", &fields)
    }
}

fn change_record(py: Python<'_>, image: Image) -> PyResult<Object> {
    let deleted = image.record.is_empty();
    record(
        "Change",
        &fields!(py, table = image.table.name(), key = image.key, deleted = deleted),
    )
}

fn gap_record(py: Python<'_>, reason: &str, first: Csn, last: Csn) -> PyResult<Object> {
    record(
        "EventGap",
        &fields!(py, reason = reason, first = first.0, last = last.0),
    )
}

/// A stream of events. Python waits for the next item and then takes it.
#[pyclass(frozen, module = "agentcoord._native")]
pub(crate) struct Events {
    stream: Owned<(ReopeningClient, Arc<Mutex<Reader>>)>,
}

#[pymethods]
impl Events {
    /// Waits until there's an item to take. Returns `False` if the timeout expires first.
    fn wait(&self, py: Python<'_>, timeout: f64) -> PyResult<Call> {
        let (sessions, reader) = self.stream.get(py)?.clone();
        if sessions.has_ended() {
            return Err(ended(py, "the session has ended"));
        }

        Ok(Call::new(async move {
            let timeout = time_limit("timeout", timeout)?;
            let ready = async {
                let mut reader = reader.lock().await;
                if reader.next.is_none() {
                    reader.next = Some(reader.updates.next().await?);
                }
                Ok::<_, Error>(reader)
            };

            tokio::select! {
                biased;
                reader = ready => reader?.resolve_actor().await?,
                // Python will find nothing to take, and its next wait will raise an exception.
                () = sessions.ended() => {}
                () = tokio::time::sleep(timeout) => return Ok(false),
            }
            Ok(true)
        }))
    }

    /// Returns the item that was waited for, unless another reader got there first.
    fn take(&self, py: Python<'_>) -> PyResult<Option<Object>> {
        let Ok(mut reader) = self.stream.get(py)?.1.try_lock() else {
            return Ok(None);
        };
        let Some(item) = reader.next.take() else {
            return Ok(None);
        };

        let record = without_collector(py, || match item {
            StreamItem::Event(event) => reader.to_record(py, *event),
            StreamItem::Gap { from, to } => gap_record(py, "pruned", from, to),
            StreamItem::Lost { from, to } => gap_record(py, "lost", from, to),
            StreamItem::Ahead { since, last } => gap_record(py, "ahead", Csn(last.0 + 1), since),
        });
        record.map(Some)
    }
}
