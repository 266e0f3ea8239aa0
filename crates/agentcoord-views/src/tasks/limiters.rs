//! The rate limiters that are in use.

use agentcoord::core::limiter::LimiterUsage;
use agentcoord_system::quote::shell_quote;
use agentcoord_util::duration::format_short;
use serde::Serialize;

use crate::context::Context;
use crate::error::CliError;
use crate::output::{Grid, Page, Render, Stamp, Tone, Total, items};

/// The limiters that are in use, by name.
#[derive(Debug, Serialize)]
pub struct View {
    pub items: Vec<LimiterView>,
    #[serde(flatten)]
    total: Total,
}

#[derive(Debug, Serialize)]
pub struct LimiterView {
    pub name: String,
    pub paused_until: Option<Stamp>,
    /// When the oldest call that's still waiting began to wait.
    waiting_since: Option<Stamp>,
    /// When each quota will have earned back what has been spent.
    requests_full_at: Option<Stamp>,
    tokens_full_at: Option<Stamp>,
}

impl From<LimiterUsage> for LimiterView {
    fn from(usage: LimiterUsage) -> Self {
        let to_time = |millis: u64| (millis > 0).then(|| Stamp(Stamp::now().0 + millis));
        Self {
            name: usage.name,
            paused_until: usage.paused_until.map(Stamp),
            waiting_since: usage.waiting_since.map(Stamp),
            requests_full_at: to_time(usage.requests_refill_in),
            tokens_full_at: to_time(usage.tokens_refill_in),
        }
    }
}

impl Render for View {
    fn table(&self, page: &mut Page) {
        let mut grid =
            Grid::new(["NAME", "STATE", "OLDEST WAIT", "REQUESTS", "TOKENS"]).or_line("no limiter is in use right now");

        for item in &self.items {
            let (tone, state) = match (item.paused_until, item.waiting_since) {
                (Some(until), _) => (Tone::Warn, format!("paused, resumes {}", until.ahead())),
                (None, Some(_)) => (Tone::Warn, "holding calls back".to_owned()),
                (None, None) => (Tone::Plain, "in use".to_owned()),
            };
            let wait = item
                .waiting_since
                .map(|since| format_short(Stamp::now().0.saturating_sub(since.0)));
            let refill = |at: Option<Stamp>| at.map(|at| format!("refilled {}", at.ahead())).unwrap_or_default();
            let (requests, tokens) = (refill(item.requests_full_at), refill(item.tokens_full_at));
            grid.row(
                tone,
                [item.name.clone(), state, wait.unwrap_or_default(), requests, tokens],
            );
        }
        page.excerpt(grid, usize::MAX);

        if let Some(paused) = self.items.iter().find(|item| item.paused_until.is_some()) {
            let command = format!("agentcoord tasks resume --limiter {}", shell_quote(&paused.name));
            page.hint("end the pause early", &command);
        }
        if !self.total.is(self.items.len()) {
            page.toned(
                Tone::Warn,
                "The search stopped early, so a limiter that will take a long time to refill may be missing.",
            );
        }
    }

    items!(|limiter| limiter.name.clone());
}

/// Lists the limiters that are in use. An idle one stores nothing.
///
/// # Errors
/// `UNAVAILABLE` if the backend is unreachable.
pub async fn read_limiters(context: &Context) -> Result<View, CliError> {
    let (limiters, is_partial) = context.store().await?.limiters().await?;

    Ok(View {
        total: if is_partial {
            Total::at_least(limiters.len())
        } else {
            Total::exactly(limiters.len())
        },
        items: limiters.into_iter().map(LimiterView::from).collect(),
    })
}
