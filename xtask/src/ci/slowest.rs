//! `slowest`: lists the slowest tests, from the JUnit reports that nextest and pytest write.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use super::stages::{STAGES, Tier};
use crate::{command, report};

/// Where the test runners write their reports, under `target`. Each of their runs replaces the last one's.
const RUNNER_REPORTS: [&str; 2] = ["nextest/default/junit.xml", "python/junit.xml"];

const MAX_LISTED: usize = 20;

struct TestTime {
    stage: &'static str,
    name: String,
    seconds: f64,
}

/// Deletes the reports that could be mistaken for this run of a stage.
pub(super) fn clear_reports(stage: &str) -> Result<()> {
    for path in list_runner_reports().into_iter().chain([find_kept_report(stage)]) {
        match fs::remove_file(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            result => result.with_context(|| format!("could not delete {}", path.display()))?,
        }
    }
    Ok(())
}

/// Keeps the report that a stage has just written, if there is one.
pub(super) fn keep_report(stage: &str) -> Result<()> {
    let kept = find_kept_report(stage);
    for path in list_runner_reports().into_iter().filter(|path| path.exists()) {
        fs::create_dir_all(kept.with_file_name(""))?;
        fs::copy(&path, &kept).with_context(|| format!("could not copy {}", path.display()))?;
    }
    Ok(())
}

/// Prints the slowest tests of the first two tiers, as of each stage's latest run.
pub(crate) fn print_slowest() -> Result<()> {
    let mut tests = Vec::new();
    for stage in STAGES.iter().filter(|stage| stage.tier <= Tier::Check) {
        let path = find_kept_report(stage.name);
        if path.exists() {
            let times = read_report(stage.name, &path);
            tests.extend(times.with_context(|| format!("could not read {}", path.display()))?);
        }
    }

    report::line(&render(tests));
    Ok(())
}

fn list_runner_reports() -> [PathBuf; 2] {
    RUNNER_REPORTS.map(|path| command::root().join("target").join(path))
}

fn find_kept_report(stage: &str) -> PathBuf {
    command::root().join(format!("target/test-reports/{stage}.xml"))
}

fn read_report(stage: &'static str, path: &Path) -> Result<Vec<TestTime>> {
    parse_report(stage, &fs::read_to_string(path)?)
}

fn parse_report(stage: &'static str, xml: &str) -> Result<Vec<TestTime>> {
    let document = roxmltree::Document::parse(xml)?;
    let mut tests = Vec::new();

    for test in document.descendants().filter(|node| node.has_tag_name("testcase")) {
        let name = ["classname", "name"].map(|attribute| test.attribute(attribute).unwrap_or_default());
        tests.push(TestTime {
            stage,
            name: name.join(" "),
            seconds: test.attribute("time").unwrap_or("0").parse()?,
        });
    }
    Ok(tests)
}

fn render(mut tests: Vec<TestTime>) -> String {
    if tests.is_empty() {
        return "No test times have been recorded. Run `cargo xtask ci`, with nextest installed.".to_owned();
    }
    tests.sort_by(|a, b| b.seconds.total_cmp(&a.seconds));

    let mut lines = vec![format!(
        "\nThe slowest of {} tests, which ran side by side:",
        tests.len()
    )];
    for TestTime { stage, name, seconds } in tests.iter().take(MAX_LISTED) {
        lines.push(format!("{seconds:>5.0}s  {stage:<10}  {name}"));
    }
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_tests_of_both_runners_are_listed_slowest_first() {
        let nextest = r#"<?xml version="1.0" encoding="UTF-8"?>
            <testsuites name="nextest-run" time="130.2"><testsuite name="cli::it">
                <testcase name="locks::quick" classname="cli::it" time="0.9"></testcase>
                <testcase name="locks::slow" classname="cli::it" time="120.4"><failure type="test failure"/></testcase>
            </testsuite></testsuites>"#;
        let pytest = r#"<testsuites><testsuite name="pytest">
                <testcase classname="test_typed" name="test_bound[a&lt;b]" time="9.7" />
            </testsuite></testsuites>"#;

        let mut tests = parse_report("slow-tests", nextest).expect("nextest's report");
        tests.extend(parse_report("python", pytest).expect("pytest's report"));

        let expected = "
The slowest of 3 tests, which ran side by side:
  120s  slow-tests  cli::it locks::slow
   10s  python      test_typed test_bound[a<b]
    1s  slow-tests  cli::it locks::quick";
        assert_eq!(render(tests), expected);
        assert!(render(Vec::new()).starts_with("No test times"));
    }
}
