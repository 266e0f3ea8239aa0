//! One line of the log.

use agentcoord::core::principal::Principal;
use agentcoord_history::story;
use agentcoord_util::escape::shorten_principal;
use agentcoord_views::output::Stamp;
use serde::Serialize;

#[derive(Debug, Serialize)]
pub(super) struct Entry {
    pub(super) at: Stamp,
    /// The agent or the person: `agent:finch`, `human:ada`, or the author of a commit.
    pub(super) by: String,
    pub(super) what: String,
    /// The files involved, if the log was filtered by path.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) paths: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) commit: Option<String>,
    /// How many refusals the entry stands for, if it's about one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) times: Option<u32>,
}

impl Entry {
    pub(super) fn new(at: Stamp, by: String, what: String) -> Self {
        Self {
            at,
            by,
            what,
            paths: Vec::new(),
            commit: None,
            times: None,
        }
    }

    pub(super) fn who(&self) -> &str {
        Principal::parse_person(&self.by).unwrap_or(shorten_principal(&self.by))
    }
}

impl From<story::Entry> for Entry {
    fn from(entry: story::Entry) -> Self {
        let what = match entry.quote {
            Some(quote) => format!("{}: {quote}", entry.text),
            None => entry.text,
        };
        let tip = entry.commits.as_ref().and_then(|commits| commits.rsplit("..").next());

        Self {
            commit: tip.map(|tip| format!("{tip:.8}")),
            ..Self::new(Stamp(entry.at), entry.by, what)
        }
    }
}
