//! The views that a page can show, and their URLs.

use std::borrow::Borrow;

use agentcoord_views::output::grid::RowKind;
use agentcoord_views::panes::Pane;
use agentcoord_views::panes::actions::ROW_TYPES;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, PercentEncode, utf8_percent_encode};
use serde::Deserialize;

use crate::range::TimeRange;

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
pub(crate) enum View {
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
    /// The output of a failed check, by its path in the merge queue's directory.
    Output(String),
    /// The run that has this branch.
    Run(String),
    /// One row in full.
    Details {
        row_kind: RowKind,
        id: String,
    },
}

impl View {
    pub(crate) const INBOX: Self = Self::Pane(Pane::Inbox);

    /// Finds the view at a URL path, which is given without its leading slash.
    pub(crate) fn from_path(path: &str) -> Option<Self> {
        let Some((noun, id)) = path.split_once('/') else {
            return Self::menu()
                .chain([Self::INBOX])
                .find(|view| view.url() == format!("/{path}"));
        };

        match noun {
            "commits" => return Some(Self::Commits(id.to_owned())),
            "output" => return Some(Self::Output(id.to_owned())),
            "runs" => return Some(Self::Run(id.to_owned())),
            "steps" => return Some(Self::Step(id.to_owned())),
            _ => {}
        }

        let row_type = ROW_TYPES.iter().find(|row_type| row_type.row_kind.noun() == noun)?;
        Some(Self::Details {
            row_kind: row_type.row_kind,
            id: id.to_owned(),
        })
    }

    /// Lists the views that every page links to. The overview stands in for the inbox.
    pub(crate) fn menu() -> impl Iterator<Item = Self> {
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
    pub(crate) fn follows_the_clock(&self) -> bool {
        let has_agent_output = matches!(self, Self::Details { row_kind, .. } if *row_kind == RowKind::Task);
        has_agent_output || matches!(self, Self::Timeline | Self::MergeQueue | Self::Run(_) | Self::Flow)
    }

    /// The menu entry that this view belongs to, such as the list that a row came from.
    pub(crate) fn menu_entry(&self) -> Self {
        match self {
            Self::Details { row_kind, .. } => Pane::ALL
                .into_iter()
                .find(|pane| pane.subcommand() == row_kind.noun())
                .map_or(Self::Overview, |pane| Self::Pane(pane).menu_entry()),
            Self::Pane(Pane::Inbox) | Self::Run(_) => Self::Overview,
            Self::Commits(_) | Self::Output(_) => Self::MergeQueue,
            Self::Step(_) => Self::Pane(Pane::Tasks),
            _ => self.clone(),
        }
    }

    pub(crate) fn url(&self) -> String {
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
            Self::Output(name) => format!("/output/{}", percent_encode(name)),
            Self::Run(branch) => format!("/runs/{}", percent_encode(branch)),
            Self::Details { row_kind, id } => details_url(*row_kind, id),
        }
    }

    /// The view's URL with a query string.
    pub(crate) fn url_with(&self, params: &ViewParams) -> String {
        let pairs: Vec<String> = params
            .to_pairs()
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

    pub(crate) fn title(&self) -> &str {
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
            Self::Output(_) => "Failed check",
            Self::Run(id) | Self::Details { id, .. } => id,
        }
    }
}

/// The query string of a view.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub(crate) struct ViewParams {
    /// The words that a row must contain to be shown.
    #[serde(rename = "find")]
    pub(crate) search: String,
    /// The inbox row that's shown in full, or empty for none.
    #[serde(rename = "open")]
    pub(crate) expanded_id: String,
    /// How far back the timeline and the recent landings go.
    pub(crate) range: TimeRange,
    /// The task that the graph is narrowed to, or empty for none.
    #[serde(rename = "task")]
    pub(crate) focus: String,
    /// The kind of event or decision that the list is narrowed to, or empty for all.
    #[serde(rename = "kind")]
    pub(crate) noun: String,
    /// The tag that the tasks or threads are narrowed to, or empty for all.
    pub(crate) tag: String,
    /// Their states, separated by commas.
    pub(crate) state: String,
    pub(crate) key: String,
    pub(crate) group: String,
    pub(crate) agent: String,
    pub(crate) error: String,
    /// The path or task that a thread is linked to.
    pub(crate) about: String,
    /// Times or durations, as `tasks list` takes them.
    pub(crate) since: String,
    pub(crate) until: String,
    /// Where the page starts, or empty for the first.
    pub(crate) cursor: String,
    /// The name of the step whose result is shown.
    pub(crate) step: String,
}

impl ViewParams {
    pub(crate) fn for_search(search: &str) -> Self {
        Self {
            search: search.to_owned(),
            ..Self::default()
        }
    }

    /// Lists each parameter's name in a URL, and its value.
    pub(crate) fn to_pairs(&self) -> Vec<(&'static str, &str)> {
        let range = match self.range {
            TimeRange::Auto => "",
            range => range.name(),
        };
        vec![
            ("find", self.search.as_str()),
            ("open", &self.expanded_id),
            ("range", range),
            ("task", &self.focus),
            ("kind", &self.noun),
            ("state", &self.state),
            ("key", &self.key),
            ("group", &self.group),
            ("tag", &self.tag),
            ("about", &self.about),
            ("agent", &self.agent),
            ("error", &self.error),
            ("since", &self.since),
            ("until", &self.until),
            ("cursor", &self.cursor),
            ("step", &self.step),
        ]
    }

    /// The same search, with this row expanded.
    pub(crate) fn with_expanded(&self, id: &str) -> Self {
        Self {
            expanded_id: id.to_owned(),
            ..self.clone()
        }
    }

    /// The same search, with no row expanded.
    pub(crate) fn collapsed(&self) -> Self {
        self.with_expanded("")
    }

    /// Whether each word of the search appears in at least one of the cells.
    pub(crate) fn matches(&self, texts: &[impl Borrow<str>]) -> bool {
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

/// Turns a parameter into a filter, which an empty one doesn't set.
pub(crate) fn nonempty(value: &str) -> Option<String> {
    (!value.is_empty()).then(|| value.to_owned())
}

/// The URL that shows a row in full, such as `/tasks/3f`.
pub(crate) fn details_url(row_kind: RowKind, id: &str) -> String {
    format!("/{}/{}", row_kind.noun(), percent_encode(id))
}

/// The URL of a step's whole result. A browser would rewrite a name such as `..` if it were part of the path.
pub(crate) fn step_url(task: &str, step: &str) -> String {
    View::Step(task.to_owned()).url_with(&ViewParams {
        step: step.to_owned(),
        ..ViewParams::default()
    })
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
            row_kind: RowKind::Task,
            id: "3f".to_owned(),
        };
        assert_eq!(task.menu_entry().url(), "/tasks");
        assert_eq!(View::from_path("tasks/3f"), Some(task));

        assert_eq!(View::from_path("store/purge"), None);
        assert_eq!(details_url(RowKind::Lock, "src/ä b?.rs"), "/locks/src/%C3%A4%20b%3F.rs");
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
