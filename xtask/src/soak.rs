//! `soak`: runs the tests that find more bugs the longer they run. They use debug builds, and the same server binaries
//! as the regular tests.

use std::hash::{BuildHasher, RandomState};

use anyhow::{Context, Result, bail};

use crate::{command, prerequisites, report, test};

/// A test that can run for longer than it does in the regular test suite.
struct Soak {
    name: &'static str,
    /// Options, the variables that the tests read them from, and their default values.
    options: &'static [(&'static str, &'static str, u64)],
    /// The variable that the tests read `--seed` from.
    seed_variable: &'static str,
    tests: Tests,
}

enum Tests {
    /// The name of a test binary, and the packages and tests that run one after another: one per backend, or just one
    /// if the test doesn't need a backend.
    Named(&'static str, &'static [(&'static str, &'static str)]),
    /// Parts of the names of tests that run side by side.
    Matching(&'static [&'static str]),
}

const SOAKS: [Soak; 8] = [
    Soak {
        name: "fuzz",
        options: &[("--scale", "AGENTCOORD_SOAK_SCALE", 20)],
        seed_variable: "AGENTCOORD_SOAK_SEED",
        tests: Tests::Matching(&test::FUZZERS),
    },
    Soak {
        name: "histories",
        options: &[("--scale", "AGENTCOORD_SOAK_SCALE", 10)],
        seed_variable: "AGENTCOORD_SOAK_SEED",
        tests: Tests::Matching(&test::HISTORIES),
    },
    Soak {
        name: "differential",
        options: &[("--operations", "AGENTCOORD_DIFFERENTIAL_OPERATIONS", 1_000_000)],
        seed_variable: "AGENTCOORD_DIFFERENTIAL_SEED",
        tests: Tests::Named(
            "it",
            &[
                ("agentcoord-fs", "conformance::sqlite_matches_the_in_memory_backend"),
                ("agentcoord-redis", "conformance::scripts_agree_with_the_state_machine"),
            ],
        ),
    },
    Soak {
        name: "locks",
        options: &[
            ("--seconds", "AGENTCOORD_SOAK_SECONDS", 60),
            ("--processes", "AGENTCOORD_SOAK_PROCESSES", 16),
        ],
        seed_variable: "AGENTCOORD_SOAK_SEED",
        tests: Tests::Named(
            "slow",
            &[
                ("agentcoord", "races::locks::locks_survive_races_and_kills_on_files"),
                ("agentcoord", "races::locks::locks_survive_races_and_kills_on_redis"),
            ],
        ),
    },
    Soak {
        name: "tasks",
        options: &[
            ("--tasks", "AGENTCOORD_SOAK_TASKS", 100_000),
            ("--processes", "AGENTCOORD_SOAK_PROCESSES", 32),
        ],
        seed_variable: "AGENTCOORD_SOAK_SEED",
        tests: Tests::Named(
            "slow",
            &[
                (
                    "agentcoord",
                    "races::tasks::every_task_is_completed_once_when_processes_are_killed_on_files",
                ),
                (
                    "agentcoord",
                    "races::tasks::every_task_is_completed_once_when_processes_are_killed_on_redis",
                ),
            ],
        ),
    },
    Soak {
        name: "failover",
        options: &[
            ("--cycles", "AGENTCOORD_SOAK_CYCLES", 100),
            ("--agents", "AGENTCOORD_SOAK_PROCESSES", 8),
        ],
        seed_variable: "AGENTCOORD_SOAK_SEED",
        tests: Tests::Named(
            "slow",
            &[
                ("agentcoord", "races::locks::locks_survive_redis_outages"),
                (
                    "agentcoord",
                    "races::tasks::every_task_is_completed_once_when_redis_fails",
                ),
                (
                    "agentcoord",
                    "races::locks::locks_of_several_hosts_survive_outages_of_redis",
                ),
                (
                    "agentcoord",
                    "races::tasks::every_task_of_several_hosts_is_completed_once_when_redis_fails",
                ),
            ],
        ),
    },
    Soak {
        name: "model",
        options: &[("--states", "AGENTCOORD_SOAK_STATES", 10_000_000)],
        seed_variable: "AGENTCOORD_SOAK_SEED",
        tests: Tests::Named(
            "slow",
            &[(
                "agentcoord-testkit",
                "failover_model::scenarios::properties_hold_in_a_sample_of_large_scenarios",
            )],
        ),
    },
    Soak {
        name: "lock-model",
        options: &[("--states", "AGENTCOORD_SOAK_STATES", 1_000_000)],
        seed_variable: "AGENTCOORD_SOAK_SEED",
        tests: Tests::Named(
            "slow",
            &[(
                "agentcoord-testkit",
                "lock_model::rules_hold_in_a_sample_of_a_large_scenario",
            )],
        ),
    },
];

pub(crate) fn run(arguments: &[&str]) -> Result<()> {
    let names = SOAKS.map(|soak| soak.name).join(", ");
    let (name, options) = arguments
        .split_first()
        .with_context(|| format!("expected a soak test, one of: {names}"))?;
    let soak = SOAKS
        .into_iter()
        .find(|soak| soak.name == *name)
        .with_context(|| format!("unknown soak test; expected one of: {names}"))?;
    let settings = soak.settings(options)?;
    prerequisites::provide()?;

    let words: Vec<String> = settings
        .iter()
        .map(|(option, _, value)| format!("{option} {value}"))
        .collect();
    let replay = format!("cargo xtask soak {name} {}", words.join(" "));
    report::line(&replay);

    let variables: Vec<_> = settings
        .iter()
        .map(|(_, variable, value)| (*variable, value.to_string()))
        .collect();
    let result = match soak.tests {
        Tests::Named(binary, tests) => run_named(binary, tests, &variables),
        Tests::Matching(tests) => test::with_seeds(tests, &variables),
    };
    result.with_context(|| format!("the soak failed (repeat it with `{replay}`)"))
}

fn run_named(binary: &str, tests: &[(&str, &str)], variables: &[(&str, String)]) -> Result<()> {
    for (package, test) in tests {
        report::stage(test);
        let mut cargo = command::cargo(&["test", "--quiet", "--package", package, "--test", binary]);
        cargo.args(["--", test, "--exact", "--nocapture"]);
        command::run(cargo.envs([test::FULL_SIZE]).envs(variables.iter().cloned()))?;
    }
    Ok(())
}

/// Returns a seed that no earlier run is likely to have tried. It's small enough for tests to count up from.
fn fresh_seed() -> u64 {
    RandomState::new().hash_one(()) >> 32
}

impl Soak {
    /// Returns each option with its variable and value, using the default if no value was given.
    fn settings(&self, arguments: &[&str]) -> Result<Vec<(&'static str, &'static str, u64)>> {
        let mut settings = self.options.to_vec();
        settings.push(("--seed", self.seed_variable, fresh_seed()));
        for pair in arguments.chunks(2) {
            let setting = settings.iter_mut().find(|(option, ..)| *option == pair[0]);
            let Some(setting) = setting else {
                bail!("soak {} has no option {}", self.name, pair[0])
            };
            let value = pair.get(1).and_then(|v| v.replace('_', "").parse().ok());
            setting.2 = value.with_context(|| format!("expected a number after {}", pair[0]))?;
        }
        Ok(settings)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tidy::tree::Tree;

    #[test]
    fn options_are_read_and_unknown_ones_refused() {
        let [_, _, differential, ..] = SOAKS;
        let settings = differential
            .settings(&["--seed", "7", "--operations", "20_000"])
            .expect("known options");
        assert_eq!(
            settings.iter().map(|(.., value)| *value).collect::<Vec<_>>(),
            [20_000, 7]
        );
        for wrong in [&["--seed"][..], &["--seed", "x"], &["--seconds", "1"]] {
            assert!(differential.settings(wrong).is_err(), "{wrong:?}");
        }
    }

    #[test]
    fn each_run_has_a_fresh_seed() {
        for soak in SOAKS {
            assert_ne!(soak.settings(&[]).ok(), soak.settings(&[]).ok(), "{}", soak.name);
        }
    }

    #[test]
    fn tests_and_variables_of_the_soaks_exist() {
        let tree = Tree::read().expect("the repository");
        let has = |folder: &str, text: &str| tree.rust().any(|f| f.path.starts_with(folder) && f.text.contains(text));
        for soak in SOAKS {
            if let Tests::Named(binary, tests) = soak.tests {
                for (package, test) in tests {
                    let name = test.rsplit("::").next().expect("a name");
                    assert!(
                        has(&format!("crates/{package}/tests/{binary}/"), &format!("fn {name}()")),
                        "no {test}"
                    );
                }
            }
            for (_, variable, _) in soak.settings(&[]).expect("the defaults") {
                assert!(has("crates/", &format!("\"{variable}\"")), "nobody reads {variable}");
            }
        }
    }
}
