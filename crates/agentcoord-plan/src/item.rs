//! An item of a plan, in a form that's independent of the plan's format.

/// An item of a plan. Each open item gets a task.
#[derive(Clone, Debug, Default)]
pub(crate) struct Item {
    /// Its id in the tool that it comes from. Markdown items have none.
    pub(crate) id: Option<String>,
    pub(crate) state: ItemState,
    pub(crate) title: String,
    /// The headings and items that enclose it, as in `Shop > Login`.
    pub(crate) context: String,
    pub(crate) description: Option<String>,
    pub(crate) priority: Option<u8>,
    pub(crate) tags: Vec<String>,
    /// The indices of the items that it waits for.
    pub(crate) dependencies: Vec<usize>,
}

/// An item's state according to the plan.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum ItemState {
    #[default]
    Open,
    Done,
    /// Anything else, such as deferred. Its task is left as it is.
    Other,
}

impl Item {
    /// Creates an open item, collapsing the whitespace in its title.
    pub(crate) fn titled(title: &str) -> Self {
        Self {
            title: title.split_whitespace().collect::<Vec<_>>().join(" "),
            ..Self::default()
        }
    }

    pub(crate) fn is_open(&self) -> bool {
        self.state == ItemState::Open
    }
}
