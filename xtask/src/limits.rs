//! Makes the page of all limits and defaults: those of the rules, from core's `limits.rs`, and those of the programs.

mod programs;

use std::fmt::Write;
use std::fs;

use anyhow::{Context, Result, bail};

use crate::command;

const SOURCE: &str = "crates/agentcoord-core/src/limits.rs";
/// The heading of constants that are left out: they are of no use outside of the sources.
const INTERNAL: &str = "Internal";

/// Units, the largest first.
type Units = &'static [(u64, &'static str)];

const TIMES: Units = &[
    (31_536_000_000, "years"),
    (86_400_000, "d"),
    (3_600_000, "h"),
    (60_000, "min"),
    (1_000, "s"),
    (1, "ms"),
];
const BYTES: Units = &[(1 << 30, "GiB"), (1 << 20, "MiB"), (1 << 10, "KiB"), (1, "bytes")];

/// A constant, as the page shows it.
#[derive(Debug, PartialEq, Eq)]
struct Limit {
    heading: String,
    says: String,
    value: String,
}

pub(crate) fn page() -> Result<String> {
    let source = fs::read_to_string(command::root().join(SOURCE)).with_context(|| format!("cannot read {SOURCE}"))?;
    let mut limits = read(&source)?;
    limits.extend(read(&programs::as_source()?)?);
    let mut text = "# Limits and defaults\n\nMade from the sources by `cargo xtask docs`; do not edit.\n".to_owned();
    let mut last = "";
    for Limit { heading, says, value } in limits.iter().filter(|limit| limit.heading != INTERNAL) {
        if heading != last {
            last = heading;
            let _infallible = write!(text, "\n## {heading}\n\n| Limit | Value |\n|---|---|\n");
        }
        let _infallible = writeln!(text, "| {says} | {value} |");
    }
    Ok(text)
}

/// Reads constants with their documentation, and the comments between them as headings.
///
/// # Errors
/// For each other line, so that the page lacks no constant.
fn read(source: &str) -> Result<Vec<Limit>> {
    let (mut limits, mut heading, mut says) = (Vec::new(), "", Vec::new());
    for line in source
        .lines()
        .filter(|line| !line.is_empty() && !line.starts_with("//!"))
    {
        if let Some(text) = line.strip_prefix("/// ") {
            says.push(text);
        } else if let Some(text) = line.strip_prefix("// ") {
            heading = text;
        } else {
            let Some(value) = value(line).filter(|_| !heading.is_empty() && !says.is_empty()) else {
                bail!("{SOURCE}: no constant with a heading, a comment, a value and a known unit: {line}");
            };
            let says = std::mem::take(&mut says).join(" ").trim_end_matches('.').to_owned();
            limits.push(Limit {
                heading: heading.to_owned(),
                says,
                value,
            });
        }
    }
    Ok(limits)
}

/// Returns the value of a line `pub const NAME: TYPE = VALUE; // UNIT` as people write it.
fn value(line: &str) -> Option<String> {
    let (value, unit) = line.strip_prefix("pub const ")?.split_once(" = ")?.1.split_once(';')?;
    let number = |text: &str| text.trim().replace('_', "").parse::<u64>().ok();
    let value = match value.split_once("<<") {
        Some((value, by)) => number(value)? << number(by)?,
        None => value.split('*').map(number).product::<Option<u64>>()?,
    };
    let in_units = |units: Units| {
        let (size, unit) = units.iter().find(|(size, _)| value >= *size && value % size == 0)?;
        Some(format!("{} {unit}", grouped(value / size)))
    };
    match unit.trim() {
        "" => Some(grouped(value)),
        "// %" => Some(format!("{value} %")),
        "// ms" => in_units(TIMES),
        "// bytes" => in_units(BYTES),
        _ => None,
    }
}

/// Writes a number with a comma after each thousand.
fn grouped(number: u64) -> String {
    match number {
        0..1_000 => number.to_string(),
        _ => format!("{},{:03}", grouped(number / 1_000), number % 1_000),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_are_read_with_their_heading_and_unit() {
        let source =
            "//! All.\n\n// Texts\n\n/// Longest text.\n/// In all.\npub const TEXT: usize = 1 << 20; // bytes\n";
        let limit = Limit {
            heading: "Texts".into(),
            says: "Longest text. In all".into(),
            value: "1 MiB".into(),
        };
        assert_eq!(read(source).expect("a constant"), [limit]);
        let value = |text: &str| value(&format!("pub const A: u64 = {text}")).expect("a value");
        assert_eq!(value("7 * 24 * 3_600_000; // ms"), "7 d");
        assert_eq!(value("1_500; // ms"), "1,500 ms");
        assert_eq!(value("100_000;"), "100,000");
        assert_eq!(value("20; // %"), "20 %");
    }

    #[test]
    fn constant_that_cannot_be_read_is_an_error() {
        let good = "// Texts\n/// Longest text.\npub const TEXT: usize = 8;";
        assert!(read(good).is_ok());
        for (part, wrong) in [
            ("// Texts\n", ""),
            ("/// Longest text.\n", ""),
            ("8;", "7 + 1;"),
            ("8;", "8; // feet"),
        ] {
            assert!(read(&good.replacen(part, wrong, 1)).is_err(), "{part} -> {wrong}");
        }
    }
}
