//! What the dashboard and `top` have in common: the lists they show, and the [`actions`] on their rows.

pub(super) mod actions;

use super::runner::CommandLine;

pub(super) const MAX_SEARCHED_ROWS: usize = 1_000;

/// A list that shows the output of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Pane {
    Inbox,
    Agents,
    Locks,
    Tasks,
    Board,
}

impl Pane {
    /// Every pane, in the order they're shown.
    pub(super) const ALL: [Self; 5] = [Self::Inbox, Self::Agents, Self::Locks, Self::Tasks, Self::Board];

    pub(super) fn title(self) -> &'static str {
        match self {
            Self::Inbox => "Inbox",
            Self::Agents => "Agents",
            Self::Locks => "Locks",
            Self::Tasks => "Tasks",
            Self::Board => "Board",
        }
    }

    pub(super) fn subcommand(self) -> &'static str {
        match self {
            Self::Inbox => "inbox",
            Self::Agents => "agents",
            Self::Locks => "locks",
            Self::Tasks => "tasks",
            Self::Board => "board",
        }
    }

    /// The command that lists the pane's rows.
    pub(super) fn list_command(self) -> CommandLine {
        match self {
            Self::Locks => self.command_with_limit(500),
            Self::Tasks => self.command_with_limit(200),
            Self::Inbox | Self::Agents | Self::Board => CommandLine::new(self.subcommand()),
        }
    }

    /// The command that lists the rows to search, including some beyond the pane's usual limit.
    pub(super) fn search_command(self) -> CommandLine {
        match self {
            Self::Locks | Self::Tasks => self.command_with_limit(MAX_SEARCHED_ROWS),
            Self::Inbox | Self::Agents | Self::Board => self.list_command(),
        }
    }

    fn command_with_limit(self, max_rows: usize) -> CommandLine {
        CommandLine::new(self.subcommand()).args(["--limit", &max_rows.to_string()])
    }
}

/// The command that shows one row in full. `show_command` is the subcommand that the row names, such as `tasks show`.
pub(super) fn details_command(show_command: &str, id: &str) -> CommandLine {
    CommandLine::with_values(show_command, &[id], Vec::new())
}
