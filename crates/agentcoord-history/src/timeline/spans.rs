//! Collects spans, and remembers the open ones so that a later event can close them.

use std::collections::{BTreeMap, HashMap};

use agentcoord::core::principal::Principal;
use agentcoord::core::time::WallMs;

use super::model::{Lane, Span, SpanKind, Wait};

/// What keeps a span open. Most of these hold the key of a record.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(super) enum Cause {
    Claim(String),
    Lock(String),
    LockTicket(String),
    TaskTicket(String),
    Approval(String),
    /// The activity of the coding agent with this session.
    Activity(String),
    /// The landing of this branch.
    Landing(String),
    /// The latest refusal of this agent.
    Refusal(String),
}

#[derive(Clone, Debug)]
pub(super) struct OpenSpan {
    pub(super) who: String,
    pub(super) start: WallMs,
    pub(super) kind: SpanKind,
    /// The session whose end also ends the span. Claims and locks only end with their own records.
    pub(super) session: Option<String>,
}

#[derive(Clone, Debug)]
pub(super) struct Spans {
    /// The start of the range. Spans are clipped to it.
    since: WallMs,
    /// The open claims and locks. There can be thousands, so they're kept out of the way of [`Self::close_where`].
    holdings: HashMap<Cause, OpenSpan>,
    /// All the other open spans.
    open: HashMap<Cause, OpenSpan>,
    closed: BTreeMap<String, Vec<Span>>,
}

impl Spans {
    pub(super) fn new(since: WallMs) -> Self {
        Self {
            since,
            holdings: HashMap::new(),
            open: HashMap::new(),
            closed: BTreeMap::new(),
        }
    }

    pub(super) fn since(&self) -> WallMs {
        self.since
    }

    /// Opens a span, unless `cause` already has one.
    pub(super) fn open(&mut self, cause: Cause, span: OpenSpan) {
        self.map_for(&cause).entry(cause).or_insert(span);
    }

    pub(super) fn get_mut(&mut self, cause: &Cause) -> Option<&mut OpenSpan> {
        self.map_for(cause).get_mut(cause)
    }

    /// Removes the span for `cause` without adding it to its lane.
    pub(super) fn take(&mut self, cause: &Cause) -> Option<OpenSpan> {
        self.map_for(cause).remove(cause)
    }

    /// Closes the span for `cause`, if there is one.
    pub(super) fn close(&mut self, cause: &Cause, end: WallMs) {
        if let Some(span) = self.take(cause) {
            self.add(&span.who, span.start, end, span.kind);
        }
    }

    /// Continues the span for `cause` as a new one, if that's of a different kind.
    pub(super) fn change_kind(&mut self, cause: Cause, kind: SpanKind, at: WallMs) {
        if let Some(span) = self.get_mut(&cause).filter(|span| span.kind != kind).cloned() {
            self.close(&cause, at);
            self.open(
                cause,
                OpenSpan {
                    start: at,
                    kind,
                    ..span
                },
            );
        }
    }

    /// Closes all the open spans that match, other than claims and locks.
    pub(super) fn close_where(&mut self, end: WallMs, matches: impl Fn(&OpenSpan) -> bool) {
        for span in in_stable_order(self.open.extract_if(|_, span| matches(span))) {
            self.add(&span.who, span.start, end, span.kind);
        }
    }

    /// Notes that an agent is getting work done, so neither a refusal nor a pending approval is holding it up.
    pub(super) fn note_progress(&mut self, who: &str, at: WallMs) {
        self.close_where(at, |span| {
            matches!(span.kind, SpanKind::Blocked { .. } | SpanKind::Wait(Wait::Approval(_))) && span.who == who
        });
    }

    /// Closes every span, because the events that would have closed them may be lost.
    pub(super) fn close_all(&mut self, end: WallMs) {
        // A landing that's closed without a result would look as if it had been interrupted.
        self.open.retain(|cause, _| !matches!(cause, Cause::Landing(_)));

        for span in self.take_all() {
            self.add(&span.who, span.start, end, span.kind);
        }
    }

    /// Adds a span that has already ended, unless that was before the range.
    pub(super) fn add(&mut self, who: &str, start: WallMs, end: WallMs, kind: SpanKind) {
        if end >= self.since {
            self.push(who, start, end, false, kind);
        }
    }

    /// Returns the lanes, with the open spans drawn up to `until`.
    pub(super) fn into_lanes(mut self, until: WallMs) -> Vec<Lane> {
        for span in self.take_all() {
            self.push(&span.who, span.start, until, true, span.kind);
        }

        self.closed
            .into_iter()
            .filter(|(_, spans)| spans.iter().any(|span| span.kind != SpanKind::Idle))
            .map(|(who, mut spans)| {
                spans.sort_by_key(|span| span.start);
                Lane { who, spans }
            })
            .collect()
    }

    fn map_for(&mut self, cause: &Cause) -> &mut HashMap<Cause, OpenSpan> {
        match cause {
            Cause::Claim(_) | Cause::Lock(_) => &mut self.holdings,
            _ => &mut self.open,
        }
    }

    fn take_all(&mut self) -> Vec<OpenSpan> {
        in_stable_order(self.holdings.drain().chain(self.open.drain()))
    }

    fn push(&mut self, who: &str, start: WallMs, end: WallMs, is_open: bool, kind: SpanKind) {
        let span = Span {
            start: start.clamp(self.since, end),
            end,
            is_open,
            kind,
        };
        self.closed.entry(who.to_owned()).or_default().push(span);
    }
}

/// Sorts spans from a hash map, so that the same events always produce the same timeline.
fn in_stable_order(spans: impl Iterator<Item = (Cause, OpenSpan)>) -> Vec<OpenSpan> {
    spans.collect::<BTreeMap<_, _>>().into_values().collect()
}

/// Returns the lane of the agent with this name.
pub(super) fn agent_lane(name: &str) -> String {
    Principal::Agent(name).to_string()
}
