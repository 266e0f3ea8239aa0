//! The table at the end of a run: how long each stage took, and what didn't run.

use std::time::Duration;

use super::stages::Stage;

#[derive(Clone, Debug)]
pub(super) enum Outcome {
    Passed,
    Failed,
    /// The stage couldn't be set up, for this reason.
    Skipped(String),
}

#[derive(Default)]
pub(super) struct Summary {
    rows: Vec<(&'static str, Duration, Outcome)>,
}

impl Summary {
    pub(super) fn record(&mut self, stage: &'static str, time: Duration, outcome: Outcome) {
        self.rows.push((stage, time, outcome));
    }

    /// Renders the table, followed by the stages that were left to higher tiers.
    pub(super) fn render(&self, deferred: &[&Stage]) -> String {
        let mut lines = vec![String::new()];
        for (stage, time, outcome) in &self.rows {
            let outcome = match outcome {
                Outcome::Passed => "passed".to_owned(),
                Outcome::Failed => "FAILED".to_owned(),
                Outcome::Skipped(reason) => format!("NOT RUN: {reason}"),
            };
            lines.push(format!("{}  {outcome}", timed(stage, *time)));
        }
        lines.push(timed("total", self.rows.iter().map(|(_, time, _)| *time).sum()));

        for tier in deferred.chunk_by(|a, b| a.tier == b.tier) {
            let names: Vec<&str> = tier.iter().map(|stage| stage.name).collect();
            lines.push(format!("\nLeft to `{}`: {}", tier[0].tier.command(), names.join(", ")));
        }
        lines.join("\n")
    }
}

fn timed(name: &str, time: Duration) -> String {
    let seconds = time.as_secs();
    format!("{name:<14}{:>3}m {:02}s", seconds / 60, seconds % 60)
}

#[cfg(test)]
mod tests {
    use super::super::stages::STAGES;
    use super::*;

    #[test]
    fn summary_shows_each_time_and_what_was_left_to_which_tier() {
        let mut summary = Summary::default();
        summary.record("build", Duration::from_secs(185), Outcome::Passed);
        summary.record("tests", Duration::from_secs(56), Outcome::Failed);
        let deferred = STAGES
            .iter()
            .filter(|stage| ["fmt", "clippy", "wine"].contains(&stage.name));

        let expected = "
build           3m 05s  passed
tests           0m 56s  FAILED
total           4m 01s

Left to `cargo xtask check`: fmt, clippy

Left to `cargo xtask ci --all`: wine";
        assert_eq!(summary.render(&deferred.collect::<Vec<_>>()), expected);
    }
}
