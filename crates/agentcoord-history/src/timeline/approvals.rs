//! Follows waits for approvals.
//!
//! No event says whether an agent blocks on its request. Like `status`, we assume that it does until it shows progress.

use agentcoord::core::record::{ApprovalRecord, Event};
use agentcoord::core::time::WallMs;

use super::model::{SpanKind, Wait};
use super::spans::{Cause, OpenSpan, Spans};
use crate::records::written_records;

pub(super) fn apply(spans: &mut Spans, event: &Event, at: WallMs) {
    for approval in written_records::<ApprovalRecord>(event) {
        let cause = Cause::Approval(approval.key.clone());
        // A task that waits for its own request leaves its worker free.
        let is_parked = approval.session.is_none() && approval.origin().is_some();

        if approval.decided_at.is_some() || is_parked {
            spans.close(&cause, at);
        } else if approval.votes.is_empty() {
            let wait = OpenSpan {
                who: approval.requested_by.clone(),
                start: approval.requested_at,
                kind: SpanKind::Wait(Wait::Approval(approval.description.clone())),
                session: approval.session.as_ref().map(ToString::to_string),
            };
            spans.open(cause, wait);
        }
    }
}
