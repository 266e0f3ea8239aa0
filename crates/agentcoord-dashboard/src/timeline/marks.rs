//! Packs a lane's spans into rows of marks, merging the ones that are too small to tell apart.

use std::collections::BTreeMap;

use agentcoord::core::time::WallMs;
use agentcoord_history::Span;

use super::kind::{Kind, Track};

/// The kinds below this one are routine, so it's fine for a merged mark to hide them.
const MIN_FLAGGED_KIND: Kind = Kind::Landed;

/// One line of a lane.
pub(crate) struct Row<'a> {
    pub(crate) track: Track,
    pub(crate) marks: Vec<Mark<'a>>,
}

/// One bar on the screen, which stands for one or more spans.
pub(crate) struct Mark<'a> {
    pub(crate) start: WallMs,
    pub(crate) end: WallMs,
    pub(super) spans: Vec<&'a Span>,
}

impl<'a> Mark<'a> {
    fn new(span: &'a Span) -> Self {
        Self {
            start: span.start,
            end: span.end,
            spans: vec![span],
        }
    }

    /// Whether this mark and a later span are both so short, and so close together, that they'd look like one.
    fn blurs_with(&self, span: &Span, resolution: u64) -> bool {
        let are_both_short = span.end - span.start < resolution && self.end - self.start < resolution;
        are_both_short && span.start - self.start < resolution
    }

    fn ends_before(&self, span: &Span, resolution: u64) -> bool {
        // Times are measured by different processes, so spans that follow each other can overlap slightly.
        let tolerance = resolution / 4;
        self.end <= span.start + tolerance
    }

    fn absorb(&mut self, span: &'a Span) {
        self.end = self.end.max(span.end);
        self.spans.push(span);
    }

    /// The kind that most of its spans have.
    pub(crate) fn kind(&self) -> Kind {
        let commonest = self.count_kinds().into_iter().max_by_key(|(_, count)| *count);
        commonest.map_or(Kind::Busy, |(kind, _)| kind)
    }

    /// The most serious kind in it, if [`kind`](Self::kind) would hide that one. For example, ten landings and one conflict
    /// are drawn as a landing with a conflict flag.
    pub(crate) fn flag(&self) -> Option<Kind> {
        let most_serious = self.count_kinds().into_keys().max()?;
        let is_hidden = most_serious > self.kind();

        (is_hidden && most_serious >= MIN_FLAGGED_KIND).then_some(most_serious)
    }

    pub(crate) fn is_open(&self) -> bool {
        self.spans.iter().any(|span| span.is_open)
    }

    pub(super) fn count_kinds(&self) -> BTreeMap<Kind, usize> {
        let mut counts = BTreeMap::new();
        for span in &self.spans {
            *counts.entry(Kind::from_span(&span.kind)).or_default() += 1;
        }
        counts
    }
}

/// Packs spans, which are sorted by their start. Neighbors that are shorter than `resolution` milliseconds are merged.
pub(super) fn pack_lane<'a>(spans: &[&'a Span], resolution: u64) -> Vec<Row<'a>> {
    let mut rows = Vec::new();

    for track in Track::ALL {
        let mut track_rows = Vec::new();
        for span in spans.iter().filter(|span| Track::from_span(&span.kind) == Some(track)) {
            place(&mut track_rows, span, track.max_rows(), resolution);
        }
        rows.extend(track_rows.into_iter().map(|marks| Row { track, marks }));
    }
    rows
}

/// Adds a span to the first row that has room for it.
fn place<'a>(rows: &mut Vec<Vec<Mark<'a>>>, span: &'a Span, max_rows: usize, resolution: u64) {
    for row in rows.iter_mut() {
        let Some(last) = row.last_mut() else { continue };

        if last.blurs_with(span, resolution) {
            last.absorb(span);
            return;
        }
        if last.ends_before(span, resolution) {
            row.push(Mark::new(span));
            return;
        }
    }

    // The span overlaps every row. Start a new one, or merge it into the bottom row if no more are allowed.
    let is_full = rows.len() == max_rows;
    match rows.last_mut().and_then(|row| row.last_mut()) {
        Some(last) if is_full => last.absorb(span),
        _ => rows.push(vec![Mark::new(span)]),
    }
}
