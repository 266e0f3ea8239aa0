//! What each view shows: the answers of commands, and what a person can do about them.

use agentcoord::escape::escape_line;
use maud::{Markup, html};

use super::frame::Content;
use super::view::{Choice, View};
use super::{actions, answer, lists, locks, needs, table};
use crate::commands::panes::{self, PANES, Pane, Text, showing};
use crate::context::Context;
use crate::error::CliError;
use crate::output::grid::Row;
use crate::output::page::Part;
use crate::output::{Answer, Grid};

/// Things that need a person that the overview shows at once. They leave the agents in sight.
const NEEDS: usize = 15;
/// Agents that the overview shows.
const AGENTS: usize = 20;
/// Rows among which a person searches.
const SEARCHED: &str = "1000";

#[derive(Clone, Copy)]
pub(super) struct Reader<'a> {
    pub(super) context: &'a Context,
    /// Whether pages may change things.
    pub(super) is_writable: bool,
}

impl Reader<'_> {
    /// Returns what a view shows. `inbox` is what needs a person, and `log` has the last events, newest first.
    pub(super) async fn read(
        self,
        view: &View,
        choice: &Choice,
        inbox: &Result<Box<dyn Answer>, CliError>,
        log: &[String],
    ) -> Result<Content, CliError> {
        match view {
            &(View::Overview | View::INBOX) => {
                let inbox = inbox.as_ref().map_err(Clone::clone)?;
                self.needs(view, choice, inbox.as_ref()).await
            }
            View::Pane(pane) => Ok(Content {
                heading: None,
                main: self.pane(*pane, choice).await?,
            }),
            View::Log => Ok(Content {
                heading: None,
                main: events(log, choice),
            }),
            View::Row(opens, row) => {
                let (title, main) = self.row(opens, row).await?;
                Ok(Content {
                    heading: Some(title),
                    main,
                })
            }
        }
    }

    /// Returns what needs a person; in the overview the first things, and then the agents.
    async fn needs(self, view: &View, choice: &Choice, inbox: &dyn Answer) -> Result<Content, CliError> {
        let page = answer::whole(inbox);
        let all: Vec<&Row> = answer::rows(&page).collect();
        let opened = match all
            .iter()
            .filter_map(|row| row.subject.as_ref())
            .find(|about| about.id == choice.open)
        {
            Some(about) => match self.row(about.opens, &about.id).await {
                Ok((_, main)) => main,
                // It may have ended meanwhile.
                Err(error) => html! { p.bad { (escape_line(&error.message)) } },
            },
            None => Markup::default(),
        };
        let heading = match all.len() {
            0 => "Nothing needs you".to_owned(),
            1 => "1 thing needs you".to_owned(),
            n => format!("{n} things need you"),
        };
        let is_whole = *view == View::INBOX;
        let rows: Vec<&Row> = all.into_iter().filter(|row| choice.finds(row.cells.iter())).collect();
        let (shown, more) = rows.split_at(if is_whole { rows.len() } else { rows.len().min(NEEDS) });
        let main = html! {
            @if !shown.is_empty() { (needs::list(shown, (view, choice), &opened)) }
            @if !more.is_empty() { (more_of(&View::INBOX, choice, more.len())) }
            @if !is_whole { (self.agents(choice).await?) }
        };
        Ok(Content {
            heading: Some(heading),
            main,
        })
    }

    /// Returns the first agents, with a heading.
    async fn agents(self, choice: &Choice) -> Result<Markup, CliError> {
        let (pane, all) = (PANES[1], View::Pane(PANES[1]));
        let show = |_: &dyn Answer, grid: &Grid, rows: Vec<&Row>| {
            let (number, more) = (rows.len(), rows.len().saturating_sub(AGENTS));
            html! {
                @if number > 0 { h2 { a href=(all.address()) { "Agents" } " " b { (number) } } }
                (lists::agents(grid, rows, AGENTS))
                @if more > 0 { (more_of(&all, choice, more)) }
            }
        };
        self.table(pane, choice, show).await
    }

    async fn pane(self, pane: Pane, choice: &Choice) -> Result<Markup, CliError> {
        match pane.title {
            "Agents" => {
                self.table(pane, choice, |_, grid, rows| lists::agents(grid, rows, usize::MAX))
                    .await
            }
            "Locks" => self.table(pane, choice, |_, _, rows| locks::of(&rows)).await,
            "Tasks" => self.table(pane, choice, lists::tasks).await,
            _ => self.table(pane, choice, |_, grid, rows| table::of(grid, &rows)).await,
        }
    }

    /// Returns the answer of a pane, with the rows of its table that a person looks for.
    async fn table(
        self,
        pane: Pane,
        choice: &Choice,
        show: impl Fn(&dyn Answer, &Grid, Vec<&Row>) -> Markup,
    ) -> Result<Markup, CliError> {
        let mut words: Vec<String> = pane.command.split(' ').map(str::to_owned).collect();
        if let Some(limit) = words
            .iter()
            .position(|word| word == "--limit")
            .filter(|_| !choice.find.is_empty())
        {
            // The search also finds rows beyond the limit of the pane.
            words[limit + 1] = SEARCHED.to_owned();
        }
        let answer = panes::run(self.context, &words).await?;
        let page = answer::whole(answer.as_ref());
        Ok(html! {
            @for part in page.parts() {
                @if let Part::Table(grid, _) = part {
                    @let rows: Vec<&Row> = grid.rows().iter().filter(|row| choice.finds(row.cells.iter())).collect();
                    @if rows.is_empty() && !choice.find.is_empty() { p.faint { "nothing found" } }
                    (show(answer.as_ref(), grid, rows))
                } @else {
                    (answer::parts(std::slice::from_ref(part)))
                }
            }
        })
    }

    /// Returns the title of a row, and everything about it.
    async fn row(self, opens: &str, row: &str) -> Result<(String, Markup), CliError> {
        let details = panes::run(self.context, &showing(opens, row)).await?;
        let page = answer::whole(details.as_ref());
        let (title, main) = answer::titled(row, &page);
        let digest = panes::digest(details.as_ref());
        let offered = if self.is_writable {
            panes::actions(opens, page.state())
        } else {
            Vec::new()
        };
        let agents = if offered.iter().any(|action| action.text == Text::Agent) {
            self.names().await?
        } else {
            Vec::new()
        };
        let forms = actions::forms((opens, row), title, digest.as_deref(), &offered, &agents);
        Ok((
            title.to_owned(),
            html! { article class=(opens.split(' ').next().unwrap_or_default()) { (main) (forms) } },
        ))
    }

    async fn names(self) -> Result<Vec<String>, CliError> {
        let agents = panes::run(self.context, &[PANES[1].command.to_owned()]).await?;
        let page = answer::whole(agents.as_ref());
        Ok(answer::rows(&page)
            .filter_map(|row| Some(row.subject.as_ref()?.id.clone()))
            .collect())
    }
}

fn more_of(view: &View, choice: &Choice, more: usize) -> Markup {
    html! { p.more { a href=(choice.opening(view, "")) { (more) " more" } } }
}

fn events(lines: &[String], choice: &Choice) -> Markup {
    html! {
        @if lines.is_empty() { p.faint { "no events yet" } }
        ol.log {
            @for line in lines.iter().filter(|line| choice.finds([*line].into_iter())) {
                @let parts: Vec<&str> = line.splitn(3, "  ").collect();
                li { @if let [_, time, event] = parts[..] { time { (time) } " " (event) } @else { (line) } }
            }
        }
    }
}
