//! Everything that needs a person, arranged for reading. `inbox`, `status`, `top`, the dashboard and `notify` share it.

mod backend;
mod incidents;
mod overdue;
mod row;
mod runs;
mod table;

use agentcoord::monitoring::attention::{FailureGroup, Health, NeedKind, Omitted};

use super::needs::NeedView;
use super::tags::TagView;

pub use self::incidents::IncidentView;
pub use self::row::{IncidentRow, Topic};

#[derive(Clone, Debug)]
pub struct Inbox {
    /// In the order that JSON has them in.
    pub needs: Vec<NeedView>,
    pub omitted: Omitted,
    /// How many more approvals are pending. Only a table leaves any out.
    pub(crate) unread_approvals: usize,
    /// How many of the omitted failures were too many to be grouped.
    pub(crate) ungrouped_failures: usize,
    pub tags: Vec<TagView>,
    /// What JSON has besides the needs.
    pub incidents: Vec<IncidentView>,
    /// Everything that's wrong, most serious first, and with similar things in one row.
    pub rows: Vec<IncidentRow>,
}

impl Inbox {
    pub fn new(needs: Vec<NeedView>, omitted: Omitted, health: &Health, failures: &[FailureGroup]) -> Self {
        let tags = Vec::from_iter(health.tags.iter().map(TagView::from));
        let (mut rows, incidents): (Vec<_>, Vec<_>) = health.incidents.iter().filter_map(incidents::describe).unzip();
        rows.extend(incidents::list_hung_agents(&needs));
        rows.extend(incidents::list_failures(&needs, failures));
        Self {
            needs,
            omitted,
            unread_approvals: 0,
            ungrouped_failures: 0,
            tags,
            incidents,
            rows,
        }
    }

    /// Lists what's merely waiting for a person, such as approvals and questions.
    pub fn requests(&self) -> impl Iterator<Item = &NeedView> {
        self.needs.iter().filter(|need| {
            matches!(
                need.kind,
                NeedKind::Approval | NeedKind::Question | NeedKind::Prompt | NeedKind::TurnOver
            )
        })
    }

    /// Lists the tags that look unwell, apart from those whose own incident says as much.
    pub fn unwell_tags(&self) -> impl Iterator<Item = &TagView> {
        let has_row = |tag: &String| {
            self.rows
                .iter()
                .any(|row| matches!(&row.topic, Topic::Tags { tags, .. } if tags.contains(tag)))
        };
        self.tags
            .iter()
            .filter(move |tag| tag.concern.is_some() && !has_row(&tag.tag))
    }

    /// Counts the rows that people see.
    pub fn len(&self) -> usize {
        self.rows.len() + self.requests().count()
    }

    /// Counts the recent failures that no row stands for.
    pub fn count_unlisted_failures(&self) -> usize {
        let is_need = |id: &str| self.needs.iter().any(|need| need.id == id);
        let groups = self.rows.iter().filter_map(IncidentRow::failures);
        let only_in_groups = groups.flat_map(|group| &group.tasks).filter(|(id, _)| !is_need(id));
        self.omitted.failures.saturating_sub(only_in_groups.count())
    }
}

/// Whether nothing was left out of the list.
pub fn is_complete(omitted: &Omitted) -> bool {
    *omitted == Omitted::default()
}
