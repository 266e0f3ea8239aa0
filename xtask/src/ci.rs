//! `test`, `check` and `ci`: run the project's checks, which [`stages`] divides into three tiers.

mod slowest;
mod stages;
mod summary;

use std::time::Instant;

use anyhow::{Result, bail};

pub(crate) use self::slowest::print_slowest;
use self::stages::{STAGES, Stage, Tier};
use self::summary::{Outcome, Summary};
use crate::report;

/// Which stages to run, and what happens when one can't be set up.
struct Plan {
    stages: Vec<&'static Stage>,
    /// Whether a stage that can't be set up is reported and skipped. Otherwise it fails the run.
    may_skip: bool,
    /// The highest tier that was asked for as a whole. The summary names the stages above it.
    tier: Option<Tier>,
}

/// Runs the first tier: the Rust tests.
pub(crate) fn test() -> Result<()> {
    execute(&Plan::for_tiers(Tier::Test, Tier::Test))
}

/// Runs the second tier without the first.
pub(crate) fn check() -> Result<()> {
    execute(&Plan::for_tiers(Tier::Check, Tier::Check))
}

/// Runs the first two tiers, all three, or the named stages.
pub(crate) fn run(arguments: &[&str]) -> Result<()> {
    execute(&Plan::from_arguments(arguments)?)
}

impl Plan {
    fn for_tiers(lowest: Tier, highest: Tier) -> Self {
        let stages = STAGES
            .iter()
            .filter(|stage| (lowest..=highest).contains(&stage.tier))
            .collect();
        Self {
            stages,
            may_skip: highest == Tier::Check,
            tier: Some(highest),
        }
    }

    fn from_arguments(arguments: &[&str]) -> Result<Self> {
        // Every stage installs what it needs, so `--setup` changes nothing.
        let arguments: Vec<&str> = arguments
            .iter()
            .copied()
            .filter(|argument| *argument != "--setup")
            .collect();

        match arguments[..] {
            [] => Ok(Self::for_tiers(Tier::Test, Tier::Check)),
            ["--all"] => Ok(Self::for_tiers(Tier::Test, Tier::Full)),
            ["--real-agents"] => {
                let mut plan = Self::for_tiers(Tier::Test, Tier::Check);
                plan.stages.extend([find_stage("agents")?, find_stage("frameworks")?]);
                Ok(Self {
                    may_skip: false,
                    ..plan
                })
            }
            _ => {
                let stages = arguments.into_iter().map(find_stage).collect::<Result<_>>()?;
                Ok(Self {
                    stages,
                    may_skip: false,
                    tier: None,
                })
            }
        }
    }

    /// Returns the stages of higher tiers that this plan doesn't run.
    fn deferred(&self) -> Vec<&'static Stage> {
        let is_higher = |stage: &&Stage| self.tier.is_some_and(|tier| stage.tier > tier);
        let is_planned = |stage: &Stage| self.stages.iter().any(|planned| planned.name == stage.name);
        STAGES
            .iter()
            .filter(is_higher)
            .filter(|stage| !is_planned(stage))
            .collect()
    }
}

fn find_stage(name: &str) -> Result<&'static Stage> {
    let Some(stage) = STAGES.iter().find(|stage| stage.name == name) else {
        let names: Vec<&str> = STAGES.iter().map(|stage| stage.name).collect();
        bail!(
            "there is no stage `{name}`; pass `--all` on its own, or any of: {}",
            names.join(", ")
        );
    };
    Ok(stage)
}

fn execute(plan: &Plan) -> Result<()> {
    let mut summary = Summary::default();
    let result = run_stages(plan, &mut summary, run_and_keep_report);
    report::line(&summary.render(&plan.deferred()));
    result
}

fn run_and_keep_report(stage: &Stage) -> Result<()> {
    slowest::clear_reports(stage.name)?;
    let result = (stage.run)();
    result.and(slowest::keep_report(stage.name))
}

/// Runs the stages in order, and returns the first failure, which is often the cause of any others.
fn run_stages(plan: &Plan, summary: &mut Summary, run: fn(&Stage) -> Result<()>) -> Result<()> {
    let mut failure = None;
    for stage in &plan.stages {
        if failure.as_ref().is_some_and(|(tier, _)| stage.tier != *tier) {
            break;
        }
        report::stage(stage.name);
        let started = Instant::now();

        let result = match (stage.prepare)() {
            Ok(()) => run(stage).map(|()| Outcome::Passed),
            Err(error) if plan.may_skip => Ok(Outcome::Skipped(format!("{error:#}"))),
            Err(error) => Err(error.context("could not set it up")),
        };

        let outcome = result.as_ref().map_or(Outcome::Failed, Outcome::clone);
        summary.record(stage.name, started.elapsed(), outcome);
        if let Err(error) = result {
            let advice = format!("stage `{0}` failed (rerun it with `cargo xtask ci {0}`)", stage.name);
            failure.get_or_insert((stage.tier, error.context(advice)));
            if !stage.keeps_going {
                break;
            }
        }
    }
    failure.map_or(Ok(()), |(_, error)| Err(error))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::command;

    static UNAVAILABLE: Stage = Stage {
        name: "unavailable",
        tier: Tier::Check,
        prepare: || bail!("no such tool"),
        run: || Ok(()),
        keeps_going: false,
    };
    static BROKEN: Stage = Stage {
        name: "broken",
        tier: Tier::Check,
        prepare: || Ok(()),
        run: || bail!("a bug"),
        keeps_going: false,
    };

    fn names(stages: &[&'static Stage]) -> Vec<&'static str> {
        stages.iter().map(|stage| stage.name).collect()
    }

    fn plan(arguments: &[&str]) -> Plan {
        Plan::from_arguments(arguments).expect("valid arguments")
    }

    /// Leaves the reports alone, since they belong to the run that these tests are part of.
    fn run_alone(stage: &Stage) -> Result<()> {
        (stage.run)()
    }

    /// Runs one stage under the rules of a plan, and returns the result and the summary.
    fn run_under(plan: Plan, stage: &'static Stage) -> (Result<()>, String) {
        let mut summary = Summary::default();
        let result = run_stages(
            &Plan {
                stages: vec![stage],
                ..plan
            },
            &mut summary,
            run_alone,
        );
        (result, summary.render(&[]))
    }

    #[test]
    fn every_tier_runs_each_stage_or_names_it_as_left_for_later() {
        let all: Vec<&str> = STAGES.iter().map(|stage| stage.name).collect();
        for plan in [
            Plan::for_tiers(Tier::Test, Tier::Test),
            plan(&[]),
            plan(&["--setup"]),
            plan(&["--all"]),
        ] {
            assert_eq!([names(&plan.stages), names(&plan.deferred())].concat(), all);
        }
        assert!(plan(&["--all"]).deferred().is_empty());
    }

    #[test]
    fn a_stage_that_cannot_be_set_up_is_reported_by_ci_and_fails_the_full_tier() {
        let (result, summary) = run_under(plan(&[]), &UNAVAILABLE);
        assert!(result.is_ok() && summary.contains("NOT RUN: no such tool"), "{summary}");

        for strict in [
            plan(&["--all"]),
            plan(&["--real-agents"]),
            plan(&["browser"]),
            Plan::for_tiers(Tier::Test, Tier::Test),
        ] {
            let (result, summary) = run_under(strict, &UNAVAILABLE);
            assert!(result.is_err() && summary.contains("FAILED"), "{summary}");
        }
    }

    #[test]
    fn a_failing_stage_fails_every_tier() {
        let (result, _) = run_under(plan(&[]), &BROKEN);
        assert!(format!("{:#}", result.expect_err("the stage fails")).contains("cargo xtask ci broken"));
    }

    #[test]
    fn without_redis_the_rest_of_the_tier_runs_and_the_error_says_what_is_missing() {
        let replace = |name, run| {
            &*Box::leak(Box::new(Stage {
                run,
                ..*find_stage(name).expect("a stage")
            }))
        };
        let stages = vec![
            replace("setup", || bail!("no Redis")),
            replace("tests", || bail!("some failed")),
            replace("doctests", || Ok(())),
            &BROKEN,
        ];

        let mut summary = Summary::default();
        let error = run_stages(&Plan { stages, ..plan(&[]) }, &mut summary, run_alone).expect_err("the run fails");

        let summary = summary.render(&[]);
        assert!(format!("{error:#}").ends_with("no Redis"), "{error:#}");
        assert!(summary.contains("doctests") && !summary.contains("broken"), "{summary}");
    }

    #[test]
    fn an_unknown_stage_is_refused_with_the_known_ones() {
        let error = Plan::from_arguments(&["clipy"])
            .err()
            .expect("no such stage")
            .to_string();
        assert!(error.contains("`clipy`") && error.contains("clippy"), "{error}");
    }

    #[test]
    fn the_ci_script_runs_the_first_two_tiers() {
        let script = fs::read_to_string(command::root().join(".ci/run")).expect("the script");
        let commands: Vec<&str> = script.lines().filter(|line| line.starts_with("cargo")).collect();
        assert_eq!(
            commands,
            ["cargo xtask test", "cargo xtask check", "cargo xtask slowest"]
        );
    }

    #[test]
    fn the_github_workflow_has_a_job_for_every_stage_of_the_full_tier() {
        let workflow = fs::read_to_string(command::root().join(".github/workflows/full.yml")).expect("the workflow");
        let matrix = format!("stage: [{}]", names(&plan(&[]).deferred()).join(", "));
        assert!(workflow.contains(&matrix), "full.yml needs `{matrix}`");
    }
}
