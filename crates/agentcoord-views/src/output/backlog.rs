//! How a service's backlog appears in output.

use std::cmp::Ordering;

use agentcoord::monitoring::backlog::ReadyBacklog;
use serde::Serialize;

use super::{Stamp, ago};

#[derive(Clone, Debug, Serialize)]
pub struct BacklogView {
    ready: u64,
    oldest_ready_since: Stamp,
    /// `None` until a worker has been counting for long enough.
    trend: Option<&'static str>,
    /// The count that the trend compares with.
    earlier_ready: Option<u64>,
}

impl From<ReadyBacklog> for BacklogView {
    fn from(backlog: ReadyBacklog) -> Self {
        let earlier_ready = backlog.earlier.map(|(ready, _)| ready);
        Self {
            ready: backlog.ready,
            oldest_ready_since: Stamp(backlog.since),
            trend: earlier_ready.map(|earlier| match backlog.ready.cmp(&earlier) {
                Ordering::Greater => "growing",
                Ordering::Equal => "steady",
                Ordering::Less => "shrinking",
            }),
            earlier_ready,
        }
    }
}

impl BacklogView {
    pub(crate) fn is_growing(&self) -> bool {
        self.earlier_ready.is_some_and(|earlier| earlier < self.ready)
    }

    pub fn describe_trend(&self) -> Option<String> {
        Some(match (self.trend?, self.earlier_ready?) {
            (trend, earlier) if earlier == self.ready => trend.to_owned(),
            (trend, earlier) => format!("{trend} from {earlier}"),
        })
    }

    pub fn describe(&self) -> String {
        let text = format!(
            "{} ready, the oldest since {}",
            self.ready,
            ago(self.oldest_ready_since)
        );
        match self.describe_trend() {
            Some(trend) => format!("{text}; {trend}"),
            None => text,
        }
    }
}
