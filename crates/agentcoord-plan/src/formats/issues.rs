//! Issues of GitHub, as `gh issue list --json` prints them. An issue has one task, which follows it: a later import
//! updates the task, or closes it.

use std::collections::BTreeMap;

use agentcoord::core::invisible::is_invisible;
use agentcoord::core::limits;
use agentcoord::core::record::TaskRecord;
use agentcoord::core::table::Keyed;
use agentcoord::core::task::{CancelTask, Issue, NewTask, RedriveTask, TaskStatus, UpdateTask};
use serde::Deserialize;
use serde_json::Value;

use super::bad::Bad;
use super::changes::{Change, Step, checked};
use crate::context::Context;
use crate::error::CliError;

/// The command that lists issues with all fields that an import reads.
pub(super) const LIST: &str = "gh issue list --state all --limit 1000 --json number,title,body,labels,state,url";

/// An issue. `gh` prints what it is asked for, so other fields are ignored.
#[derive(Debug, Deserialize)]
struct Line {
    number: u32,
    title: String,
    body: Option<String>,
    labels: Option<Vec<Label>>,
    state: Option<String>,
    url: Option<String>,
}

#[derive(Debug, Deserialize)]
struct Label {
    name: String,
}

/// Parses an issue, and what its task has from it.
fn parse(line: Line) -> Result<(Issue, NewTask), String> {
    let closed = match line.state.as_deref() {
        None => false,
        Some(state) if state.eq_ignore_ascii_case("open") => false,
        Some(state) if state.eq_ignore_ascii_case("closed") => true,
        Some(other) => return Err(format!("state: `{other}` is neither OPEN nor CLOSED")),
    };
    // https://github.com/ann/shop/issues/42
    let repository = line.url.as_deref().and_then(|url| {
        let (_, rest) = url.split_once("://")?;
        Some(rest.split_once("/issues/")?.0.to_owned())
    });
    let mut task = NewTask::titled(line.title);
    task.id = Issue::task_id(line.number);
    // Two imports at the same time then create one task, and neither fails.
    task.key = Some(format!("import/issue/{}", line.number));
    task.description = line
        .body
        .map(|body| body.replace("\r\n", "\n"))
        .filter(|body| !body.trim().is_empty());
    let labels = line.labels.unwrap_or_default().into_iter();
    // An emoji in a label may consist of several, joined by an invisible character, which no tag has.
    task.tags = labels
        .map(|label| label.name.replace(is_invisible, "").trim().to_owned())
        .collect();
    task.tags.truncate(limits::TAGS);
    let task = checked(task)?;
    Ok((
        Issue {
            number: line.number,
            repository,
            closed,
            digest: task.digest.clone(),
        },
        task,
    ))
}

/// Decides what makes each task what its issue is.
///
/// # Errors
/// `INVALID` with the wrong issues.
pub(super) async fn changes(context: &Context, file: &str, values: Vec<Value>) -> Result<Vec<Change>, CliError> {
    let mut bad = Bad::of("issue");
    // By number, because `gh` prints the newest first, and the oldest is to be claimed first.
    let mut issues = BTreeMap::new();
    for (i, value) in values.into_iter().enumerate() {
        let line: Line = serde_path_to_error::deserialize(value).map_err(|error| {
            let field = Some(error.path().to_string()).filter(|path| path != ".");
            let field = field.map(|path| format!(".{path}")).unwrap_or_default();
            let message = format!("{file}: [{i}]{field}: {}; nothing was written", error.inner());
            CliError::invalid(message).next("list the issues with all fields", LIST)
        })?;
        let number = line.number;
        match parse(line) {
            Ok(parsed) => {
                if issues.insert(number, parsed).is_some() {
                    bad.note(number as usize, "number: another issue has it too".to_owned());
                }
            }
            Err(why) => bad.note(number as usize, why),
        }
    }
    let numbers: Vec<u32> = issues.keys().copied().collect();
    let known = context.store().await?.tasks_of_issues(&numbers).await?;
    let (mut new, mut changes) = (Vec::new(), Vec::new());
    for ((number, (mut issue, task)), known) in issues.into_iter().zip(known) {
        match known {
            Some(known) => {
                if let Err(why) = keep_repository(&mut issue, &known) {
                    bad.note(number as usize, why);
                }
                changes.push((issue, task, known));
            }
            None if issue.closed => {}
            None => new.push(NewTask {
                issue: Some(issue),
                ..task
            }),
        }
    }
    if bad.count > 0 {
        return Err(bad.refusal(file));
    }
    let followed = changes
        .into_iter()
        .map(|(issue, task, known)| follow(context, issue, task, known));
    let created = new.into_iter().map(|task| Change {
        title: task.title.clone(),
        steps: vec![Step::Create(Box::new(task))],
        ..Change::default()
    });
    Ok(followed.chain(created).collect())
}

/// Takes over the repository that an earlier import has named.
fn keep_repository(issue: &mut Issue, known: &Keyed<TaskRecord>) -> Result<(), String> {
    let Some(of) = known.issue.as_ref().and_then(|issue| issue.repository.as_ref()) else {
        return Ok(());
    };
    let here = issue.repository.get_or_insert_with(|| of.clone());
    if here == of {
        return Ok(());
    }
    // The number of the issue would mean two things in this workspace.
    let (key, number) = (&known.key, issue.number);
    Err(format!(
        "url: it is of {here}, but task {key} is #{number} of {of}; if that has moved, import without url"
    ))
}

/// Decides what makes a task what its issue is.
fn follow(context: &Context, issue: Issue, task: NewTask, known: Keyed<TaskRecord>) -> Change {
    let (number, closed, key) = (issue.number, issue.closed, known.key.clone());
    let mut steps = Vec::new();
    let is_reopened = !closed && known.issue.as_ref().is_some_and(|issue| issue.closed);
    // A task that a person has cancelled stays cancelled.
    if is_reopened && known.status == TaskStatus::Cancelled {
        steps.push(Step::Redrive(RedriveTask { key: key.clone() }));
    } else if is_reopened && known.status == TaskStatus::Completed {
        context.note(&format!(
            "#{number} was opened again, but its task {key} is done; add another task for the rest"
        ));
    }
    let (title, was) = (
        task.title.clone(),
        Some(known.title.clone()).filter(|was| *was != task.title),
    );
    if known.issue.as_ref() != Some(&issue) {
        steps.push(Step::Update(UpdateTask::new(
            key.clone(),
            NewTask {
                issue: Some(issue),
                ..task
            },
        )));
    }
    if closed && !known.status.is_final() {
        if let Some(holder) = known.name.as_ref().filter(|_| known.session.is_some()) {
            let cancel = format!("agentcoord tasks cancel '#{number}'");
            context.note(&format!(
                "#{number} is closed, but {holder} works on it; to stop that: {cancel}"
            ));
        } else {
            let reason = Some(format!("issue #{number} was closed"));
            steps.push(Step::Cancel(CancelTask {
                key: key.clone(),
                reason,
            }));
        }
    }
    Change {
        title,
        id: Some(key),
        was,
        after: Vec::new(),
        steps,
    }
}
