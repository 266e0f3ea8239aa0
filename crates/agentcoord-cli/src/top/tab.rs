//! The tabs at the top of the screen.

use agentcoord_views::panes::Pane;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Tab {
    /// What needs a person, and what the agents are doing.
    #[default]
    Status,
    Pane(Pane),
    /// Recent events, newest first.
    Log,
    MergeQueue,
}

impl Tab {
    /// Lists every tab from left to right.
    pub(super) fn all() -> impl Iterator<Item = Self> {
        [Self::Status]
            .into_iter()
            .chain(Pane::ALL.map(Self::Pane))
            .chain([Self::Log, Self::MergeQueue])
    }

    /// Finds the tab that a number key selects.
    pub(super) fn from_number(number: usize) -> Option<Self> {
        Self::all().find(|tab| tab.number() == number)
    }

    /// The number key that selects this tab, counting from 1.
    pub(super) fn number(self) -> usize {
        Self::all().take_while(|tab| *tab != self).count() + 1
    }

    /// The tab to the right, wrapping around at the end.
    pub(super) fn next(self) -> Self {
        Self::from_number(self.number() + 1).unwrap_or(Self::Status)
    }

    /// The tab to the left, wrapping around at the start.
    pub(super) fn previous(self) -> Self {
        Self::from_number(self.number() - 1).unwrap_or(Self::MergeQueue)
    }

    pub(super) fn title(self) -> &'static str {
        match self {
            Self::Status => "Status",
            Self::Pane(pane) => pane.title(),
            Self::Log => "Log",
            Self::MergeQueue => "Queue",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tabs_form_a_ring() {
        assert_eq!(
            Tab::all().map(Tab::number).collect::<Vec<_>>(),
            [1, 2, 3, 4, 5, 6, 7, 8]
        );
        assert_eq!(Tab::MergeQueue.next(), Tab::Status);

        for tab in Tab::all() {
            assert_eq!(tab.next().previous(), tab);
        }
    }
}
