//! Inboxes, for any backend. An inbox is a set of index ranges, one for each of the reader's addresses.

use std::collections::{BTreeMap, BTreeSet};

use super::{FETCH_PAGE, Store};
use crate::board::{Inbox, Mail, Thread, ThreadStatus};
use crate::boxed;
use crate::error::{Error, Result};
use crate::record::{AgentRecord, InboxRecord, MessageRecord, ThreadRecord};
use crate::table::{Range, index};

/// Maps each message's sequence number to its thread and its number in that thread, as given by the index.
type Waiting = BTreeMap<u64, (String, u64)>;

impl Store {
    #[boxed]
    pub(super) async fn inbox_of(&self, reader: &str, after: Option<u64>, limit: usize) -> Result<Inbox> {
        let inbox = self.waiting(reader, after, limit).await?;
        let keys: Vec<(String, u64)> = inbox.messages.into_values().collect();
        let threads: BTreeSet<String> = keys.iter().map(|(thread, _)| thread.clone()).collect();
        let threads = self.threads(threads.into_iter().collect()).await?;
        Ok(Inbox {
            items: self.mails(&threads, &keys).await?,
            up_to: inbox.up_to,
            more: inbox.more,
        })
    }

    async fn threads(&self, keys: Vec<String>) -> Result<BTreeMap<String, Thread>> {
        let threads = self.keyed::<ThreadRecord>(keys).await?;
        Ok(threads.into_iter().map(|thread| (thread.key.clone(), thread)).collect())
    }

    /// Reads messages from these threads, in the order given.
    async fn mails(&self, threads: &BTreeMap<String, Thread>, keys: &[(String, u64)]) -> Result<Vec<Mail>> {
        let mail = |(key, message)| {
            Some(Mail {
                thread: threads.get(&key)?.clone(),
                message,
            })
        };
        Ok(self.messages_by_key(keys).await?.into_iter().filter_map(mail).collect())
    }

    pub(super) async fn unread_of(&self, reader: &str, most: usize) -> Result<usize> {
        Ok(self.waiting(reader, None, most).await?.messages.len())
    }

    /// Finds messages addressed to people that no person has replied to, one per open thread, oldest first. A person's
    /// inbox shows [the newest ones](crate::limits::QUESTIONS).
    ///
    /// # Errors
    /// `Unavailable` if the backend is unreachable, and `Corrupt` if a record can't be decoded.
    pub async fn questions(&self) -> Result<Vec<Mail>> {
        let is_person = |author: &str| author.starts_with("human:");
        // The sequence number and message number of each thread's last message to people that isn't from a person.
        let mut last: BTreeMap<String, (u64, u64)> = BTreeMap::new();
        for entry in self.scan_all(index::inbox_of_people()).await? {
            let [_, _, seq, author, key] = entry.parts()[..] else {
                continue;
            };
            let Some((thread, number)) = key.split_once('/').filter(|_| !is_person(author)) else {
                continue;
            };
            if let (Ok(seq), Ok(number)) = (seq.parse(), number.parse()) {
                let known = last.entry(thread.to_owned()).or_default();
                *known = (seq, number).max(*known);
            }
        }
        let mut newest: Vec<_> = last.into_iter().collect();
        newest.sort_unstable_by_key(|(_, place)| std::cmp::Reverse(*place));
        let mut threads = self
            .threads(newest.iter().map(|(thread, _)| thread.clone()).collect())
            .await?;
        threads.retain(|_, thread| thread.status != ThreadStatus::Resolved);
        let asked = newest.into_iter().rev().map(|(thread, (_, number))| (thread, number));
        let mut asked: Vec<(String, u64)> = asked.filter(|(thread, _)| threads.contains_key(thread)).collect();
        // Any later message is from a person or isn't addressed to people. Read them to find out, because a thread only
        // records its first few participants.
        let later = |(key, number): &(String, u64)| {
            let last = threads.get(key).map_or(0, |thread| thread.count);
            (number + 1..=last)
                .take(FETCH_PAGE)
                .map(|number| MessageRecord::key(key, number))
                .collect::<Vec<_>>()
        };
        let later: Vec<String> = asked.iter().flat_map(later).collect();
        let records = self.get_all::<MessageRecord>(&later).await?;
        let answers = later
            .iter()
            .zip(records)
            .filter(|(_, record)| record.as_ref().is_some_and(|r| is_person(&r.author)));
        let answered: BTreeSet<&str> = answers.filter_map(|(key, _)| Some(key.split_once('/')?.0)).collect();
        asked.retain(|(thread, _)| !answered.contains(thread.as_str()));
        self.mails(&threads, &asked).await
    }

    /// Reads the reader's first `limit` messages following `after`, which defaults to its read mark.
    #[boxed]
    async fn waiting(&self, reader: &str, after: Option<u64>, limit: usize) -> Result<Page> {
        // A message posted from now on might show up under one address but not another, so leave it for the next page.
        let (state, _) = self.engine.state().await?;
        let addresses = self.addresses_of(reader).await?;
        let mut after = match after {
            Some(after) => after,
            None => self.get::<InboxRecord>(reader).await?.map_or(0, |inbox| inbox.read),
        };
        loop {
            let page = self.merged(reader, &addresses, after, state.seq, limit).await?;
            // This page only had the reader's own messages.
            if page.messages.is_empty() && page.more {
                after = page.up_to;
                continue;
            }
            return Ok(page);
        }
    }

    #[boxed]
    async fn merged(&self, reader: &str, addresses: &[String], after: u64, last: u64, limit: usize) -> Result<Page> {
        let (mut others, mut all) = (Waiting::new(), BTreeSet::new());
        // A caller may pass `usize::MAX` to mean "all", which the backends don't accept.
        let limit = limit.min(1 << 30);
        for address in addresses {
            let entries = self
                .engine
                .scan(&index::inbox_between(address, after, last), limit + 1)
                .await?;
            for entry in &entries {
                let [_, _, seq, author, key] = entry.parts()[..] else {
                    continue;
                };
                let damaged = || Error::Corrupt {
                    key: format!("index entry {entry:?}"),
                    source: None,
                };
                let seq: u64 = seq.parse().map_err(|_| damaged())?;
                let (thread, number) = key.split_once('/').ok_or_else(damaged)?;
                // The reader's own messages are skipped, but still advance the page. Otherwise they'd be reread every
                // time.
                all.insert(seq);
                if author != reader {
                    others.insert(seq, (thread.to_owned(), number.parse().map_err(|_| damaged())?));
                }
            }
        }
        // Past the first `limit` messages, a range may have been truncated.
        let more = all.len() > limit;
        let up_to = if more {
            all.iter().nth(limit.saturating_sub(1))
        } else {
            all.last()
        }
        .copied()
        .unwrap_or(after);
        others.retain(|seq, _| *seq <= up_to);
        Ok(Page {
            messages: others,
            up_to,
            more,
        })
    }

    /// Lists the addresses of a reader such as `agent:ada` or `human:eve`: its own and, for an agent, its role's.
    ///
    /// # Errors
    /// `Unavailable` if the backend is unreachable, and `Corrupt` if a record can't be decoded.
    pub async fn addresses_of(&self, reader: &str) -> Result<Vec<String>> {
        let mut addresses = vec![reader.to_owned()];
        if let Some(name) = reader.strip_prefix("agent:") {
            let found = self.engine.scan(&Range::under(&["name", name]), 1).await?;
            if let Some(entry) = found.first()
                && let Some(agent) = self.get::<AgentRecord>(entry.key()).await?
            {
                addresses.push(format!("role:{}", agent.role));
            }
        }
        Ok(addresses)
    }
}

/// A page of an inbox, before the messages are read.
struct Page {
    messages: Waiting,
    up_to: u64,
    more: bool,
}
