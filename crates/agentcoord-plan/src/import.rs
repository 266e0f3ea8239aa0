//! The first step of an import: detecting a source's format and parsing it, without touching the workspace.

use agentcoord::core::op::sha256;

use crate::diff::{Issues, Plan};
use crate::error::PlanError;
use crate::formats::{Content, detect_content, issues, markdown, trackers, unsupported};
use crate::item::Item;
use crate::reporter::Reporter;
use crate::source::Source;
use crate::stream::JsonLines;
use crate::warning::Warning;

/// The most tasks that are taken from a text without checkboxes. In a longer text, most lists aren't a plan.
const MAX_GUESSED_ITEMS: usize = 100;

/// A source whose format is known.
#[derive(Debug)]
pub enum Import {
    /// A Markdown plan, or the tasks of another tracker.
    Plan(Plan),
    /// GitHub issues.
    Issues(Issues),
    /// Tasks in AgentCoord's own JSON format.
    JsonLines(JsonLines),
}

impl Import {
    /// Detects the format of `source`, and parses it unless it can be streamed.
    ///
    /// Later imports recognise a plan by its `path`, which should therefore be relative to the worktree root. Without a
    /// path, a plan counts as new unless its text is unchanged or all its items have ids.
    pub fn read(mut source: Source, path: Option<&str>, reporter: &dyn Reporter) -> Result<Self, PlanError> {
        let file = source.name().to_owned();

        let (items, text) = match detect_content(&mut source)? {
            Content::JsonLines => {
                tracing::debug!(file, "importing JSON lines");
                return Ok(Self::JsonLines(JsonLines::new(source)));
            }
            Content::Issues(values) => {
                tracing::debug!(file, "importing GitHub issues");
                let export = issues::parse_export(&file, values)?;
                return Ok(Self::Issues(Issues::new(file, export)));
            }
            Content::Tracker(lists) => {
                tracing::debug!(file, "importing the tasks of another tracker");
                (read_tracker_items(&file, lists, reporter)?, source.read_all()?)
            }
            Content::Text(text) => {
                tracing::debug!(file, "importing Markdown");
                (read_markdown_items(&file, &text, reporter)?, text.into_bytes())
            }
        };

        let plan = match path {
            Some(path) => Plan::at_path(path, items)?,
            None if items.iter().all(|item| item.id.is_some()) => Plan::without_path(file.clone(), file, items)?,
            None => Plan::without_path(sha256(&text), file, items)?,
        };
        Ok(Self::Plan(plan))
    }
}

fn read_tracker_items(
    file: &str,
    lists: Vec<trackers::TaskList>,
    reporter: &dyn Reporter,
) -> Result<Vec<Item>, PlanError> {
    let export = trackers::parse_export(lists).map_err(|error| PlanError::InvalidTrackerEntry {
        file: file.to_owned(),
        reason: error.to_string(),
    })?;

    for warning in &export.warnings {
        reporter.warn(warning);
    }
    Ok(export.items)
}

/// Parses a Markdown plan, and says what was taken for its tasks if that isn't obvious.
fn read_markdown_items(file: &str, text: &str, reporter: &dyn Reporter) -> Result<Vec<Item>, PlanError> {
    let file = file.to_owned();
    let document = markdown::parse_document(text);

    // Naming the format is more helpful than listing the lines that were skipped, so this comes first.
    if let Some(format) = unsupported::detect_text_format(text, &document) {
        return Err(PlanError::UnsupportedFormat { file, format });
    }

    for warning in &document.warnings {
        reporter.warn(warning);
    }

    let count = document.items.len();
    match document.guess {
        Some(_) if count == 0 => reporter.warn(&Warning::NoItems { file }),
        Some(guess) if count > MAX_GUESSED_ITEMS => return Err(PlanError::TooManyGuessedItems { file, guess, count }),
        Some(guess) => reporter.warn(&Warning::GuessedItems { file, guess }),
        None if !document.items.iter().any(Item::is_open) => reporter.warn(&Warning::NoOpenItems { file }),
        None => {}
    }
    Ok(document.items)
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use agentcoord::core::op::Actor;
    use agentcoord::{Config, Connection, Style};
    use tempfile::TempDir;

    use super::*;
    use crate::report::Report;
    use crate::reporter::{ProgressBar, Stage};
    use crate::stream::TaskIds;

    /// A scratch workspace on SQLite, which collects the warnings of its imports.
    struct Workspace {
        root: TempDir,
        connection: Connection,
        warnings: Mutex<Vec<String>>,
    }

    impl Reporter for Workspace {
        fn warn(&self, warning: &Warning) {
            self.warnings.lock().expect("not poisoned").push(warning.to_string());
        }

        fn start_stage(&self, _: Stage, _: u64) -> Box<dyn ProgressBar> {
            Box::new(())
        }
    }

    impl Workspace {
        async fn new() -> Self {
            let root = tempfile::tempdir().expect("a directory");
            let config = Config::new(root.path(), root.path().join("state"));
            let connection = Connection::open(config, Style::OneShot).await.expect("a connection");
            Self {
                root,
                connection,
                warnings: Mutex::default(),
            }
        }

        async fn import(&self, text: &str) -> Result<Report, PlanError> {
            let source = Source::from_reader("plan", text.as_bytes())?;
            let store = self.connection.store().await?;
            let actor = Actor::Human("ann".to_owned());

            let diff = match Import::read(source, Some("plan"), self)? {
                Import::Plan(plan) => plan.diff(&store, self).await?,
                Import::Issues(issues) => issues.diff(&store, self).await?,
                Import::JsonLines(lines) => {
                    let open_store = async || Ok::<_, PlanError>(self.connection.store().await?);
                    let lines = lines.validate(self.root.path(), open_store, self).await?;
                    return lines.apply(&self.connection, &actor, TaskIds::Collect, self).await;
                }
            };
            diff.apply(&self.connection, &actor).await
        }

        /// Imports `text`, and counts the created, updated, closed and unchanged tasks.
        async fn import_and_count(&self, text: &str) -> [usize; 4] {
            let report = self.import(text).await.expect("an import");
            [report.created, report.updated, report.closed, report.duplicates]
        }
    }

    #[tokio::test]
    async fn the_queue_follows_an_edited_plan() {
        let workspace = Workspace::new().await;
        let plan = "- [ ] Add a reader\n- [ ] Fix the lgoin\n- [ ] Write the docs\n- [ ] Drop the cache\n";
        assert_eq!(workspace.import_and_count(plan).await, [4, 0, 0, 0]);

        let saved_on_windows = format!("\u{feff}{}", plan.replace('\n', "\r\n"));
        assert_eq!(workspace.import_and_count(&saved_on_windows).await, [0, 0, 0, 4]);

        let edited = "- [x] Add a reader\n- [ ] Fix the login\n- [ ] Write the docs\n- [ ] Release version 2 today\n";
        assert_eq!(workspace.import_and_count(edited).await, [1, 1, 1, 1]);

        let warnings = workspace.warnings.lock().expect("not poisoned");
        assert_eq!(warnings.len(), 1);
        assert!(warnings[0].starts_with("in the queue, but not in plan any more: Drop the cache ("));
    }

    #[tokio::test]
    async fn a_task_follows_its_issue() {
        let workspace = Workspace::new().await;
        let issue = |state: &str| format!(r#"[{{"number": 7, "title": "Fix it", "state": "{state}"}}]"#);

        assert_eq!(workspace.import_and_count(&issue("CLOSED")).await, [0, 0, 0, 0]);
        assert_eq!(workspace.import_and_count(&issue("OPEN")).await, [1, 0, 0, 0]);
        assert_eq!(workspace.import_and_count(&issue("OPEN")).await, [0, 0, 0, 1]);
        assert_eq!(workspace.import_and_count(&issue("CLOSED")).await, [0, 0, 1, 0]);
        assert_eq!(workspace.import_and_count(&issue("OPEN")).await, [0, 1, 0, 0]);
    }

    #[tokio::test]
    async fn json_lines_are_written_once_and_only_if_all_are_valid() {
        let workspace = Workspace::new().await;
        let lines = "{\"title\": \"a\", \"key\": \"first\"}\n{\"title\": \"b\", \"depends_on\": [\"first\"]}\n";

        let with_repeated_key = format!("{lines}{{\"title\": \"c\", \"key\": \"first\"}}");
        let error = workspace.import(&with_repeated_key).await.expect_err("a repeated key");
        assert_eq!(error.to_string(), "plan: 1 line is invalid; nothing was written");

        assert_eq!(workspace.import_and_count(lines).await, [2, 0, 0, 0]);
        assert_eq!(workspace.import_and_count(lines).await, [0, 0, 0, 2]);
    }
}
