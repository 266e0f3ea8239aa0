//! An item of a plan, whatever format it comes from.

/// Items that a note names.
const NAMED: usize = 5;

#[derive(Clone, Debug, Default)]
pub(super) struct Item {
    /// Its id in the tool that it comes from.
    pub(super) id: Option<String>,
    pub(super) state: State,
    pub(super) title: String,
    /// The headings and items around it.
    pub(super) context: String,
    pub(super) description: Option<String>,
    pub(super) priority: Option<u8>,
    pub(super) tags: Vec<String>,
    /// The places of the items that come first.
    pub(super) after: Vec<usize>,
}

/// What a plan says about an item.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum State {
    #[default]
    Open,
    Done,
    /// Neither, such as deferred: its task stays as it is.
    Other,
}

impl Item {
    pub(super) fn titled(title: &str) -> Self {
        Self {
            title: title.split_whitespace().collect::<Vec<_>>().join(" "),
            ..Self::default()
        }
    }
}

/// What a format has and an import leaves out: each kind with its items.
pub(super) type LeftOut = Vec<(&'static str, Vec<String>)>;

/// Returns the first of some texts, and the number of the others.
pub(super) fn listed(texts: &[String]) -> String {
    let more = texts.len().saturating_sub(NAMED);
    let first = texts[..texts.len() - more].join("; ");
    if more > 0 {
        format!("{first}; and {more} more")
    } else {
        first
    }
}
