//! A page of a stream, as it's stored. There are many of them, so the names are short.

use agentcoord_core::op::{decode, encode};
use agentcoord_core::stream::{PageId, StoredPage};
use agentcoord_core::{Error, Result};
use serde::{Deserialize, Serialize};

/// Stands for the page before a stream's first.
pub(crate) const START: PageId = PageId { token: 0, number: 0 };
/// Stands for a page that was already gone when a run began.
pub(crate) const LOST: PageId = PageId { token: 0, number: 1 };

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Page {
    #[serde(skip)]
    pub(crate) id: PageId,
    /// The token and the number of the page before it.
    #[serde(rename = "p")]
    pub(crate) previous: (u64, u64),
    /// Roughly how large the stream is, up to and including this page.
    #[serde(rename = "b")]
    pub(crate) total_bytes: usize,
    /// The steps that it inherits, followed by any others that its entries are about.
    #[serde(rename = "s")]
    pub(crate) steps: Vec<String>,
    /// How many steps it inherits: the unsaved ones that have values in earlier pages, and the latest saved one that
    /// does. A retry that forgets any saved step forgets that one too, so the last page shows whether a reset is due.
    #[serde(rename = "i")]
    pub(crate) inherited: usize,
    /// Each with the index of its step.
    #[serde(rename = "e")]
    pub(crate) entries: Vec<(usize, Entry)>,
    /// Whether it's the last of its run. The task may then be about to finish.
    #[serde(rename = "c")]
    pub(crate) is_closing: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Entry {
    /// JSON text.
    #[serde(rename = "v")]
    Value(String),
    #[serde(rename = "r")]
    Reset,
    #[serde(rename = "g")]
    Gap,
}

impl Page {
    pub(crate) fn decode(stored: &StoredPage) -> Result<Self> {
        let page: Self = decode(&stored.bytes, "a task's stream")?;
        if page.inherited > page.steps.len() || page.entries.iter().any(|(step, _)| *step >= page.steps.len()) {
            return Err(Error::corrupt("a task's stream", "a page lacks one of its steps"));
        }
        Ok(Self { id: stored.id, ..page })
    }

    pub(crate) fn encode(&self) -> Result<StoredPage> {
        Ok(StoredPage {
            id: self.id,
            bytes: encode(self)?,
        })
    }

    pub(crate) fn previous(&self) -> PageId {
        let (token, number) = self.previous;
        PageId { token, number }
    }

    pub(crate) fn has_values(&self) -> bool {
        self.entries.iter().any(|(_, entry)| matches!(entry, Entry::Value(_)))
    }

    /// Returns each entry with the name of its step.
    pub(crate) fn named_entries(&self) -> impl Iterator<Item = (&String, &Entry)> {
        self.entries.iter().map(|(step, entry)| (&self.steps[*step], entry))
    }

    /// Updates a list of the steps that have values or gaps, given that this page comes next.
    pub(crate) fn track_steps(&self, steps: &mut Vec<String>) {
        for (step, entry) in self.named_entries() {
            if *entry == Entry::Reset {
                steps.retain(|other| other != step);
            } else if !steps.iter().rev().any(|other| other == step) {
                steps.push(step.clone());
            }
        }
    }
}
