//! Shows the end of a history in a terminal.

use agentcoord_check::last_lines;
use agentcoord_history::story::{Entry, Kind, Story, Subject};
use agentcoord_util::escape::{quote_excerpt, shorten_principal};

use super::logs::LogFile;
use crate::context::Context;
use crate::error::CliError;
use crate::output::{Format, Page, Stamp, Tone, ago};

const MAX_SHOWN_ENTRIES: usize = 20;
/// How much of a failed check's output is shown.
const MAX_OUTPUT_LINES: usize = 5;
/// The width of a time, and the spaces around it.
const DETAIL_INDENT: usize = 12;

#[derive(Debug)]
pub struct StoryView {
    entries: Vec<(Entry, Option<LogFile>)>,
    /// What to say about the entries before these, if there are any.
    earlier: Option<String>,
}

impl StoryView {
    /// Returns `None` for scripts and with `--quiet`, which shouldn't pay for reading the event log.
    pub async fn read(context: &Context, subject: Subject) -> Result<Option<Self>, CliError> {
        if context.options().format != Format::Table || context.options().quiet {
            return Ok(None);
        }

        let command = match &subject {
            Subject::Task { key, .. } => format!("log {key}"),
            Subject::Agent { name, .. } => format!("log --agent {name}"),
        };
        let story = Story::read(context.connection().await?, subject).await?;
        let hidden = story.entries.len().saturating_sub(MAX_SHOWN_ENTRIES);
        let earlier = match hidden {
            0 => story.is_partial.then(|| "earlier events have been pruned".to_owned()),
            _ => Some(format!("for earlier events, run `agentcoord {command}`")),
        };

        let with_log = |entry: Entry| {
            let log = entry
                .log
                .as_ref()
                .and_then(|name| LogFile::find_check_log(context, name));
            (entry, log)
        };
        Ok(Some(Self {
            entries: story.entries.into_iter().skip(hidden).map(with_log).collect(),
            earlier,
        }))
    }

    pub fn print(&self, page: &mut Page) {
        page.gap();
        page.line("history");
        if let Some(earlier) = &self.earlier {
            page.toned(Tone::Faint, format!("  {earlier}"));
        }

        for (entry, log) in &self.entries {
            print_entry(entry, log.as_ref(), page);
        }
    }
}

fn print_entry(entry: &Entry, log: Option<&LogFile>, page: &mut Page) {
    let tone = match entry.kind {
        Kind::Routine => Tone::Plain,
        Kind::Wait | Kind::Conflict => Tone::Warn,
        Kind::Failure => Tone::Bad,
        Kind::Success => Tone::Added,
    };
    let sentence = format!("{} {}", shorten_principal(&entry.by), entry.text);
    page.toned(
        tone,
        format!("  {:<8}  {}", ago(Stamp(entry.at)), sentence.trim_start()),
    );

    if let Some(quote) = &entry.quote {
        page.block(quote_excerpt(quote), DETAIL_INDENT);
    }
    if let Some(log) = log {
        let lines = last_lines(log.path());
        page.block(
            lines[lines.len().saturating_sub(MAX_OUTPUT_LINES)..].join("\n"),
            DETAIL_INDENT + 2,
        );
        page.block(
            format!("the whole output is in {}", log.path().display()),
            DETAIL_INDENT,
        );
    }
    if let Some(commits) = &entry.commits {
        let command = match commits.split_once("..") {
            Some((base, tip)) => format!("git diff {base:.8} {tip:.8}"),
            None => format!("git show {commits:.8}"),
        };
        page.block(command, DETAIL_INDENT);
    }
}
