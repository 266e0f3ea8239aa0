//! `log`: what agents and people have done. For files, it also has the commits.

mod commits;
mod entry;
mod events;

use serde::Serialize;

use self::entry::Entry;
use crate::clock::moment;
use crate::context::Context;
use crate::error::CliError;
use crate::operations::locks::suggest::warn_about_typos;
use crate::output::{Grid, Page, Render, Stamp, Tone, json};

/// Which files, and since when.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "The log keeps the last 100,000 events of the workspace; commits come from this branch. A commit that \
                  an agent made on this machine is credited to it. Set `commit.trailer` to name the agent in the commit \
                  itself, for other clones."
)]
pub(crate) struct Args {
    /// Files and directories: which agents changed them, and in which commits [default: everything that happened]
    #[arg(value_name = "PATH")]
    paths: Vec<String>,
    /// Only what happened after a time, such as yesterday, or a duration before now
    #[arg(long, value_name = "TIME|DURATION", value_parser = moment::past, allow_hyphen_values = true)]
    since: Option<Stamp>,
    /// Maximum number of rows
    #[arg(short = 'n', long, value_name = "N", default_value = "50")]
    limit: usize,
}

/// What has happened, the newest first.
#[derive(Debug, Serialize)]
pub(crate) struct View {
    items: Vec<Entry>,
}

impl Render for View {
    fn table(&self, page: &mut Page) {
        let mut grid = Grid::new(["WHEN", "BY", "WHAT", "COMMIT", "FILES"])
            .prose(["WHAT", "FILES"])
            .path("FILES");
        // One file is known from the command.
        let is_one = self.items.windows(2).all(|two| two[0].paths == two[1].paths);
        for entry in &self.items {
            let files = if is_one { String::new() } else { entry.paths.join(", ") };
            let commit = entry.commit.clone().unwrap_or_default();
            let tone = if commit.is_empty() { Tone::Plain } else { Tone::Strong };
            grid.row(
                tone,
                [
                    entry.at.local(),
                    entry.who().to_owned(),
                    entry.what.clone(),
                    commit,
                    files,
                ],
            );
        }
        page.grid(
            grid.or_line("nothing is known to have happened"),
            usize::MAX,
            "agentcoord log",
        );
    }

    fn lines(&self) -> Option<json::Lines> {
        json::lines(&self.items)
    }
}

/// Reads the log.
///
/// # Errors
/// `INVALID` for a word that is no path.
pub(crate) async fn run(context: &Context, args: Args) -> Result<View, CliError> {
    let paths = context.lock_paths(&args.paths)?;
    let since = args.since.unwrap_or(Stamp(0));
    let mut items = events::read(context, &paths, since, args.limit).await?;
    if !paths.is_empty() {
        items.extend(commits::read(context, &paths, since, args.limit)?);
        items.sort_by_key(|entry| std::cmp::Reverse(entry.at));
        items.truncate(args.limit);
    }
    if items.is_empty() {
        warn_about_typos(context, &args.paths).await?;
    }
    Ok(View { items })
}
