//! Parses times the way people type them: a time of day, a date, or a duration before or after now. The time zone
//! defaults to the local one.

use std::cell::RefCell;

use agentcoord_util::duration;
use agentcoord_util::timestamp::{self, TimestampError};
use jiff::civil::{DateTime, Time};
use jiff::{Timestamp, ToSpan, ZonedDateTime};

use super::Stamp;

thread_local! {
    // A clap parser can only return its value, so notes for the user are collected here.
    static NOTES: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
}

/// Takes the notes that tell the user how each local time, such as `tomorrow 9:00`, was resolved.
pub(crate) fn take_notes() -> Vec<String> {
    NOTES.take()
}

/// Parses a time, or a duration before now. This is a value parser for clap, which adds the flag's name to errors.
///
/// # Errors
/// A message for the user.
pub(crate) fn parse_past(text: &str) -> Result<Stamp, String> {
    parse(text.trim().strip_suffix(" ago").unwrap_or(text), true)
}

/// Parses a time, or a duration from now. This is a value parser for clap, which adds the flag's name to errors.
///
/// # Errors
/// A message for the user.
pub(crate) fn parse_future(text: &str) -> Result<Stamp, String> {
    parse(text.trim().strip_prefix("in ").unwrap_or(text), false)
}

/// Parses an RFC 3339 timestamp. Relative and local times aren't accepted.
pub(crate) fn parse_rfc3339(text: &str) -> Result<Stamp, TimestampError> {
    timestamp::parse(text).map(Stamp)
}

fn to_stamp(at: Timestamp) -> Result<Stamp, String> {
    timestamp::to_unix_millis(at)
        .map(Stamp)
        .map_err(|error| error.to_string())
}

fn parse(text: &str, is_past: bool) -> Result<Stamp, String> {
    let text = text.trim();
    if let Ok(at) = text.parse() {
        return to_stamp(at);
    }

    let now = ZonedDateTime::now();
    if let Some(at) = parse_local(&text.to_lowercase(), now.datetime(), is_past) {
        let at = at
            .to_zoned_datetime(now.time_zone().clone())
            .map_err(|error| error.to_string())?;
        let sentence = format!("`{text}` is {}", at.strftime("%a %Y-%m-%d %H:%M UTC%:z"));
        NOTES.with_borrow_mut(|notes| notes.push(sentence));
        return to_stamp(at.timestamp());
    }

    let form = "a time such as 9:00, tomorrow 9:00, 2026-01-31 12:00 or 2026-01-31T12:00:00Z";
    let duration = duration::parse(text).map_err(|error| format!("{error}; you can also give {form}"))?;
    let now = Stamp::now().0;
    let millis = duration::millis(duration);
    let at = if is_past {
        now.saturating_sub(millis)
    } else {
        now.saturating_add(millis)
    };
    Ok(Stamp(at))
}

/// Parses a local time relative to `now`. A time without a date means its most recent occurrence if `is_past` is set,
/// and its next one otherwise.
fn parse_local(text: &str, now: DateTime, is_past: bool) -> Option<DateTime> {
    let today = now.date();
    let named = [
        ("today", Some(today)),
        ("tomorrow", today.tomorrow().ok()),
        ("yesterday", today.yesterday().ok()),
    ];
    let named = named
        .into_iter()
        .find_map(|(word, day)| Some((day?, text.strip_prefix(word)?)));

    let dated = || {
        let (date, time) = text.split_at_checked("2026-01-31".len())?;
        Some((date.parse().ok()?, time.strip_prefix('t').unwrap_or(time)))
    };
    if let Some((day, time)) = named.or_else(dated) {
        let time = time.trim().trim_start_matches("at ");
        let time = if time.is_empty() {
            Time::midnight()
        } else {
            parse_time_of_day(time)?
        };
        return Some(day.to_datetime(time));
    }

    let at = today.to_datetime(parse_time_of_day(text)?);
    if is_past && at > now {
        at.checked_sub(1.day()).ok()
    } else if !is_past && at <= now {
        at.checked_add(1.day()).ok()
    } else {
        Some(at)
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
            Ok(Stamp(1_767_323_045_006))
        );
        let now = Stamp::now();
        assert!(parse_future("1h").unwrap_or(now).0 >= now.0 + 3_600_000);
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
            let read = |is_past| parse_local(text, now, is_past);
            assert_eq!(
                (read(false), read(true)),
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
