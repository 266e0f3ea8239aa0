//! Parsers for numeric options. Clap's own would describe a range in Rust's syntax, as in `0..=100`.

use std::fmt::Display;
use std::str::FromStr;

/// Returns a parser for a whole number from `min` to `max`.
pub(crate) fn between<T>(min: T, max: T) -> impl Fn(&str) -> Result<T, String> + Clone
where
    T: FromStr + PartialOrd + Display + Copy,
{
    move |text| {
        let number = text.parse().ok().filter(|number| (min..=max).contains(number));
        number.ok_or_else(|| format!("expected a whole number from {min} to {max}"))
    }
}

/// Parses a whole number that's at least 1.
pub(crate) fn positive<T: FromStr + PartialOrd + From<u8>>(text: &str) -> Result<T, String> {
    let number = text.parse().ok().filter(|number| *number >= T::from(1));
    number.ok_or_else(|| "expected a whole number that's at least 1".to_owned())
}
