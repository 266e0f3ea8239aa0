//! Inboxes, for any backend. An inbox is a set of index ranges, one for each of the reader's addresses.

mod inherited;

use std::collections::{BTreeMap, BTreeSet};

use super::{FETCH_PAGE_SIZE, Store};
use crate::board::{Inbox, Mail, Thread, ThreadStatus};
use crate::boxed;
use crate::error::{Error, Result};
use crate::principal::Principal;
use crate::record::{AgentRecord, InboxRecord, MessageRecord, ThreadRecord};
use crate::table::{Range, index};

/// The largest page that's requested from a backend.
const MAX_PAGE_SIZE: usize = 1 << 30;

/// Maps each message's sequence number to its thread and its number in that thread, as given by the index.
type MessageKeys = BTreeMap<u64, (String, u64)>;

#[doc(hidden)]
impl Store {
    #[boxed]
    pub(super) async fn read_inbox(&self, reader: &str, after: Option<u64>, limit: usize) -> Result<Inbox> {
        let page = self.scan_inbox(reader, after, limit).await?;
        self.read_inbox_page(page).await
    }

    #[boxed]
    async fn read_inbox_page(&self, page: IndexPage) -> Result<Inbox> {
        let keys: Vec<(String, u64)> = page.messages.into_values().collect();
        let thread_keys: BTreeSet<String> = keys.iter().map(|(thread, _)| thread.clone()).collect();
        let threads = self.read_threads(thread_keys.into_iter().collect()).await?;

        Ok(Inbox {
            items: self.read_mail(&threads, &keys).await?,
            up_to: page.up_to,
            more: page.more,
        })
    }

    async fn read_threads(&self, keys: Vec<String>) -> Result<BTreeMap<String, Thread>> {
        let threads = self.get_keyed::<ThreadRecord>(keys).await?;
        Ok(threads.into_iter().map(|thread| (thread.key.clone(), thread)).collect())
    }

    /// Reads messages from these threads, in the order given.
    async fn read_mail(&self, threads: &BTreeMap<String, Thread>, keys: &[(String, u64)]) -> Result<Vec<Mail>> {
        let mail = |(key, message)| {
            Some(Mail {
                thread: threads.get(&key)?.clone(),
                message,
            })
        };
        Ok(self.read_messages(keys).await?.into_iter().filter_map(mail).collect())
    }

    pub(super) async fn count_unread(&self, reader: &str, limit: usize) -> Result<usize> {
        Ok(self.scan_inbox(reader, None, limit).await?.messages.len())
    }

    /// Finds messages addressed to people that no person has replied to, one per open thread, oldest first. A person's
    /// inbox shows [the newest ones](crate::limits::QUESTIONS).
    ///
    /// # Errors
    /// `Unavailable` if the backend is unreachable, and `Corrupt` if a record can't be decoded.
    pub async fn questions(&self) -> Result<Vec<Mail>> {
        let mut questions = self.last_messages_to_people().await?;

        let mut threads = self
            .read_threads(questions.iter().map(|(thread, _)| thread.clone()).collect())
            .await?;
        threads.retain(|_, thread| thread.status != ThreadStatus::Resolved);
        questions.retain(|(thread, _)| threads.contains_key(thread));

        let answered = self.find_answered_threads(&questions, &threads).await?;
        questions.retain(|(thread, _)| !answered.contains(thread));
        self.read_mail(&threads, &questions).await
    }

    /// Finds each thread's last message to people that isn't from a person, oldest first. Returns the thread's key and
    /// the message's number in it.
    async fn last_messages_to_people(&self) -> Result<Vec<(String, u64)>> {
        // The values are a message's sequence number and its number in the thread, so the greatest is the newest.
        let mut last_by_thread: BTreeMap<String, (u64, u64)> = BTreeMap::new();
        for entry in self.scan_all(index::inbox_of_people()).await? {
            if let [_, _, seq, author, key] = entry.parts()[..]
                && !is_person(author)
                && let Some((thread, number)) = key.split_once('/')
                && let (Ok(seq), Ok(number)) = (seq.parse(), number.parse())
            {
                let last = last_by_thread.entry(thread.to_owned()).or_default();
                *last = (seq, number).max(*last);
            }
        }

        let mut messages: Vec<_> = last_by_thread.into_iter().collect();
        messages.sort_unstable_by_key(|(_, position)| *position);
        Ok(messages
            .into_iter()
            .map(|(thread, (_, number))| (thread, number))
            .collect())
    }

    /// Returns the threads in which a person has posted since the question.
    async fn find_answered_threads(
        &self,
        questions: &[(String, u64)],
        threads: &BTreeMap<String, Thread>,
    ) -> Result<BTreeSet<String>> {
        // Any later message is from a person or isn't addressed to people. Read them to find out, because a thread only
        // records its first few participants.
        let mut later_keys = Vec::new();
        for (key, number) in questions {
            let last = threads.get(key).map_or(0, |thread| thread.count);
            let later = (number + 1..=last).take(FETCH_PAGE_SIZE);
            later_keys.extend(later.map(|number| MessageRecord::key(key, number)));
        }
        let records = self.get_all::<MessageRecord>(&later_keys).await?;

        let mut answered = BTreeSet::new();
        for (key, record) in later_keys.iter().zip(records) {
            if record.is_some_and(|message| is_person(&message.author))
                && let Some((thread, _)) = key.split_once('/')
            {
                answered.insert(thread.to_owned());
            }
        }
        Ok(answered)
    }

    /// Reads the reader's first `limit` messages following `after`, which defaults to its read mark.
    #[boxed]
    async fn scan_inbox(&self, reader: &str, after: Option<u64>, limit: usize) -> Result<IndexPage> {
        // A message posted from now on might show up under one address but not another, so leave it for the next page.
        let (state, _) = self.engine.state().await?;
        let addresses = self.addresses_of(reader).await?;
        let mut after = match after {
            Some(after) => after,
            None => self.read_mark(reader).await?,
        };

        loop {
            let page = self.scan_addresses(reader, &addresses, after, state.seq, limit).await?;
            // This page only had the reader's own messages.
            if page.messages.is_empty() && page.more {
                after = page.up_to;
                continue;
            }
            return Ok(page);
        }
    }

    /// Merges the index ranges of several addresses into one page.
    #[boxed]
    async fn scan_addresses(
        &self,
        reader: &str,
        addresses: &[String],
        after: u64,
        last: u64,
        limit: usize,
    ) -> Result<IndexPage> {
        // A caller may pass `usize::MAX` to mean "all", which the backends don't accept.
        let limit = limit.min(MAX_PAGE_SIZE);

        let mut messages = MessageKeys::new();
        let mut scanned = BTreeSet::new();
        for address in addresses {
            let range = index::inbox_between(address, after, last);
            let entries = self.engine.scan(&range, limit + 1).await?;

            for entry in &entries {
                let [_, _, seq, author, key] = entry.parts()[..] else {
                    continue;
                };
                let corrupt = || Error::Corrupt {
                    key: format!("index entry {entry:?}"),
                    source: None,
                };
                let seq: u64 = seq.parse().map_err(|_| corrupt())?;
                let (thread, number) = key.split_once('/').ok_or_else(corrupt)?;

                // The reader's own messages are skipped, but still advance the page. Otherwise they'd be reread every
                // time.
                scanned.insert(seq);
                if author != reader {
                    messages.insert(seq, (thread.to_owned(), number.parse().map_err(|_| corrupt())?));
                }
            }
        }

        // Past the first `limit` messages, a range may have been truncated.
        let more = scanned.len() > limit;
        let page_end = if more {
            scanned.iter().nth(limit.saturating_sub(1))
        } else {
            scanned.last()
        };
        let up_to = page_end.copied().unwrap_or(after);

        messages.retain(|seq, _| *seq <= up_to);
        Ok(IndexPage { messages, up_to, more })
    }

    /// Lists the addresses of a reader such as `agent:ada` or `human:eve`: its own and, for an agent, its role's.
    ///
    /// # Errors
    /// `Unavailable` if the backend is unreachable, and `Corrupt` if a record can't be decoded.
    pub async fn addresses_of(&self, reader: &str) -> Result<Vec<String>> {
        let mut addresses = vec![reader.to_owned()];
        if let Some(agent) = self.find_reader(reader).await? {
            addresses.push(format!("role:{}", agent.role));
        }
        Ok(addresses)
    }

    #[boxed]
    async fn find_reader(&self, reader: &str) -> Result<Option<AgentRecord>> {
        let Some(name) = Principal::parse_agent(reader) else {
            return Ok(None);
        };
        match self.engine.scan(&Range::under(&["name", name]), 1).await?.pop() {
            Some(entry) => self.get(entry.key()).await,
            None => Ok(None),
        }
    }

    async fn read_mark(&self, reader: &str) -> Result<u64> {
        Ok(self.get::<InboxRecord>(reader).await?.map_or(0, |inbox| inbox.read))
    }
}

/// A page of an inbox, before the messages are read.
struct IndexPage {
    messages: MessageKeys,
    /// The sequence number at which the page ends. That message may have been skipped.
    up_to: u64,
    /// Whether any messages follow the page.
    more: bool,
}

fn is_person(author: &str) -> bool {
    Principal::parse_person(author).is_some()
}
