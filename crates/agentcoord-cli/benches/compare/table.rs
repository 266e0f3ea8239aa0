//! Describes the tables and their rows: labels, units and goals.

/// A row counts as behind its baseline when it's worse by this factor. Smaller differences are usually noise.
const BEHIND: f64 = 1.1;

/// A table in the benchmark's output.
#[derive(Clone, Copy)]
pub(crate) struct Table {
    /// docs/performance.md has its published rows between `<!-- begin NAME -->` and `<!-- end NAME -->`.
    pub(crate) name: &'static str,
    /// The headers above the labels, AgentCoord's figures and the baseline's.
    pub(crate) headers: [&'static str; 3],
    /// Whether its rows install other queues, and so only run with `--all`.
    pub(crate) needs_peers: bool,
}

impl Table {
    pub(crate) const fn new(name: &'static str, headers: [&'static str; 3]) -> Self {
        Self {
            name,
            headers,
            needs_peers: false,
        }
    }

    pub(crate) const fn with_peers(mut self) -> Self {
        self.needs_peers = true;
        self
    }

    pub(crate) fn row(self, label: impl Into<String>, unit: Unit) -> Row {
        Row {
            table: self,
            label: label.into(),
            unit,
            baseline: None,
            goal: None,
            reason: None,
        }
    }
}

/// One comparison between AgentCoord and a baseline.
pub(crate) struct Row {
    pub(crate) table: Table,
    pub(crate) label: String,
    pub(crate) unit: Unit,
    pub(crate) baseline: Option<&'static str>,
    goal: Option<f64>,
    reason: Option<&'static str>,
}

impl Row {
    /// Sets the words after the baseline's figure, for tables whose rows have different baselines.
    pub(crate) fn baseline(mut self, words: &'static str) -> Self {
        self.baseline = Some(words);
        self
    }

    /// Sets the worst ratio that we'd be happy with. Only the benchmark's own output shows it.
    pub(crate) fn goal(mut self, ratio: f64) -> Self {
        self.goal = Some(ratio);
        self
    }

    /// Sets the sentence that's shown if the row is behind its baseline.
    pub(crate) fn reason(mut self, sentence: &'static str) -> Self {
        self.reason = Some(sentence);
        self
    }

    pub(crate) fn misses_goal(&self, ratio: f64) -> bool {
        self.goal.is_some_and(|goal| match self.unit {
            Unit::Rate => ratio < goal,
            _ => ratio > goal,
        })
    }

    /// Returns the goal in words, such as "2 or less".
    pub(crate) fn describe_goal(&self) -> Option<String> {
        let direction = if self.unit == Unit::Rate { "more" } else { "less" };
        self.goal.map(|goal| format!("{goal} or {direction}"))
    }

    /// Explains a ratio that's behind the baseline.
    pub(crate) fn explain(&self, ratio: f64) -> Option<&'static str> {
        let slowdown = if self.unit == Unit::Rate { 1.0 / ratio } else { ratio };
        self.reason.filter(|_| slowdown > BEHIND)
    }
}

/// What a row's figures mean. Higher is better for a rate, and lower for everything else.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Unit {
    Seconds,
    /// Operations per second.
    Rate,
    Bytes,
    /// A fraction, shown as a percentage.
    Share,
    /// An average, shown with one decimal.
    Count,
    /// A whole number.
    Total,
}

impl Unit {
    pub(crate) fn format(self, number: f64) -> String {
        match self {
            Self::Seconds if number < 1e-3 => format!("{:.0} µs", number * 1e6),
            Self::Seconds if number < 1.0 => format!("{:.1} ms", number * 1e3),
            Self::Seconds => format!("{number:.1} s"),
            Self::Rate => format!("{}/s", group_thousands(number.round() as u64)),
            Self::Bytes if number < 1e6 => format!("{:.1} kB", number / 1e3),
            Self::Bytes => format!("{:.1} MB", number / 1e6),
            Self::Share => format!("{:.0}%", number * 100.0),
            Self::Count => format!("{number:.1}"),
            Self::Total => group_thousands(number.round() as u64),
        }
    }
}

fn group_thousands(number: u64) -> String {
    match number / 1_000 {
        0 => number.to_string(),
        thousands => format!("{},{:03}", group_thousands(thousands), number % 1_000),
    }
}
