//! Loads the page for flow control.

use agentcoord_views::error::CliError;
use agentcoord_views::output::pause::PauseView;
use agentcoord_views::panes::actions::Access;
use agentcoord_views::tasks::limiters::read_limiters;
use agentcoord_views::tasks::schedules::read_schedules;
use futures_util::future::try_join_all;
use maud::{Html, html};

use super::ContentLoader;
use super::tasks::CATCH_UP_TIMEOUT;
use crate::html::flow::{GroupRow, render_groups, render_limiters, render_pause_form, render_pauses, render_schedules};
use crate::html::output::to_full_page;
use crate::monitor::catch_up;

const MAX_GROUPS: usize = 20;

impl ContentLoader<'_> {
    pub(super) async fn load_flow(&self) -> Result<Html, CliError> {
        let context = self.context;
        let store = context.store().await?;
        catch_up(self.observed, store.state().await?.csn, CATCH_UP_TIMEOUT).await;

        let (schedules, limiters) = tokio::try_join!(read_schedules(context), read_limiters(context))?;
        let pauses = Vec::from_iter(store.pauses().await?.into_iter().map(PauseView::from));
        let (groups, group_count) = self.load_groups().await?;
        let tags = self.observed.borrow().queue.by_tag().into_iter().map(|load| load.tag);
        let names = Vec::from_iter(tags.chain(groups.iter().map(|group| group.name.clone())));

        Ok(html! {
            @if self.access == Access::ReadWrite { (render_pause_form(&names)) }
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

        let store = self.context.store().await?;
        let records = try_join_all(rows.iter().map(|row| store.group(&row.name))).await?;
        for (row, record) in rows.iter_mut().zip(records) {
            row.limit = record.map(|group| group.limit);
        }
        Ok((rows, total))
    }
}
