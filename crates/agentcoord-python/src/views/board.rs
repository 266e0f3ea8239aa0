//! A read-only view of the message board.

use agentcoord::core::board::{Message, Search, Thread, ThreadFilter, ThreadStatus};
use agentcoord::core::ids::IdPrefix;
use pyo3::prelude::*;

use super::paging::{collect_pages, parse_limit};
use crate::call::Call;
use crate::convert::{moment, not_negative};
use crate::interpreter::{from_list, to_object};
use crate::record::{Object, fields, list_of, record};
use crate::session::Session;

/// Reads threads and their messages.
#[pyclass(frozen, module = "agentcoord._native")]
pub(crate) struct Board {
    session: Py<Session>,
}

#[pymethods]
impl Board {
    #[new]
    fn new(py: Python<'_>, session: Py<Session>) -> PyResult<Py<Self>> {
        to_object(py, Self { session })
    }

    fn list(
        &self,
        py: Python<'_>,
        #[pyo3(from_py_with = from_list)] statuses: Vec<String>,
        tag: Option<String>,
        limit: Option<i64>,
    ) -> PyResult<Call> {
        let client = self.session.get().client(py)?;
        let work = async move {
            let filter = &ThreadFilter {
                statuses: statuses
                    .iter()
                    .map(|word| ThreadStatus::parse(word))
                    .collect::<Result<_, _>>()?,
                tag,
                ..ThreadFilter::default()
            };

            let store = &client.store().await?;
            let read_page = |cursor, limit| async move {
                let filter = ThreadFilter {
                    limit,
                    cursor,
                    ..filter.clone()
                };
                store.board().list(&filter).await
            };
            Ok(collect_pages(limit, read_page).await?)
        };
        Ok(Call::with_conversion(work, |py, threads| {
            list_of(py, threads, thread_record)
        }))
    }

    fn search(&self, py: Python<'_>, text: String, limit: Option<i64>) -> PyResult<Call> {
        let client = self.session.get().client(py)?;
        let work = async move {
            let store = &client.store().await?;
            let read_page = |cursor, limit| {
                let text = text.clone();
                async move { store.board().search(&Search { text, limit, cursor }).await }
            };
            Ok(collect_pages(limit, read_page).await?)
        };
        Ok(Call::with_conversion(work, |py, hits| {
            list_of(py, hits.into_iter().map(|hit| hit.thread), thread_record)
        }))
    }

    fn get(&self, py: Python<'_>, id: String) -> PyResult<Call> {
        let client = self.session.get().client(py)?;
        let work = async move {
            let id = IdPrefix::parse("thread", &id)?;
            Ok(client.store().await?.board().find(&id).await?)
        };
        Ok(Call::with_conversion(work, thread_record))
    }

    fn messages(&self, py: Python<'_>, id: String, after: i64, limit: Option<i64>) -> PyResult<Call> {
        let client = self.session.get().client(py)?;
        let work = async move {
            let after = not_negative("after", after)?;
            let limit = parse_limit(limit)?;

            let store = client.store().await?;
            let thread = store.board().find(&IdPrefix::parse("thread", &id)?).await?;
            Ok(store.board().messages(&thread, after, limit).await?)
        };
        Ok(Call::with_conversion(work, |py, messages| {
            list_of(py, messages, message_record)
        }))
    }
}

fn thread_record(py: Python<'_>, Thread { key, record: thread }: Thread) -> PyResult<Object> {
    let fields = fields!(
        py,
        id = key,
        title = thread.title,
        status = thread.status.word(),
        priority = thread.priority.word(),
        tags = thread.tags,
        posted_by = thread.posted_by,
        posted_at = moment(thread.posted_at),
        message_count = thread.count,
    );
    record("ThreadInfo", &fields)
}

fn message_record(py: Python<'_>, message: Message) -> PyResult<Object> {
    let fields = fields!(
        py,
        position = message.number,
        author = message.author,
        text = message.content,
        posted_at = moment(message.posted_at),
    );
    record("ThreadMessage", &fields)
}
