//! Reads a process's inbox together with the ones that it has [inherited](crate::board::InheritInboxes).

use futures_util::future::{try_join, try_join_all};

use super::{IndexPage, MessageKeys};
use crate::board::Inbox;
use crate::boxed;
use crate::error::Result;
use crate::principal::Principal;
use crate::record::{AgentRecord, MessageRecord};
use crate::store::Store;
use crate::table::Range;

#[doc(hidden)]
impl Store {
    /// Returns whether a reader shares its configured name with other agents, whose inboxes it might inherit.
    #[boxed]
    pub async fn has_namesakes(&self, reader: &str) -> Result<bool> {
        let Some(agent) = self.find_reader(reader).await? else {
            return Ok(false);
        };
        // An agent with a key belongs to a coding agent's session, and those don't inherit inboxes.
        if !agent.key.is_empty() {
            return Ok(false);
        }
        // It goes by another name because its configured one was taken.
        if agent.name != agent.base {
            return Ok(true);
        }

        // The reader is one of these entries itself, so look for a second.
        let namesakes = Range::under(&["configured", &agent.base, ""]);
        Ok(self.engine.scan(&namesakes, 2).await?.len() > 1)
    }

    /// Returns the oldest unread messages in the reader's own inbox and the `inherited` ones.
    #[boxed]
    pub async fn merge_inboxes(&self, reader: &str, inherited: &[String], limit: usize) -> Result<Inbox> {
        // Every inbox is read up to the same message, or marking the page as read could skip one that was just posted.
        let ((state, _), agent) = try_join(self.engine.state(), self.find_reader(reader)).await?;
        let last = state.seq;
        let limit = limit.max(1);
        let mut after = 0;

        loop {
            let mut scans = vec![self.scan_unread(reader, None, after, last, limit)];
            for address in inherited {
                scans.push(self.scan_unread(address, agent.as_ref(), after, last, limit));
            }

            let page = merge_pages(try_join_all(scans).await?, limit);
            // Every message on this page was skipped, so try the next one.
            if page.messages.is_empty() && page.more {
                after = page.up_to;
                continue;
            }
            return self.read_inbox_page(page).await;
        }
    }

    /// Scans one inbox, leaving out the messages that its `successor` wrote or received itself.
    #[boxed]
    async fn scan_unread(
        &self,
        owner: &str,
        successor: Option<&AgentRecord>,
        after: u64,
        last: u64,
        limit: usize,
    ) -> Result<IndexPage> {
        let (addresses, mark) = try_join(self.addresses_of(owner), self.read_mark(owner)).await?;
        let after = after.max(mark).min(last);
        let mut page = self.scan_addresses(owner, &addresses, after, last, limit).await?;
        let Some(successor) = successor else {
            return Ok(page);
        };

        let record_key = |(thread, number): &(String, u64)| MessageRecord::key(thread, *number);
        let keys: Vec<String> = page.messages.values().map(record_key).collect();
        for message in self.get_all::<MessageRecord>(&keys).await?.into_iter().flatten() {
            if is_known_to(successor, &message) {
                page.messages.remove(&message.seq.unwrap_or(0));
            }
        }
        Ok(page)
    }
}

/// Returns whether the agent wrote the message or received it in its own inbox. It only received messages to its role
/// that were posted after it was created.
fn is_known_to(agent: &AgentRecord, message: &MessageRecord) -> bool {
    let address = Principal::Agent(&agent.name).to_string();
    let to = message.to.as_deref().unwrap_or_default();
    let came_by_role = to.contains(&format!("role:{}", agent.role)) && message.posted_at > agent.created_at;

    message.author == address || to.contains(&address) || came_by_role
}

/// Merges pages into one that ends before the first message that any of them left out.
fn merge_pages(pages: Vec<IndexPage>, limit: usize) -> IndexPage {
    let end = pages.iter().map(|page| page.up_to).max().unwrap_or(0);

    // The merged page is cut off at the earliest point where one of the pages was, or where it reaches the limit.
    let mut cuts: Vec<u64> = pages.iter().filter(|page| page.more).map(|page| page.up_to).collect();

    let mut messages: MessageKeys = pages.into_iter().flat_map(|page| page.messages).collect();
    if messages.len() > limit {
        cuts.extend(messages.keys().nth(limit - 1));
    }

    let more = !cuts.is_empty();
    let up_to = cuts.into_iter().min().unwrap_or(end);
    messages.retain(|seq, _| *seq <= up_to);
    IndexPage { messages, up_to, more }
}
