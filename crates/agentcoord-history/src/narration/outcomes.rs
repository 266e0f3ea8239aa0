//! Describes recorded outcomes: refusals, landings, checks, builds and waits.

use std::fmt;

use agentcoord::core::history::StoredOutcome;
use agentcoord::core::limits::OUTCOME_REPEATS;
use agentcoord::core::record::Event;
use agentcoord::monitoring::outcome::{AgentTurn, Evidence, Landing, LandingResult, Outcome, Refusal};
use agentcoord_util::duration::format_short;

/// How many characters of a commit ID are shown.
const SHORT_COMMIT_CHARS: usize = 7;

/// How many times a refusal has happened. It's displayed as a suffix for the sentence, which is empty for a single time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Repeats {
    /// How many times it has happened.
    pub count: u32,
    /// Whether there may have been more, because the event log stopped counting.
    pub is_capped: bool,
}

impl Repeats {
    /// Reads how many times in a row the event's outcome had happened by then.
    #[must_use]
    pub fn from_event(event: &Event) -> Self {
        let count = StoredOutcome::from_event(event).map_or(1, |stored| stored.count);
        Self {
            count,
            is_capped: count >= OUTCOME_REPEATS,
        }
    }

    /// Adds another series of the same refusal.
    pub fn add(&mut self, other: Self) {
        self.count = self.count.saturating_add(other.count);
        self.is_capped |= other.is_capped;
    }
}

impl fmt::Display for Repeats {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.count, self.is_capped) {
            (count, true) => write!(f, " ({count}+ times)"),
            (0 | 1, false) => Ok(()),
            (count, false) => write!(f, " ({count} times)"),
        }
    }
}

/// Describes what happened, without saying to whom. The text may be untrusted, so callers must escape it.
pub(crate) fn describe_outcome(outcome: &Outcome) -> String {
    match outcome {
        Outcome::Refused(refusal) => describe_refusal(refusal),
        Outcome::LandingStarted(Landing { branch, target, .. }) => format!("queued {branch} to land on {target}"),
        Outcome::LandingFinished {
            landing,
            result,
            evidence,
            ..
        } => describe_landing(landing, result, evidence),
        Outcome::Worked(turn) => describe_turn(turn, &turn.task),
        Outcome::Checked { failure: None, millis } => format!("check passed in {}", format_duration(*millis)),
        Outcome::Checked {
            failure: Some(reason), ..
        } => format!("check failed: {reason}"),
        Outcome::Built { command, millis } => {
            format!("ran `{command}` in a build slot for {}", format_duration(*millis))
        }
        Outcome::WaitedForSlot { command, millis } => {
            format!(
                "waited {} for a build slot to run `{command}`",
                format_duration(*millis)
            )
        }
        Outcome::WaitedForLanding { branch, millis } => {
            format!("waited {} for the branch {branch} to land", format_duration(*millis))
        }
    }
}

pub(crate) fn describe_turn(turn: &AgentTurn, work: &str) -> String {
    let sentence = format!("worked on {work} for {}", format_duration(turn.millis));
    match turn.microdollars {
        Some(cost) => format!("{sentence}, at a cost of {}", format_cost(cost)),
        None => sentence,
    }
}

fn describe_refusal(refusal: &Refusal) -> String {
    let command = refusal
        .command
        .as_ref()
        .map(|command| format!(" from running `{command}`"));
    let paths = (!refusal.paths.is_empty()).then(|| format!(" on {}", refusal.paths.join(", ")));

    format!(
        "was blocked{}{} by {}",
        command.unwrap_or_default(),
        paths.unwrap_or_default(),
        refusal.holder
    )
}

fn describe_landing(Landing { branch, target, .. }: &Landing, result: &LandingResult, evidence: &Evidence) -> String {
    match (result, evidence.is_approved) {
        (LandingResult::Landed { commit }, review) => {
            let passed = review.map_or("", |_| "passed the review and ");
            format!("{passed}landed {branch} on {target} as {commit:.SHORT_COMMIT_CHARS$}")
        }
        (LandingResult::Withdrawn { reason }, _) => format!("withdrew {branch} from the merge queue: {reason}"),
        (LandingResult::CheckFailed { reason }, Some(false)) => {
            format!("couldn't land {branch} on {target}: review failed: {reason}")
        }
        _ => format!(
            "couldn't land {branch} on {target}: {}",
            describe_landing_result(result)
        ),
    }
}

/// Says how a landing has ended, without naming its branch.
#[must_use]
pub fn describe_landing_result(result: &LandingResult) -> String {
    match result {
        LandingResult::Landed { commit } => format!("landed as {commit:.SHORT_COMMIT_CHARS$}"),
        LandingResult::Conflict { paths } if paths.is_empty() => "merge conflict".to_owned(),
        LandingResult::Conflict { paths } => format!("conflict in {}", paths.join(", ")),
        LandingResult::CheckFailed { reason } => format!("check failed: {reason}"),
        LandingResult::Withdrawn { reason } => format!("withdrawn: {reason}"),
        LandingResult::Error { reason } => reason.clone(),
    }
}

/// Formats millionths of a dollar as dollars and cents.
#[must_use]
pub fn format_cost(microdollars: u64) -> String {
    format!("${:.2}", microdollars as f64 / 1e6)
}

fn format_duration(millis: u64) -> String {
    if millis < 1_000 {
        return format!("{millis}ms");
    }
    format_short(millis)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_step_of_a_landing_has_a_sentence() {
        let landing = Landing {
            branch: "search".to_owned(),
            target: "main".to_owned(),
            task: None,
        };
        let finished = |result| Outcome::LandingFinished {
            landing: landing.clone(),
            result,
            millis: 0,
            evidence: Evidence::default(),
        };
        let reason = || "why".to_owned();
        let commit = "de32e44f00d".to_owned();
        let paths = vec!["a.py".to_owned(), "b.py".to_owned()];
        let waited = Outcome::WaitedForLanding {
            branch: "search".to_owned(),
            millis: 12_500,
        };

        let outcomes = [
            Outcome::LandingStarted(landing.clone()),
            waited,
            finished(LandingResult::Landed { commit }),
            finished(LandingResult::Conflict { paths }),
            finished(LandingResult::CheckFailed { reason: reason() }),
            finished(LandingResult::Withdrawn { reason: reason() }),
            finished(LandingResult::Error { reason: reason() }),
        ];
        assert_eq!(
            outcomes.map(|outcome| describe_outcome(&outcome)),
            [
                "queued search to land on main",
                "waited 12s for the branch search to land",
                "landed search on main as de32e44",
                "couldn't land search on main: conflict in a.py, b.py",
                "couldn't land search on main: check failed: why",
                "withdrew search from the merge queue: why",
                "couldn't land search on main: why",
            ]
        );
    }

    #[test]
    fn repeats_are_only_mentioned_from_the_second_time() {
        let shown =
            [(1, false), (4, false), (20, true)].map(|(count, is_capped)| Repeats { count, is_capped }.to_string());
        assert_eq!(shown, ["", " (4 times)", " (20+ times)"]);
    }
}
