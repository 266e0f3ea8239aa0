//! GitHub issues, as `gh issue list --json` prints them.

use std::collections::{BTreeMap, BTreeSet};

use agentcoord::core::invisible::is_invisible;
use agentcoord::core::limits;
use agentcoord::core::task::{Issue, NewTask};
use serde::Deserialize;
use serde_json::Value;

use super::prose::{Label, Reference, Relation, Statement, find_statements, join_lines, parse_label, parse_references};
use crate::error::PlanError;
use crate::generated_key::set_generated_key;
use crate::invalid_entries::{EntryKind, InvalidEntries};
use crate::source::text::normalize_text;
use crate::validation::seal_and_validate;
use crate::warning::excerpt;

/// The issues of an export.
#[derive(Debug)]
pub(crate) struct IssueExport {
    /// Ordered by number. `gh` prints the newest first, but the oldest should be claimed first.
    pub(crate) issues: BTreeMap<u32, ParsedIssue>,
    pub(crate) invalid: InvalidEntries,
}

/// An issue, and the task that it stands for.
#[derive(Debug)]
pub(crate) struct ParsedIssue {
    pub(crate) issue: Issue,
    pub(crate) task: NewTask,
    /// The numbers of the issues that it waits for.
    pub(crate) dependencies: BTreeSet<u32>,
    /// Anything else that it says it waits for, such as an issue in another repository.
    pub(crate) unclear_dependencies: Vec<String>,
}

impl ParsedIssue {
    /// Returns the task, linked to its issue.
    pub(crate) fn to_task(&self) -> NewTask {
        let mut task = self.task.clone();
        task.issue = Some(self.issue.clone());
        task
    }

    /// Reads statements such as `Depends on #12`, and task lists of other issues.
    fn read_dependencies(&mut self) {
        let body = normalize_text(self.task.description.as_deref().unwrap_or_default());
        // Every other part is inside a code block.
        let prose = body.split("```").step_by(2).flat_map(str::lines);

        for line in join_lines((0..).zip(prose)) {
            if let Some(entry) = line.text.strip_prefix("[ ] ")
                && entry.starts_with('#')
            {
                self.add_dependencies(entry, Origin::Prose);
            }

            for statement in find_statements(&line.text) {
                if let Some(origin) = classify_statement(&statement, &line.text) {
                    self.add_dependencies(statement.object, origin);
                }
            }
        }
    }

    /// Reads GitHub's `blockedBy` field, which is either a list of issues or an object that has one in `nodes`.
    fn read_blockers(&mut self, blocked_by: &Value) {
        let blockers = blocked_by.get("nodes").unwrap_or(blocked_by).as_array();

        for blocker in blockers
            .into_iter()
            .flatten()
            .filter(|blocker| blocker["state"] != "CLOSED")
        {
            // If both repositories are known, the URL shows whether the blocker is in another one.
            let reference = match (blocker["url"].as_str(), &self.issue.repository) {
                (Some(url), Some(_)) => url.to_owned(),
                _ => format!("#{}", blocker.get("number").unwrap_or(blocker)),
            };
            self.add_dependencies(&reference, Origin::Field);
        }
    }

    /// Adds the issues in a list such as `#12 and #14`.
    fn add_dependencies(&mut self, list: &str, origin: Origin) {
        for reference in parse_references(list) {
            let numbers = self.find_issue_numbers(&reference);

            let looks_like_issue = reference.text.contains('#') || reference.text.contains("/issues/");
            let is_meant_as_dependency = origin == Origin::Field || looks_like_issue;
            if numbers.is_empty() && is_meant_as_dependency {
                self.unclear_dependencies.push(excerpt(reference.text));
            }
            self.dependencies
                .extend(numbers.into_iter().filter(|&number| number != self.issue.number));
        }
    }

    /// Returns the issues of this repository that a reference names, either as `#12` or by their URL.
    fn find_issue_numbers(&self, reference: &Reference<'_>) -> Vec<u32> {
        let labels = reference.labels.iter().filter(|label| label.kind == Label::ISSUE);
        let mut numbers = Vec::from_iter(labels.map(|label| label.number[0]));

        if let Some(repository) = &self.issue.repository
            && let Some((_, after_address)) = reference.text.split_once(&format!("{repository}/issues/"))
            && let Some((label, _)) = parse_label(after_address)
        {
            numbers.push(label.number[0]);
        }
        numbers
    }
}

/// Where a list of dependencies was found.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Origin {
    /// A field such as `Depends on: ...`, in which every entry is meant as a dependency.
    Field,
    /// Other text, in which only references to issues count.
    Prose,
}

/// Returns `None` if the statement in this line isn't about what the issue waits for.
fn classify_statement(statement: &Statement<'_>, line: &str) -> Option<Origin> {
    match statement.relation {
        Relation::DependsOn | Relation::BlockedBy if statement.is_annotation() => Some(Origin::Field),
        Relation::DependsOn | Relation::BlockedBy => Some(Origin::Prose),
        // A line that starts with `Requires #12` counts, but `After #12` more often says when a bug appeared.
        Relation::After if statement.lead.trim().is_empty() && !line.starts_with("After") => Some(Origin::Prose),
        Relation::After | Relation::Before => None,
    }
}

/// The fields of an issue. `gh` prints whichever ones it's asked for, so unknown fields are ignored.
///
/// Users see this type's name in serde's error for an entry that isn't an object.
#[derive(Debug, Deserialize)]
struct Line {
    number: u32,
    title: String,
    body: Option<String>,
    labels: Option<Vec<IssueLabel>>,
    state: Option<String>,
    url: Option<String>,
    #[serde(default, rename = "blockedBy")]
    blocked_by: Value,
}

#[derive(Debug, Deserialize)]
struct IssueLabel {
    name: String,
}

#[derive(Debug, thiserror::Error)]
enum IssueError {
    #[error("state: `{0}` is neither OPEN nor CLOSED")]
    UnknownState(String),

    #[error("number: another issue has the same number")]
    RepeatedNumber,

    #[error(transparent)]
    InvalidTask(#[from] agentcoord::Error),
}

/// Parses the issues in `file`. It fails if one has the wrong shape, and collects those that only have bad values.
pub(crate) fn parse_export(file: &str, values: Vec<Value>) -> Result<IssueExport, PlanError> {
    let mut issues = BTreeMap::new();
    let mut invalid = InvalidEntries::new(EntryKind::Issue);

    for (index, value) in values.into_iter().enumerate() {
        let fields = deserialize_issue(file, index, value)?;
        let number = fields.number;

        match parse_issue(fields) {
            Ok(issue) => {
                if issues.insert(number, issue).is_some() {
                    invalid.add(number as usize, IssueError::RepeatedNumber);
                }
            }
            Err(error) => invalid.add(number as usize, error),
        }
    }
    Ok(IssueExport { issues, invalid })
}

fn deserialize_issue(file: &str, index: usize, value: Value) -> Result<Line, PlanError> {
    serde_path_to_error::deserialize(value).map_err(|error| {
        let json_path = match error.path().to_string().as_str() {
            "." => format!("[{index}]"),
            field => format!("[{index}].{field}"),
        };
        PlanError::MalformedIssue {
            file: file.to_owned(),
            json_path,
            cause: error.into_inner(),
        }
    })
}

fn parse_issue(fields: Line) -> Result<ParsedIssue, IssueError> {
    let closed = match fields.state {
        None => false,
        Some(state) if state.eq_ignore_ascii_case("open") => false,
        Some(state) if state.eq_ignore_ascii_case("closed") => true,
        Some(state) => return Err(IssueError::UnknownState(state)),
    };

    let description = fields
        .body
        .map(|body| body.replace("\r\n", "\n"))
        .filter(|body| !body.trim().is_empty());
    let labels = fields.labels.unwrap_or_default();

    // With this key, two concurrent imports create one task, and neither of them fails.
    let mut task = NewTask::titled(fields.title);
    set_generated_key(&mut task, format_args!("issue/{}", fields.number));
    task.id = Issue::task_id(fields.number);
    task.description = description;
    task.tags = labels.iter().take(limits::TAGS).map(label_to_tag).collect();
    let task = seal_and_validate(task)?;

    let issue = Issue {
        number: fields.number,
        repository: fields.url.as_deref().and_then(repository_from_url),
        closed,
        digest: task.digest.clone(),
    };
    let mut parsed = ParsedIssue {
        issue,
        task,
        dependencies: BTreeSet::new(),
        unclear_dependencies: Vec::new(),
    };
    parsed.read_dependencies();
    parsed.read_blockers(&fields.blocked_by);
    Ok(parsed)
}

/// Some emoji consist of several that are joined by an invisible character, and tags can't contain those.
fn label_to_tag(label: &IssueLabel) -> String {
    label.name.replace(is_invisible, "").trim().to_owned()
}

/// Extracts `github.com/ann/shop` from `https://github.com/ann/shop/issues/42`.
fn repository_from_url(url: &str) -> Option<String> {
    let (_, address) = url.split_once("://")?;
    let (repository, _) = address.split_once("/issues/")?;
    Some(repository.to_owned())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_issue_becomes_a_task() {
        let issue = json!({
            "number": 42, "title": "Fix it", "body": "a\r\nb", "labels": [{"name": " bug "}], "state": "OPEN",
            "url": "https://github.com/ann/shop/issues/42", "author": "ann",
        });

        let mut export = parse_export("file", vec![issue]).expect("an export");
        let parsed = export.issues.remove(&42).expect("the issue");
        assert_eq!(parsed.issue.repository.as_deref(), Some("github.com/ann/shop"));

        let task = parsed.to_task();
        assert_eq!(task.key.as_deref(), Some("import/issue/42"));
        assert_eq!(task.description.as_deref(), Some("a\nb"));
        assert_eq!(task.tags, ["bug"]);
    }

    #[test]
    fn bad_values_are_collected_but_a_wrong_shape_fails() {
        let issue = json!({"number": 1, "title": "a"});
        let merged = json!({"number": 2, "title": "b", "state": "MERGED"});
        let export = parse_export("file", vec![issue.clone(), merged, issue]).expect("an export");
        assert_eq!(export.invalid.count(), 2);

        let error = parse_export("file", vec![json!({"number": 1, "title": 2})]).expect_err("a wrong shape");
        assert!(error.to_string().starts_with("file: [0].title: invalid type"));
    }
}
