//! Loads the page for flow control.

use futures_util::future::try_join_all;
use maud::{Markup, html};

use super::ContentLoader;
use super::tasks::CATCH_UP_TIMEOUT;
use crate::commands::tasks::{limiters, schedules};
use crate::error::CliError;
use crate::output::pause::PauseView;
use crate::ui::dashboard::html::flow::{
    GroupRow, render_groups, render_limiters, render_pause_form, render_pauses, render_schedules,
};
use crate::ui::dashboard::html::output::to_full_page;
use crate::ui::dashboard::monitor::catch_up;
use crate::ui::panes::actions::Access;

const MAX_GROUPS: usize = 20;

impl ContentLoader<'_> {
    pub(super) async fn load_flow(&self) -> Result<Markup, CliError> {
        let context = self.runner.context();
        let store = context.store().await?;
        catch_up(self.observed, store.state().await?.csn, CATCH_UP_TIMEOUT).await;

        let (schedules, limiters) = tokio::try_join!(
            schedules::run(context, schedules::Args {}),
            limiters::run(context, limiters::Args {})
        )?;
        let pauses = Vec::from_iter(store.pauses().await?.into_iter().map(PauseView::from));
        let (groups, group_count) = self.load_groups().await?;

        Ok(html! {
            @if self.access == Access::ReadWrite { (render_pause_form()) }
            section { (render_pauses(&pauses, &limiters, &self.observed.borrow().queue, self.access)) }
            section { (render_schedules(&schedules)) }
            section { (render_limiters(&to_full_page(&limiters))) }
            section { (render_groups(&groups, group_count, &pauses, self.access)) }
        })
    }

    /// Returns the busiest groups, and how many there are in all.
    async fn load_groups(&self) -> Result<(Vec<GroupRow>, usize), CliError> {
        let (mut rows, total) = {
            let observed = self.observed.borrow();
            let (busiest, total) = observed.queue.busiest_groups(MAX_GROUPS);
            let rows = busiest.into_iter().map(|(name, states)| GroupRow {
                name: name.to_owned(),
                states,
                limit: None,
            });
            (Vec::from_iter(rows), total)
        };

        let store = self.runner.context().store().await?;
        let records = try_join_all(rows.iter().map(|row| store.group(&row.name))).await?;
        for (row, record) in rows.iter_mut().zip(records) {
            row.limit = record.map(|group| group.limit);
        }
        Ok((rows, total))
    }
}
