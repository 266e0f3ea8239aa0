//! Parses times the way people type them: a time of day, a date, or a duration before or after now. The time zone
//! defaults to the local one.

use std::cell::RefCell;

use agentcoord_util::duration;
use agentcoord_util::timestamp::{self, TimestampError};
use jiff::civil::{Date, DateTime, Time};
use jiff::{Timestamp, ToSpan, ZonedDateTime};

use super::Stamp;

thread_local! {
    // A clap parser can only return its value, so notes for the user are collected here.
    static NOTES: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
}

/// Which side of now is meant by a duration, or by a time without a date.
#[derive(Clone, Copy)]
enum Direction {
    Past,
    Future,
}

/// Takes the notes that tell the user how each local time, such as `tomorrow 9:00`, was resolved.
pub fn take_notes() -> Vec<String> {
    NOTES.take()
}

/// A time as the user gave it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Moment {
    At(Stamp),
    /// This many milliseconds from now.
    Away(u64),
}

/// Parses a time, or a duration before now. This is a value parser for clap, which adds the flag's name to errors.
///
/// # Errors
/// A message for the user.
pub fn parse_past(text: &str) -> Result<Stamp, String> {
    match parse(text.trim().strip_suffix(" ago").unwrap_or(text), Direction::Past)? {
        Moment::At(at) => Ok(at),
        Moment::Away(millis) => Ok(Stamp(Stamp::now().0.saturating_sub(millis))),
    }
}

/// Parses a time, or a duration from now. This is a value parser for clap, which adds the flag's name to errors.
///
/// # Errors
/// A message for the user.
pub fn parse_future(text: &str) -> Result<Moment, String> {
    parse(text.trim().strip_prefix("in ").unwrap_or(text), Direction::Future)
}

/// Parses an RFC 3339 timestamp. Relative and local times aren't accepted.
pub(crate) fn parse_rfc3339(text: &str) -> Result<Stamp, TimestampError> {
    timestamp::parse(text).map(Stamp)
}

fn to_moment(at: Timestamp) -> Result<Moment, String> {
    timestamp::to_unix_millis(at)
        .map(|millis| Moment::At(Stamp(millis)))
        .map_err(|error| error.to_string())
}

/// Parses a timestamp with an offset, a local time or a duration, trying them in that order.
fn parse(text: &str, direction: Direction) -> Result<Moment, String> {
    let text = text.trim();
    if let Ok(at) = text.parse::<Timestamp>() {
        return to_moment(at);
    }

    let now = ZonedDateTime::now();
    if let Some(local) = parse_local(&text.to_lowercase(), now.datetime(), direction) {
        let at = local
            .to_zoned_datetime(now.time_zone().clone())
            .map_err(|error| error.to_string())?;
        let sentence = format!("`{text}` is {}", at.strftime("%a %Y-%m-%d %H:%M UTC%:z"));
        NOTES.with_borrow_mut(|notes| notes.push(sentence));
        return to_moment(at.timestamp());
    }

    // This is the last form to be tried, so its error mentions the others too.
    let form = "a time such as 9:00, tomorrow 9:00, 2026-01-31 12:00 or 2026-01-31T12:00:00Z";
    let duration = duration::parse(text).map_err(|error| format!("{error}; you can also give {form}"))?;
    Ok(Moment::Away(duration::millis(duration)))
}

/// Parses a local time in lowercase: a day, a time of day, or both, as in `tomorrow at 9:00`. A day without a time
/// means its start.
fn parse_local(text: &str, now: DateTime, direction: Direction) -> Option<DateTime> {
    let Some((day, rest)) = split_day(text, now.date()) else {
        return nearest_occurrence(parse_time_of_day(text)?, now, direction);
    };

    let time = match rest.trim().trim_start_matches("at ") {
        "" => Time::midnight(),
        time => parse_time_of_day(time)?,
    };
    Some(day.to_datetime(time))
}

/// Parses the day that `text` starts with, such as `tomorrow` or `2026-01-31`, and returns it with the remaining text.
fn split_day(text: &str, today: Date) -> Option<(Date, &str)> {
    if let Some(rest) = text.strip_prefix("today") {
        return Some((today, rest));
    }
    if let Some(rest) = text.strip_prefix("tomorrow") {
        return Some((today.tomorrow().ok()?, rest));
    }
    if let Some(rest) = text.strip_prefix("yesterday") {
        return Some((today.yesterday().ok()?, rest));
    }

    let (date, rest) = text.split_at_checked("YYYY-MM-DD".len())?;
    // ISO 8601 separates the date from the time with a `T`, as in `2026-01-31T09:00`.
    Some((date.parse().ok()?, rest.strip_prefix('t').unwrap_or(rest)))
}

/// Returns the most recent or the next occurrence of a time of day.
fn nearest_occurrence(time: Time, now: DateTime, direction: Direction) -> Option<DateTime> {
    let at = now.date().to_datetime(time);
    match direction {
        Direction::Past if at > now => at.checked_sub(1.day()).ok(),
        Direction::Future if at <= now => at.checked_add(1.day()).ok(),
        Direction::Past | Direction::Future => Some(at),
    }
}

/// Parses a time of day, such as `9:00`.
fn parse_time_of_day(text: &str) -> Option<Time> {
    let (hour, _) = text.split_once(':')?;
    let padded = if hour.len() == 1 {
        format!("0{text}")
    } else {
        text.to_owned()
    };
    padded.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_and_durations_are_parsed() {
        assert_eq!(parse_past("2026-01-02T03:04:05.006Z"), Ok(Stamp(1_767_323_045_006)));
        assert_eq!(
            parse_future("2026-01-02T04:04:05.006+01:00"),
            Ok(Moment::At(Stamp(1_767_323_045_006)))
        );
        let now = Stamp::now();
        assert_eq!(parse_future("1h"), Ok(Moment::Away(3_600_000)));
        assert!(parse_past("1h").unwrap_or(now).0 < now.0);
        assert!(parse_past("2 days ago").unwrap_or(now).0 < now.0);
    }

    #[test]
    fn local_times_resolve_relative_to_now() {
        let now: DateTime = "2026-12-24T13:00".parse().expect("a time");
        let cases = [
            ("9:00", "2026-12-25T09:00", "2026-12-24T09:00"),
            ("21:30", "2026-12-24T21:30", "2026-12-23T21:30"),
            ("today", "2026-12-24T00:00", "2026-12-24T00:00"),
            ("today 18:00", "2026-12-24T18:00", "2026-12-24T18:00"),
            ("tomorrow", "2026-12-25T00:00", "2026-12-25T00:00"),
            ("tomorrow 9:00", "2026-12-25T09:00", "2026-12-25T09:00"),
            ("tomorrow at 09:00", "2026-12-25T09:00", "2026-12-25T09:00"),
            ("yesterday", "2026-12-23T00:00", "2026-12-23T00:00"),
            ("yesterday 9:00", "2026-12-23T09:00", "2026-12-23T09:00"),
            ("2026-12-31", "2026-12-31T00:00", "2026-12-31T00:00"),
            ("2026-12-31 9:00", "2026-12-31T09:00", "2026-12-31T09:00"),
            ("2026-12-31t09:00:30", "2026-12-31T09:00:30", "2026-12-31T09:00:30"),
        ];
        for (text, next, last) in cases {
            let read = |direction| parse_local(text, now, direction);
            assert_eq!(
                (read(Direction::Future), read(Direction::Past)),
                (next.parse().ok(), last.parse().ok()),
                "{text}"
            );
        }
    }

    #[test]
    fn invalid_times_are_rejected() {
        for text in [
            "",
            "soon",
            "2026-13-31",
            "25:00",
            "1960-01-01T00:00:00Z",
            "-5m",
            "tomorrow morning",
        ] {
            assert!(parse_future(text).is_err(), "{text}");
        }
    }
}
