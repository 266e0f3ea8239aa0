//! The figures of measured rows, and the file that keeps them between runs.

use std::collections::BTreeMap;
use std::process::Command;

use serde::{Deserialize, Serialize};

use crate::place::median;
use crate::{Outcome, Rounds};

const PATH: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/benches/compare/results.json");

/// What was measured for one row, with which code, and where.
#[derive(Serialize, Deserialize)]
pub(crate) struct Figures {
    /// AgentCoord's median, in the row's unit.
    pub(crate) ours: f64,
    pub(crate) baseline: f64,
    pub(crate) min_ratio: f64,
    pub(crate) max_ratio: f64,
    pub(crate) commit: String,
    pub(crate) machine: String,
}

impl Figures {
    pub(crate) fn ratio(&self) -> f64 {
        self.ours / self.baseline
    }

    /// Summarizes rounds that have just run on this machine.
    pub(crate) fn summarize(rounds: &Rounds) -> Self {
        let ratios = || rounds.iter().map(|[ours, baseline]| ours / baseline);
        Self {
            ours: median(rounds.iter().map(|[ours, _]| *ours).collect()),
            baseline: median(rounds.iter().map(|[_, baseline]| *baseline).collect()),
            min_ratio: ratios().fold(f64::INFINITY, f64::min),
            max_ratio: ratios().fold(0.0, f64::max),
            commit: find_commit().unwrap_or_default(),
            machine: describe_machine(),
        }
    }
}

/// Figures by the key of their row.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Results(BTreeMap<String, Figures>);

impl Results {
    /// Reads the results that docs/performance.md shows.
    pub(crate) fn load() -> Outcome<Self> {
        let read = || Outcome::Ok(serde_json::from_str(&std::fs::read_to_string(PATH)?)?);
        read().map_err(|error| format!("could not read {PATH}: {error}").into())
    }

    pub(crate) fn save(&self) -> Outcome<()> {
        Ok(std::fs::write(PATH, serde_json::to_string_pretty(self)? + "\n")?)
    }

    /// Replaces the figures of the rows in `newer` that have one of these keys, and keeps the rest.
    pub(crate) fn update(&mut self, mut newer: Self, keys: &[&str]) -> Outcome<()> {
        newer.0.retain(|key, _| keys.contains(&key.as_str()));
        for (key, figures) in newer.0 {
            // JSON would store these as null, and the file could never be read again.
            if !figures.ratio().is_finite() || !figures.max_ratio.is_finite() {
                return Err(format!("could not record {key}: its baseline was zero in some round").into());
            }
            self.insert(key, figures);
        }
        Ok(())
    }

    pub(crate) fn insert(&mut self, key: String, figures: Figures) {
        self.0.insert(key, figures);
    }

    pub(crate) fn get(&self, key: &str) -> Option<&Figures> {
        self.0.get(key)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

fn find_commit() -> Option<String> {
    let output = Command::new("git")
        .args(["rev-parse", "--short=8", "HEAD"])
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .output()
        .ok()?;
    Some(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

/// Returns something like "2 cores (AMD EPYC) with Redis 7.0.15", leaving out whatever can't be found out.
fn describe_machine() -> String {
    let processor =
        describe_processor().unwrap_or_else(|| format!("{} {}", std::env::consts::ARCH, std::env::consts::OS));
    match find_redis_version() {
        Some(version) => format!("{processor} with Redis {version}"),
        None => processor,
    }
}

/// Reads /proc/cpuinfo, because `available_parallelism` only counts the cores that the last measurement was pinned to.
fn describe_processor() -> Option<String> {
    let info = std::fs::read_to_string("/proc/cpuinfo").ok()?;
    let models: Vec<&str> = info
        .lines()
        .filter_map(|line| Some(line.strip_prefix("model name")?.split_once(':')?.1.trim()))
        .collect();
    Some(format!("{} cores ({})", models.len(), models.first()?))
}

fn find_redis_version() -> Option<String> {
    let output = Command::new("redis-server").arg("--version").output().ok()?;
    let text = String::from_utf8_lossy(&output.stdout);
    text.split_whitespace()
        .find_map(|word| word.strip_prefix("v="))
        .map(str::to_owned)
}
