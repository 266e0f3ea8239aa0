//! The page with the results.

use tabled::builder::Builder;
use tabled::settings::Style;

use crate::place::median;
use crate::{Rounds, programs};

const PATH: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/performance.md");

/// The heading of the section that isn't generated. It runs to the end of the page.
const BUILD_TIMES: &str = "\n## Build and test times\n";

const INTRODUCTION: &str = "\
# Performance

Each row measures AgentCoord and a peer in turn, in one run. The ratio is the median of the rounds, with their range. Scripted
agents replay changes of this repository: in one checkout on a clock that only their work moves, in worktrees with a check of 2 s.
";

const HEAD: [&str; 6] = ["AgentCoord", "", "Peer", "", "Ratio", "Goal"];

/// Replaces the benchmark results on the page, and keeps the build times.
pub(crate) fn write(table: &Table) -> std::io::Result<()> {
    let old = std::fs::read_to_string(PATH)?;
    let build_times = old.find(BUILD_TIMES).map_or("", |start| &old[start..]);
    std::fs::write(PATH, table.page() + build_times)
}

/// A row: the names of both sides, and the goal for their ratio.
pub(crate) struct Row<'a> {
    ours: &'a str,
    other: &'a str,
    unit: Unit,
    goal: f64,
    why: &'a str,
    is_headline: bool,
}

impl Row<'_> {
    /// Puts the row on the page also when it meets its goal.
    pub(crate) fn headline(self) -> Self {
        Self {
            is_headline: true,
            ..self
        }
    }
}

/// Describes a row. `why` says where the difference comes from, when the goal is missed.
pub(crate) fn row<'a>(ours: &'a str, other: &'a str, unit: Unit, goal: f64, why: &'a str) -> Row<'a> {
    Row {
        ours,
        other,
        unit,
        goal,
        why,
        is_headline: false,
    }
}

/// The kind of a number.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Unit {
    /// Seconds.
    Time,
    /// Operations in a second.
    Rate,
    /// Bytes.
    Memory,
    /// A part of a whole.
    Share,
    /// A number of things.
    Count,
}

impl Unit {
    fn text(self, number: f64) -> String {
        match self {
            Self::Time if number < 1e-3 => format!("{:.0} µs", number * 1e6),
            Self::Time if number < 1.0 => format!("{:.1} ms", number * 1e3),
            Self::Time => format!("{number:.1} s"),
            Self::Rate => format!("{number:.0}/s"),
            Self::Memory => format!("{number:.0} B"),
            Self::Share => format!("{:.0} %", number * 100.0),
            Self::Count => format!("{number:.1}"),
        }
    }

    /// Returns whether a ratio meets a goal, and the goal as text.
    fn goal(self, goal: f64, ratio: f64) -> (bool, String) {
        if self == Self::Rate {
            (ratio >= goal, format!("≥ {goal}"))
        } else {
            (ratio <= goal, format!("≤ {goal}"))
        }
    }
}

/// The cells of the measured rows, and whether the page shows them.
#[derive(Default)]
pub(crate) struct Table(Vec<([String; 6], bool)>);

impl Table {
    /// Adds a row with the results of its rounds, or without results.
    pub(crate) fn push(&mut self, row: &Row<'_>, rounds: Option<&Rounds>) {
        let Some(rounds) = rounds else {
            return self.0.push((
                [row.ours, "", row.other, "", "", "not measured"].map(str::to_owned),
                true,
            ));
        };
        let side = |side: usize| row.unit.text(median(rounds.iter().map(|round| round[side]).collect()));
        let mut ratios: Vec<f64> = rounds.iter().map(|[ours, other]| ours / other).collect();
        ratios.sort_by(f64::total_cmp);
        let ratio = median(ratios.clone());
        let (is_met, goal) = row.unit.goal(row.goal, ratio);
        let goal = if is_met {
            format!("{goal}, met")
        } else {
            format!("{goal}, missed: {}", row.why)
        };
        let ratio = format!("{ratio:.2} ({:.2}–{:.2})", ratios[0], ratios[ratios.len() - 1]);
        let cells = [row.ours.to_owned(), side(0), row.other.to_owned(), side(1), ratio, goal];
        self.0.push((cells, row.is_headline || !is_met));
    }

    /// Returns all rows, for a terminal.
    pub(crate) fn all(&self) -> String {
        let rows = [HEAD.map(str::to_owned)]
            .into_iter()
            .chain(self.0.iter().map(|(cells, _)| cells.clone()));
        Builder::from_iter(rows).build().with(Style::markdown()).to_string()
    }

    /// Returns the page: the rows that users ask for or that miss their goals, and the conditions of the measurement.
    fn page(&self) -> String {
        let cpus = std::fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
        let names: Vec<&str> = cpus
            .lines()
            .filter_map(|line| Some(line.strip_prefix("model name")?.trim()))
            .collect();
        let (shown, others): (Vec<_>, Vec<_>) = self.0.iter().partition(|(_, is_shown)| *is_shown);
        let lines = [HEAD, ["---"; 6]].map(|cells| cells.join(" | ")).into_iter();
        let lines: Vec<String> = lines.chain(shown.iter().map(|(cells, _)| cells.join(" | "))).collect();
        format!(
            "{INTRODUCTION}\n| {} |\n\n`cargo xtask bench --all --write-docs` writes this table, and prints {} more rows that met \
             their goals. Single commands\nare those of the published program. Measured on {}: {} cores{}, {}, append-only file \
             on.\n",
            lines.join(" |\n| "),
            others.len(),
            jiff::Timestamp::now().strftime("%F"),
            names.len(),
            names.first().copied().unwrap_or_default(),
            programs::version_of_redis(),
        )
    }
}
