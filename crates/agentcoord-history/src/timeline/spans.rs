//! Collects spans, and remembers the open ones so that a later event can close them.

use std::collections::{BTreeMap, HashMap};

use agentcoord::core::time::WallMs;

use super::model::{Lane, Span, SpanKind};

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
    /// The session whose end also ends the span. Spans that follow a record close with that record instead.
    pub(super) session: Option<String>,
}

#[derive(Debug)]
pub(super) struct Spans {
    /// The start of the range. Nothing begins before it.
    since: WallMs,
    open: HashMap<Cause, OpenSpan>,
    closed: BTreeMap<String, Vec<Span>>,
}

impl Spans {
    pub(super) fn new(since: WallMs) -> Self {
        Self {
            since,
            open: HashMap::new(),
            closed: BTreeMap::new(),
        }
    }

    pub(super) fn since(&self) -> WallMs {
        self.since
    }

    /// Opens a span, unless `cause` already has one.
    pub(super) fn open(&mut self, cause: Cause, span: OpenSpan) {
        self.open.entry(cause).or_insert(span);
    }

    pub(super) fn get_mut(&mut self, cause: &Cause) -> Option<&mut OpenSpan> {
        self.open.get_mut(cause)
    }

    /// Closes the span for `cause`, if there is one.
    pub(super) fn close(&mut self, cause: &Cause, end: WallMs) {
        if let Some(span) = self.open.remove(cause) {
            self.add(&span.who, span.start, end, span.kind);
        }
    }

    /// Closes all the open spans that match.
    pub(super) fn close_where(&mut self, end: WallMs, matches: impl Fn(&OpenSpan) -> bool) {
        let mut spans: Vec<_> = self.open.extract_if(|_, span| matches(span)).collect();
        spans.sort_by(|(a, _), (b, _)| a.cmp(b));

        for (_, span) in spans {
            self.add(&span.who, span.start, end, span.kind);
        }
    }

    /// Removes the span for `cause` without adding it to its lane.
    pub(super) fn take(&mut self, cause: &Cause) -> Option<OpenSpan> {
        self.open.remove(cause)
    }

    /// Adds a span that has already ended.
    pub(super) fn add(&mut self, who: &str, start: WallMs, end: WallMs, kind: SpanKind) {
        let span = self.clip(start, end, kind);
        self.closed.entry(who.to_owned()).or_default().push(span);
    }

    /// Returns the lanes, with the open spans drawn up to `now`.
    pub(super) fn to_lanes(&self, now: WallMs) -> Vec<Lane> {
        let mut lanes = self.closed.clone();

        let open: BTreeMap<_, _> = self.open.iter().collect();
        for OpenSpan { who, start, kind, .. } in open.into_values() {
            let span = Span {
                is_open: true,
                ..self.clip(*start, now, kind.clone())
            };
            lanes.entry(who.clone()).or_default().push(span);
        }

        let to_lane = |(who, mut spans): (String, Vec<Span>)| {
            spans.sort_by_key(|span| span.start);
            Lane { who, spans }
        };
        lanes.into_iter().map(to_lane).collect()
    }

    fn clip(&self, start: WallMs, end: WallMs, kind: SpanKind) -> Span {
        let end = end.max(self.since);
        Span {
            start: start.clamp(self.since, end),
            end,
            is_open: false,
            kind,
        }
    }
}

/// Returns the lane of the agent with this name.
pub(super) fn agent_lane(name: &str) -> String {
    format!("agent:{name}")
}
