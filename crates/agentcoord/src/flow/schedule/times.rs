//! Works out when a cron expression next matches.

use agentcoord_core::time::WallMs;
use agentcoord_core::{Error, Result};
use croner::parser::{CronParser, FixedTimeRule, Year};
use jiff::Timestamp;
use jiff::tz::TimeZone;

const CRON_FORMAT: &str = "a minute, hour, day, month and weekday, such as `0 9 * * 1-5` for 09:00 on weekdays";

/// Returns the first occurrence that's later than `after`.
pub(super) fn find_next(cron: &str, zone: &str, after: WallMs) -> Result<WallMs> {
    let invalid = |problem: &str| Error::invalid("cron", cron, format!("{CRON_FORMAT} ({problem})"));

    // With this rule, each time in a list such as `30 1,2 * * *` also runs once when the clocks change.
    let parser = CronParser::builder()
        .year(Year::Disallowed)
        .fixed_time_rule(FixedTimeRule::NoWildcard)
        .build();
    let pattern = parser
        .parse(cron)
        .map_err(|error| invalid(error.to_string().trim_end_matches('.')))?;

    let start = Timestamp::from_second((after / 1_000).cast_signed())
        .map_err(|error| Error::backend("the clock is out of range", error))?
        .to_zoned_datetime(find_zone(zone)?);
    let next = pattern
        .find_next_occurrence(&start, false)
        .map_err(|_| invalid("this one never matches"))?;
    Ok(next.timestamp().as_millisecond().unsigned_abs())
}

fn find_zone(name: &str) -> Result<TimeZone> {
    // The default has to work without a time zone database.
    if name == "UTC" {
        return Ok(TimeZone::UTC);
    }

    TimeZone::get(name).map_err(|_| {
        let allowed = if jiff::tz::db().is_definitively_empty() {
            "`UTC`, because this machine has no time zone database; for others, install the system's tzdata package"
        } else {
            "an IANA time zone, such as `America/New_York` or `UTC`"
        };
        Error::invalid("zone", name, allowed)
    })
}
