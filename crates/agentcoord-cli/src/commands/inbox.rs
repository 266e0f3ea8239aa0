//! `inbox`: what waits for a person. `status`, `top`, the web page and `notify` show the same list.

#[path = "../../../agentcoord/src/attention/mod.rs"]
mod need;

use agentcoord::core::store::Backend;
use agentcoord::settings::keys::STUCK_AFTER;
use serde::Serialize;

pub(crate) use self::need::{Kind, Need, Needs};
use crate::context::Context;
use crate::error::CliError;
use crate::exit::Exit;
use crate::output::{Grid, Page, Render, Stamp, Tone, ago, items};

/// Whether to check or to show the inbox.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Exit with code 8 if something waits
    #[arg(long)]
    check: bool,
}

/// Everything that waits for a person, in the order of [`Kind`].
#[derive(Debug, Serialize)]
pub(crate) struct View {
    items: Vec<Need>,
    #[serde(skip)]
    check: bool,
}

/// Adds the table with at most `most` rows, and the commands that settle what it shows.
pub(crate) fn show(needs: &[Need], page: &mut Page, most: usize) {
    let mut grid =
        Grid::new(["ID", "NEEDS YOU", "AGENT", "WHAT", "SINCE", "EXPIRES", "WHERE"]).prose(["WHAT", "WHERE"]);
    for need in needs {
        // An agent is known by its name.
        let is_agent = need.kind.shown_by() == "agents show";
        let cells = [
            if is_agent { String::new() } else { need.id.clone() },
            need.kind.word().to_owned(),
            need.agent.clone().unwrap_or_default(),
            need.what.clone(),
            ago(need.since),
            need.expires_at.map(Stamp::ahead).unwrap_or_default(),
            need.place.clone().unwrap_or_default(),
        ];
        let tone = if need.kind == Kind::Approval {
            Tone::Warn
        } else {
            Tone::Bad
        };
        grid.row(tone, cells).about(need.kind.shown_by(), &need.id, need.state);
    }
    page.grid(grid.or_line("nothing needs you"), most, "agentcoord inbox");
    let mut commands: Vec<&str> = needs.iter().take(most).map(|need| need.kind.commands()).collect();
    // The needs are sorted by kind, so equal commands are neighbours.
    commands.dedup();
    for command in commands {
        page.toned(Tone::Faint, command);
    }
}

impl Render for View {
    fn table(&self, page: &mut Page) {
        show(&self.items, page, page.rows());
    }

    items!(|need| need.id.clone());

    fn exit(&self) -> Exit {
        if self.check && !self.items.is_empty() {
            Exit::CheckFailed
        } else {
            Exit::Done
        }
    }
}

/// Shows what waits for a person.
///
/// # Errors
/// When the engine cannot be reached.
pub(crate) async fn run(context: &Context, args: Args) -> Result<View, CliError> {
    Ok(View {
        items: read(context).await?,
        check: args.check,
    })
}

/// Returns what waits for a person.
///
/// # Errors
/// When the engine cannot be reached.
pub(crate) async fn read(context: &Context) -> Result<Vec<Need>, CliError> {
    let store = context.store().await?;
    let agents = store.agents();
    let (agents, needs) = tokio::try_join!(biased; agents.list(false), Needs::read(&store))?;
    Ok(needs.with(&agents, context.settings().duration(STUCK_AFTER)))
}
