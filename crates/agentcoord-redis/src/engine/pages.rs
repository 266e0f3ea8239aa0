//! Keeps the pages of each task's stream in a Redis stream, which expires.

use std::sync::atomic::Ordering;

use agentcoord_core::engine::Engine;
use agentcoord_core::record::TaskRecord;
use agentcoord_core::stream::{self, NewPage, PageId, PageRange, StoredPage};
use agentcoord_core::table::{Range, Shape, Table, index};
use agentcoord_core::time::WallMs;
use agentcoord_core::{Error, Result, boxed, limits, script};
use redis::{Cmd, Value};

use super::RedisEngine;
use crate::wire::convert_reply;

/// How many streams one command deletes.
const TRIM_BATCH: usize = 500;

/// A stream's entry: its ID, and its only field with the value.
type Entry = (String, (String, Vec<u8>));

impl RedisEngine {
    /// Appends pages to their tasks' streams, and wakes their readers.
    ///
    /// # Errors
    /// `Unavailable` if the request fails, or if the server is full and a page has values. It's safe to retry.
    #[doc(hidden)]
    #[boxed]
    pub async fn append_pages(&self, pages: &[NewPage]) -> Result<()> {
        let reply = self.connection.call(&self.append_command(pages)).await;
        let fence = reply.and_then(convert_reply).map_err(self.read_error())?;
        self.check_fence(fence).map_err(self.read_error())
    }

    fn append_command(&self, pages: &[NewPage]) -> Cmd {
        let mut command = redis::cmd("EVAL");
        if pages.iter().any(|new| new.has_values) {
            command.arg(script::STREAM);
        } else {
            command.arg(script::STREAM.replacen("#!lua", "#!lua flags=allow-oom", 1));
        }

        command.arg(1 + 2 * pages.len()).arg(self.keys.meta());
        for new in pages {
            command.arg(self.keys.record(Table::Task, &new.task));
            command.arg(self.keys.stream(&new.task));
        }

        let admission = self.connection.admission();
        let fields_before_token = TaskRecord::FIELDS.iter().take_while(|field| **field != "token").count();
        command.arg(admission.epoch.0).arg(&admission.instance);
        command.arg(fields_before_token + 1).arg(limits::STREAM_TTL);
        command.arg(self.keys.wake_prefix());
        for NewPage { task, page, .. } in pages {
            command.arg(page.id.token).arg(page.id.number).arg(&page.bytes);
            command.arg(stream::channel(task).name());
        }
        command
    }

    /// Reads pages of the stream of the task with this short ID.
    ///
    /// # Errors
    /// `Unavailable` if the request fails.
    #[doc(hidden)]
    #[boxed]
    pub async fn read_pages(&self, task: &str, range: PageRange) -> Result<Vec<StoredPage>> {
        let key = self.keys.stream(task);
        let (command, start, end, limit) = match range {
            PageRange::From(id, limit) => ("XRANGE", format!("{}-{}", id.token, id.number), "+", limit),
            PageRange::Last => ("XREVRANGE", "+".to_owned(), "-", 1),
        };
        let mut pipe = redis::pipe();
        pipe.cmd(command).arg(&key).arg(start).arg(end).arg("COUNT").arg(limit);

        // This skips the fence, which would double the commands. A reader that finds no page reads the task next.
        let replies = self.connection.read(&pipe).await;
        let reply = replies.and_then(|mut replies| convert_reply(replies.pop().unwrap_or(Value::Nil)));
        let entries: Vec<Entry> = reply.map_err(self.read_error())?;
        let to_page = |(id, (_, bytes)): Entry| {
            let id = parse_id(&id).ok_or_else(|| Error::corrupt(&key, "an entry has no valid ID"))?;
            Ok(StoredPage { id, bytes })
        };
        entries.into_iter().map(to_page).collect()
    }

    /// Deletes the streams of the tasks that finished at `cutoff` or earlier, and returns how many there were.
    ///
    /// # Errors
    /// `Unavailable` if a request fails. It's safe to retry.
    #[doc(hidden)]
    #[boxed]
    pub async fn trim_streams(&self, cutoff: WallMs) -> Result<u64> {
        // Older streams have expired, or this connection has deleted them before.
        let since = self.streams_trimmed_at.load(Ordering::Relaxed);
        let since = since.max(cutoff.saturating_sub(limits::STREAM_TTL));
        if since > cutoff {
            return Ok(0);
        }
        let mut unread = Range {
            from: index::finished(Table::Task, since, "").0,
            to: index::finished(Table::Task, cutoff + 1, "").0,
        };

        let mut deleted = 0;
        loop {
            let tasks = self.scan(&unread, TRIM_BATCH).await?;
            let Some(last) = tasks.last() else { break };
            unread = unread.after(last);

            let mut command = redis::cmd("DEL");
            command.arg(Vec::from_iter(tasks.iter().map(|task| self.keys.stream(task.key()))));
            let count: u64 = self
                .connection
                .call(&command)
                .await
                .and_then(convert_reply)
                .map_err(self.read_error())?;
            deleted += count;
        }
        self.streams_trimmed_at.fetch_max(cutoff, Ordering::Relaxed);
        Ok(deleted)
    }
}

fn parse_id(id: &str) -> Option<PageId> {
    let (token, number) = id.split_once('-')?;
    Some(PageId {
        token: token.parse().ok()?,
        number: number.parse().ok()?,
    })
}
