//! The views that a page can show, and their URLs.

use std::borrow::Borrow;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, PercentEncode, utf8_percent_encode};
use serde::Deserialize;

use super::range::TimeRange;
use crate::ui::panes::Pane;
use crate::ui::panes::actions::ROW_TYPES;

/// The characters to percent-encode. A lock's path is the rest of its URL, so slashes are left alone.
const ENCODED_CHARACTERS: AsciiSet = NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'_')
    .remove(b'.')
    .remove(b'~')
    .remove(b'/')
    .remove(b',')
    .remove(b'@');

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum View {
    /// What needs a person, and how the work is going.
    Overview,
    Pane(Pane),
    /// What each agent did, in lanes.
    Timeline,
    /// Tasks and their dependencies.
    Graph,
    MergeQueue,
    /// Pauses, groups, schedules and rate limiters.
    Flow,
    /// The whole result of one of this task's steps.
    Step(String),
    /// The audit log.
    Decisions,
    /// Recent events.
    Log,
    /// What a landing has changed, given as `BASE..TIP` or as one commit.
    Commits(String),
    /// The run that has this branch.
    Run(String),
    /// One row in full.
    Details {
        /// The subcommand that shows it, such as `tasks show`.
        show_command: &'static str,
        id: String,
    },
}

impl View {
    pub(super) const INBOX: Self = Self::Pane(Pane::Inbox);

    /// Finds the view at a URL path, which is given without its leading slash.
    pub(super) fn from_path(path: &str) -> Option<Self> {
        let Some((noun, id)) = path.split_once('/') else {
            return Self::menu()
                .chain([Self::INBOX])
                .find(|view| view.url() == format!("/{path}"));
        };

        match noun {
            "commits" => return Some(Self::Commits(id.to_owned())),
            "runs" => return Some(Self::Run(id.to_owned())),
            "steps" => return Some(Self::Step(id.to_owned())),
            _ => {}
        }

        // This only finds commands that show a row, so a URL can't run anything else.
        let row_type = ROW_TYPES
            .iter()
            .find(|row_type| command_noun(row_type.show_command) == noun)?;
        Some(Self::Details {
            show_command: row_type.show_command,
            id: id.to_owned(),
        })
    }

    /// Lists the views that every page links to. The overview stands in for the inbox.
    pub(super) fn menu() -> impl Iterator<Item = Self> {
        [
            Self::Overview,
            Self::Pane(Pane::Tasks),
            Self::Pane(Pane::Agents),
            Self::Flow,
            Self::Decisions,
            Self::Graph,
            Self::MergeQueue,
            Self::Timeline,
            Self::Pane(Pane::Locks),
            Self::Pane(Pane::Board),
            Self::Log,
        ]
        .into_iter()
    }

    /// Whether it changes by the second, even without any event.
    pub(super) fn follows_the_clock(&self) -> bool {
        let has_agent_output = matches!(self, Self::Details { show_command, .. } if *show_command == "tasks show");
        has_agent_output || matches!(self, Self::Timeline | Self::MergeQueue | Self::Run(_) | Self::Flow)
    }

    /// The menu entry that this view belongs to, such as the list that a row came from.
    pub(super) fn menu_entry(&self) -> Self {
        match self {
            Self::Details { show_command, .. } => Pane::ALL
                .into_iter()
                .find(|pane| pane.subcommand() == command_noun(show_command))
                .map_or(Self::Overview, |pane| Self::Pane(pane).menu_entry()),
            Self::Pane(Pane::Inbox) | Self::Run(_) => Self::Overview,
            Self::Commits(_) => Self::MergeQueue,
            Self::Step(_) => Self::Pane(Pane::Tasks),
            _ => self.clone(),
        }
    }

    pub(super) fn url(&self) -> String {
        match self {
            Self::Overview => "/".to_owned(),
            Self::Pane(pane) => format!("/{}", pane.subcommand()),
            Self::Timeline => "/timeline".to_owned(),
            Self::Graph => "/graph".to_owned(),
            Self::MergeQueue => "/merge-queue".to_owned(),
            Self::Decisions => "/decisions".to_owned(),
            Self::Flow => "/flow".to_owned(),
            Self::Step(id) => format!("/steps/{}", percent_encode(id)),
            Self::Log => "/log".to_owned(),
            Self::Commits(range) => format!("/commits/{}", percent_encode(range)),
            Self::Run(branch) => format!("/runs/{}", percent_encode(branch)),
            Self::Details { show_command, id } => details_url(show_command, id),
        }
    }

    /// The view's URL with a query string.
    pub(super) fn url_with(&self, params: &ViewParams) -> String {
        let range = match params.range {
            TimeRange::Auto => "",
            range => range.name(),
        };
        let values = [
            ("find", params.search.as_str()),
            ("open", &params.expanded_id),
            ("range", range),
            ("task", &params.focus),
            ("kind", &params.noun),
            ("before", &params.before),
            ("state", &params.state),
            ("key", &params.key),
            ("group", &params.group),
            ("tag", &params.tag),
            ("since", &params.since),
            ("until", &params.until),
            ("cursor", &params.cursor),
            ("step", &params.step),
        ];

        let pairs: Vec<String> = values
            .into_iter()
            .filter(|(_, value)| !value.is_empty())
            .map(|(name, value)| format!("{name}={}", percent_encode(value)))
            .collect();

        if pairs.is_empty() {
            self.url()
        } else {
            format!("{}?{}", self.url(), pairs.join("&"))
        }
    }

    pub(super) fn title(&self) -> &str {
        match self {
            Self::Overview => "Overview",
            Self::Pane(pane) => pane.title(),
            Self::Timeline => "Timeline",
            Self::Graph => "Task graph",
            Self::MergeQueue => "Merge queue",
            Self::Decisions => "Decisions",
            Self::Flow => "Flow control",
            Self::Step(_) => "Step",
            Self::Log => "Log",
            Self::Commits(_) => "Commits",
            Self::Run(id) | Self::Details { id, .. } => id,
        }
    }
}

/// The query string of a view.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub(super) struct ViewParams {
    /// The words that a row must contain to be shown.
    #[serde(rename = "find")]
    pub(super) search: String,
    /// The inbox row that's shown in full, or empty for none.
    #[serde(rename = "open")]
    pub(super) expanded_id: String,
    /// How far back the timeline and the recent landings go.
    pub(super) range: TimeRange,
    /// The task that the graph is narrowed to, or empty for none.
    #[serde(rename = "task")]
    pub(super) focus: String,
    /// The kind of event or decision that the list is narrowed to, or empty for all.
    #[serde(rename = "kind")]
    pub(super) noun: String,
    /// The number of the decision that the list starts below, or empty for the latest.
    pub(super) before: String,
    /// The tag that the tasks are narrowed to, or empty for all.
    pub(super) tag: String,
    /// Their states, separated by commas.
    pub(super) state: String,
    pub(super) key: String,
    pub(super) group: String,
    /// Times or durations, as `tasks list` takes them.
    pub(super) since: String,
    pub(super) until: String,
    /// Where the page of tasks starts, or empty for the first.
    pub(super) cursor: String,
    /// The name of the step whose result is shown.
    pub(super) step: String,
}

impl ViewParams {
    /// The same search, with this row expanded.
    pub(super) fn with_expanded(&self, id: &str) -> Self {
        Self {
            expanded_id: id.to_owned(),
            ..self.clone()
        }
    }

    /// The same search, with no row expanded.
    pub(super) fn collapsed(&self) -> Self {
        self.with_expanded("")
    }

    /// Whether each word of the search appears in at least one of the cells.
    pub(super) fn matches(&self, texts: &[impl Borrow<str>]) -> bool {
        if self.search.is_empty() {
            return true;
        }

        let text = texts.join("\n").to_lowercase();
        self.search
            .to_lowercase()
            .split_whitespace()
            .all(|word| text.contains(word))
    }
}

/// The URL that shows a row in full, such as `/tasks/3f`.
pub(super) fn details_url(show_command: &str, id: &str) -> String {
    format!("/{}/{}", command_noun(show_command), percent_encode(id))
}

/// The URL of a step's whole result. A browser would rewrite a name such as `..` if it were part of the path.
pub(super) fn step_url(task: &str, step: &str) -> String {
    View::Step(task.to_owned()).url_with(&ViewParams {
        step: step.to_owned(),
        ..ViewParams::default()
    })
}

/// The first word of a subcommand, such as `tasks` in `tasks show`.
pub(super) fn command_noun(subcommand: &str) -> &str {
    subcommand.split(' ').next().unwrap_or_default()
}

fn percent_encode(text: &str) -> PercentEncode<'_> {
    utf8_percent_encode(text, &ENCODED_CHARACTERS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_view_is_found_at_its_url() {
        for view in View::menu() {
            assert_eq!(View::from_path(&view.url()[1..]), Some(view));
        }

        let task = View::Details {
            show_command: "tasks show",
            id: "3f".to_owned(),
        };
        assert_eq!(task.menu_entry().url(), "/tasks");
        assert_eq!(View::from_path("tasks/3f"), Some(task));

        assert_eq!(View::from_path("store/purge"), None);
        assert_eq!(details_url("locks show", "src/ä b?.rs"), "/locks/src/%C3%A4%20b%3F.rs");
    }

    #[test]
    fn search_finds_all_words_in_any_cell() {
        let row = ["heron", "Rotate the KEYS"].map(str::to_owned);

        for (search, is_match) in [("", true), ("keys heron", true), (" ro ", true), ("keys teal", false)] {
            let params = ViewParams {
                search: search.to_owned(),
                ..ViewParams::default()
            };
            assert_eq!(params.matches(&row), is_match, "{search}");
        }
    }
}
