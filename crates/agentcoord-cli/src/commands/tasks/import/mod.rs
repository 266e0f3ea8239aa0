//! `tasks import`: creates tasks from what people and their tools have written down, and keeps them up to date.
//!
//! [`content`] tells the format. Tasks as JSON [lines] are read twice and never held together. Issues of GitHub and plans
//! become [changes], which are decided for all items before one is written.

#[path = "../../../../../agentcoord-plan/src/invalid_entries.rs"]
mod bad;
#[path = "../../../../../agentcoord-plan/src/diff/changes.rs"]
mod changes;
#[path = "../../../../../agentcoord-plan/src/formats/detect.rs"]
mod content;
#[path = "../../../../../agentcoord-plan/src/stream/dependencies.rs"]
mod dependencies;
#[path = "../../../../../agentcoord-plan/src/formats/unsupported.rs"]
mod foreign;
#[path = "../../../../../agentcoord-plan/src/formats/issues.rs"]
mod issues;
#[path = "../../../../../agentcoord-plan/src/item.rs"]
mod item;
#[path = "../../../../../agentcoord-plan/src/matching/matcher.rs"]
mod known;
#[path = "../../../../../agentcoord-plan/src/formats/json_lines.rs"]
mod line;
#[path = "../../../../../agentcoord-plan/src/stream/writer.rs"]
mod lines;
#[path = "../../../../../agentcoord-plan/src/formats/markdown/mod.rs"]
mod markdown;
#[path = "../../../../../agentcoord-plan/src/diff/plan.rs"]
mod plan;
#[path = "../../../../../agentcoord-plan/src/source/mod.rs"]
mod source;
#[path = "../../../../../agentcoord-plan/src/formats/trackers/entry.rs"]
mod tracked;
mod view;

use agentcoord::core::op::sha256;

use self::content::Content;
use self::item::{Item, LeftOut, State, listed};
use self::source::Source;
use self::view::View;
use crate::context::Context;
use crate::error::CliError;

/// Tasks that a text without check boxes may have. In a longer one, most lists are no plan.
const GUESSED: usize = 100;

/// Help about files and their fields.
const HELP: &str = "\
The content tells the format, not the name of the file.

Markdown: each item with an open check box is a task, such as `- [ ] title`. Its first sentence is the title, all else is \
the description, with the headings and items around it. A task waits for the open items within it. \
The tasks of Spec Kit also wait for earlier phases and steps, as `[P]` and `[US1]` say. Items in code, quotes \
and comments are no tasks. Without any check box, the tasks are the numbered headings, such as `### 2. Add a reader`, \
else the items of numbered lists, else those of all lists; a note says which. If some headings name the plan, such as \
`Next steps`, only what is below them counts.

After a change of the file, import it again: that creates the tasks of new items, updates those of changed ones, and \
completes those of items that are done by now. It changes no task that an agent has begun or finished, and names those that \
differ. It recognises a plan by its path, so text from stdin is a new plan, unless it is the same or its tasks have ids. Finished tasks \
are deleted after 7 days, so mark their items as done.

The tasks of Task Master (`.taskmaster/tasks/tasks.json`), Beads (`.beads/issues.jsonl`), Cursor (`.plan.md`) and similar \
tools are read in the same way, with their priorities and dependencies.

Issues of GitHub: `gh issue list --state all --limit 1000 --json number,title,body,labels,state,url | agentcoord tasks \
import -`. Each issue has one task, which commands also know by its number, such as '#42'. A later import updates the \
task. It cancels the task of a closed issue, unless an agent works on it.

JSON lines, or an array: each object is a task, with these fields:

- title: one line of text; the only required field
- description: longer text
- priority: 1 to 5, or a word as in `tasks add`; 5 is claimed first
- tags, requires: lists of words
- max_attempts: 1 to 1000
- lease, backoff: a duration such as \"30m\", or seconds
- not_before: a time such as \"2026-01-31T12:00:00Z\"
- touches: a list of paths that the work will change, from the root of the worktree, as in `tasks add`
- depends_on: a list of keys of earlier lines, or of ids of existing tasks
- payload: any JSON
- key: a name for the line, unique in the file

The whole file is checked first; if something is invalid, nothing is written. After an interruption, run the same \
command again within a day: it continues and creates no duplicates.";

/// What to import.
#[derive(Debug, clap::Args)]
#[command(after_help = HELP)]
pub(crate) struct Args {
    /// A Markdown plan, issues of GitHub, or tasks as JSON; - reads stdin
    file: String,
    /// Show what would be created, updated and closed, and change nothing
    #[arg(long)]
    dry_run: bool,
}

/// Imports the tasks.
///
/// # Errors
/// `INVALID` with what is wrong; nothing was written then.
pub(crate) async fn run(context: &Context, args: Args) -> Result<View, CliError> {
    let mut source = Source::open(context, &args.file)?;
    let name = source.name().to_owned();
    let (items, text) = match content::of(&mut source)? {
        Content::Lines => return lines::run(context, &mut source, args.dry_run).await,
        Content::Issues(values) => {
            return changes::run(context, issues::changes(context, &name, values).await?, args.dry_run).await;
        }
        Content::Tracked(lists) => {
            let read = tracked::read(lists);
            let (items, left) = read.map_err(|why| CliError::invalid(format!("{name}: {why}; nothing was written")))?;
            tell(context, &left);
            (items, source.whole()?)
        }
        Content::Text(text) => (of_text(context, &name, &text)?, text.into_bytes()),
    };
    let file = (args.file != "-").then(|| place(context, &args.file));
    // From stdin, only ids or the text itself can tell a plan from others.
    let has_ids = items.iter().all(|item| item.id.is_some());
    let name = file
        .clone()
        .unwrap_or_else(|| if has_ids { name } else { sha256(&text) });
    changes::run(
        context,
        plan::changes(context, &name, file.as_deref(), items).await?,
        args.dry_run,
    )
    .await
}

/// Reads the tasks of a text, and says what was taken for them if that is not clear.
fn of_text(context: &Context, name: &str, text: &str) -> Result<Vec<Item>, CliError> {
    let markdown::Plan { items, guess, left } = markdown::read(text);
    let format = if foreign::is_org(text) {
        Some("an Org file")
    } else {
        // A text with check boxes is a plan, whatever else it looks like.
        guess.and_then(|_| foreign::text(text, !items.is_empty()))
    };
    // The name of the format helps more than a list of lines that are no items.
    if let Some(format) = format {
        return Err(foreign::refusal(name, format));
    }
    tell(context, &left);
    match guess {
        Some(_) if items.is_empty() => context.note(&format!("{name} has no line such as `- [ ] title`")),
        Some(guess) if items.len() > GUESSED => {
            let message = format!(
                "{name} has no check box, and {guess} are {}; nothing was written",
                items.len()
            );
            return Err(CliError::invalid(message).notes(vec!["write `- [ ]` before those that are tasks".to_owned()]));
        }
        Some(guess) => context.note(&format!("{name} has no check box, so its tasks are {guess}")),
        None if items.iter().all(|item| item.state != State::Open) => context.note(&format!("{name} has no open item")),
        None => true,
    };
    Ok(items)
}

/// Returns the path of a file from the root of the worktree, so that it is the same in all worktrees.
fn place(context: &Context, file: &str) -> String {
    context
        .lock_path(file)
        .map_or_else(|_| file.to_owned(), |path| path.to_string())
}

fn tell(context: &Context, left: &LeftOut) {
    for (what, items) in left.iter().filter(|(_, items)| !items.is_empty()) {
        context.note(&format!("left out {what}: {}", listed(items)));
    }
}
