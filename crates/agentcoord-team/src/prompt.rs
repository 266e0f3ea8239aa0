//! Writes what an agent is told, and reads the two special answers that it can give.

use std::fmt::Write;

use agentcoord::core::task::TaskDetail;
use agentcoord_git::CommitId;

use crate::record::RunRecord;
use crate::team::Team;

const NOTHING_NEEDED: &str = "NOTHING NEEDED:";
const QUESTION: &str = "QUESTION:";

/// How much of the plan, a diff or another long text an agent is shown. It can read the rest itself.
const MAX_SECTION_BYTES: usize = 8_000;

/// What an agent needs to know about a task.
#[derive(Debug, Default)]
pub(crate) struct Briefing {
    pub(crate) title: String,
    pub(crate) description: Option<String>,
    /// The title and the closing summary of each task that it waited for.
    pub(crate) dependencies: Vec<(String, String)>,
    /// The titles of the tasks that other agents are working on.
    pub(crate) others: Vec<String>,
    /// The changes that earlier attempts have left in the worktree.
    pub(crate) diff: String,
    /// The commit with which a task of the same text has landed before.
    pub(crate) earlier_commit: Option<CommitId>,
}

impl From<&TaskDetail> for Briefing {
    fn from(detail: &TaskDetail) -> Self {
        Self {
            title: detail.task.title.clone(),
            description: detail.description.clone(),
            ..Self::default()
        }
    }
}

/// What has happened since an agent last worked on a task.
#[derive(Debug, Default)]
pub(crate) struct News {
    /// Each question, with its answer.
    pub(crate) answers: Vec<(String, String)>,
    /// Why the work hasn't landed.
    pub(crate) feedback: Option<String>,
}

/// How an agent ended its turn.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Answer<'a> {
    Summary(&'a str),
    NothingNeeded(&'a str),
    Question(&'a str),
}

impl<'a> Answer<'a> {
    /// A marker only counts at the start of a line, where models sometimes put it in bold.
    pub(crate) fn parse(message: &'a str) -> Self {
        let find = |marker: &str| {
            let is_at_start = |at: &usize| {
                let before = message[..*at].rsplit('\n').next().unwrap_or_default();
                before.trim_matches([' ', '*', '#', '`']).is_empty()
            };
            let at = message.rmatch_indices(marker).map(|(at, _)| at).find(is_at_start)?;
            Some(message[at + marker.len()..].trim_matches(|letter: char| letter == '*' || letter.is_whitespace()))
        };

        match (find(QUESTION).filter(|text| !text.is_empty()), find(NOTHING_NEEDED)) {
            (Some(question), _) => Self::Question(question),
            (None, Some(reason)) => Self::NothingNeeded(reason),
            (None, None) => Self::Summary(message.trim()),
        }
    }
}

/// Writes the prompt that starts a session.
pub(crate) fn write_prompt(team: &Team, record: &RunRecord, briefing: &Briefing, news: &News) -> String {
    let mut prompt = format!(
        "You're one of several agents working through a plan, with nobody watching. Do this one task, in the current \
         directory.\n{}{}",
        write_task(briefing),
        write_news(news)
    );

    let list = |(title, text): &(String, String)| format!("- {title}: {}\n", shorten(text, MAX_SECTION_BYTES / 8));
    let dependencies: String = briefing.dependencies.iter().map(list).collect();
    let earlier = briefing.earlier_commit.as_ref().map(|commit| {
        format!(
            "A task with the same text was done before, in commit {}. The plan asks for it again.",
            commit.short()
        )
    });
    let plan = match team
        .work
        .file()
        .filter(|_| team.options.plan_text.len() > MAX_SECTION_BYTES)
    {
        Some(file) => (
            "The parts of the plan that belong to no task",
            &file.quote_rest(&record.list_parts()),
        ),
        None => ("The whole plan, for context only", &team.options.plan_text),
    };

    for (heading, text) in [
        ("An earlier run", &earlier.unwrap_or_default()),
        plan,
        ("Finished tasks that yours builds on", &dependencies),
        ("Tasks that other agents are doing", &briefing.others.join("\n")),
        (
            "What an earlier attempt has left in the worktree (undo whatever doesn't fit the task)",
            &briefing.diff,
        ),
    ] {
        add_section(&mut prompt, heading, text);
    }

    let rules = format!(
        "- Your work only lands if this command passes: {check}\n\
         - Leave your changes in the worktree. They're committed and landed for you, so don't push, switch branches, \
           or claim, complete or land anything with `agentcoord`, whatever other instructions say.\n\
         - Don't tick off or edit the plan. If your work conflicts with another agent's, you'll be asked to resolve that.\n\
         - End with a short summary of what you changed. The agents whose tasks build on yours will read it.\n\
         - If the task needs no change, end with a line that starts with `{NOTHING_NEEDED}` and says why.\n\
         - If you can't continue without a person's decision, end with a line that starts with `{QUESTION}` and asks \
           for it. You'll be called again with the answer, and keep your changes.",
        check = team.recipe.check
    );
    add_section(&mut prompt, "Rules", &rules);
    add_section(&mut prompt, "This project's instructions", &team.instructions);
    prompt
}

/// Writes the prompt that resumes a session. The session may have been compacted, so this repeats the task.
pub(crate) fn write_follow_up(briefing: &Briefing, news: &News) -> String {
    let (task, news) = (write_task(briefing), write_news(news));
    format!("Continue with your task, under the same rules.\n{task}{news}")
}

fn write_task(Briefing { title, description, .. }: &Briefing) -> String {
    let description = description.as_deref().unwrap_or_default();
    // A title that was too long is repeated in full in the description.
    let is_repeated = title
        .strip_suffix('…')
        .is_some_and(|start| description.starts_with(start));
    let text = if is_repeated {
        description.to_owned()
    } else {
        format!("{title}\n\n{description}")
    };
    format!("\n# Your task\n\n{}\n", text.trim_end())
}

fn write_news(news: &News) -> String {
    let mut text = String::new();
    for (question, answer) in &news.answers {
        add_section(&mut text, "An answer", &format!("You asked: {question}\n\n{answer}"));
    }
    add_section(
        &mut text,
        "What's left to do",
        news.feedback.as_deref().unwrap_or_default(),
    );
    text
}

fn add_section(prompt: &mut String, heading: &str, text: &str) {
    if !text.trim().is_empty() {
        _ = write!(prompt, "\n# {heading}\n\n{}\n", shorten(text.trim(), MAX_SECTION_BYTES));
    }
}

pub(crate) fn shorten(text: &str, max_bytes: usize) -> String {
    let end = (0..=max_bytes.min(text.len())).rfind(|at| text.is_char_boundary(*at));
    let end = end.unwrap_or_default();
    format!("{}{}", &text[..end], if end < text.len() { "…" } else { "" })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn marker_only_counts_at_the_start_of_a_line() {
        let mention = "I didn't need `QUESTION:` here";

        for (message, expected) in [
            ("Done.\n**QUESTION:** LRU or FIFO?\n", Answer::Question("LRU or FIFO?")),
            ("NOTHING NEEDED: it exists", Answer::NothingNeeded("it exists")),
            (mention, Answer::Summary(mention)),
        ] {
            assert_eq!(Answer::parse(message), expected);
        }
    }
}
