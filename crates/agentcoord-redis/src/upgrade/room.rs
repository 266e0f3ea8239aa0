//! Works out whether a server has room for a converted copy beside the original, and for how much of the event log.

use agentcoord_core::{Error, Result, boxed};
use redis::RedisResult;

use crate::error::Fault;
use crate::keys::Keys;
use crate::memory::Memory;
use crate::snapshot::Cursor;
use crate::wire::ServerConnection;

/// How full a conversion may make the server. The sizes are estimates, and other applications may need room too.
const MAX_USED_PERCENT: u64 = 95;
/// How many of a large key's elements the server measures.
const SAMPLES: u64 = 1_000;
const MEGABYTE: u64 = 1 << 20;

/// The share of the event log that a conversion can keep.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct KeptEvents {
    percent: u64,
}

impl KeptEvents {
    const ALL: Self = Self { percent: 100 };

    /// Returns how many of the oldest events have to go. The newest always stays, for followers to find.
    pub(super) fn count_dropped(self, events: usize) -> usize {
        let kept = events * self.percent as usize / 100;
        events.saturating_sub(kept.max(1))
    }
}

/// The bytes that a generation takes.
#[derive(Clone, Copy, Debug, Default)]
struct Size {
    events: u64,
    rest: u64,
}

/// Returns how much of the event log fits. If the server hides its memory, that's all of it, and the conversion will
/// find out.
///
/// # Errors
/// `Refused`, with how much is needed, if the rest doesn't fit even without the events.
#[boxed]
pub(super) async fn check(conn: &ServerConnection, keys: &Keys) -> Result<KeptEvents> {
    let mut pipe = redis::pipe();
    pipe.cmd("INFO").arg("memory").ignore_errors();
    let (info,): (RedisResult<String>,) = conn.send_page(&pipe).await.map_err(Fault::into_error)?;
    let memory = Memory::from_info(&info.unwrap_or_default(), conn.server.memory_budget());

    let (Some(used), Some(limit)) = (memory.used, memory.limit) else {
        return Ok(KeptEvents::ALL);
    };
    // Measuring visits every key, which isn't necessary if a copy of the whole server would fit.
    if 2 * used <= usable(limit) {
        return Ok(KeptEvents::ALL);
    }

    let size = measure(conn, keys).await.map_err(Fault::into_error)?;
    fit(used, limit, size).map_err(|needed| Error::Refused {
        policy: "redis_room",
        reason: format!(
            "{} has no room to convert this workspace from an earlier version's format, even without its event log; \
             raise `maxmemory` from {} MB to at least {} MB, or delete finished tasks with the earlier version's \
             `agentcoord store prune`",
            conn.server,
            limit / MEGABYTE,
            needed.div_ceil(MEGABYTE)
        ),
    })
}

fn usable(limit: u64) -> u64 {
    limit / 100 * MAX_USED_PERCENT
}

/// Returns how many events fit, or else the lowest limit with which the rest would.
fn fit(used: u64, limit: u64, size: Size) -> Result<KeptEvents, u64> {
    let without_events = used.saturating_sub(size.events) + size.rest;
    let Some(room) = usable(limit).checked_sub(without_events) else {
        return Err(without_events.div_ceil(MAX_USED_PERCENT) * 100);
    };

    // The events that are kept stay in the original too, so that an interrupted conversion can start over.
    let percent = (room * 100).checked_div(2 * size.events).unwrap_or(100);
    Ok(KeptEvents {
        percent: percent.min(100),
    })
}

async fn measure(conn: &ServerConnection, keys: &Keys) -> Result<Size, Fault> {
    let events = keys.events();
    let mut size = Size::default();
    let mut cursor = Cursor::with_large_pages(keys.pattern());

    while let Some(names) = cursor.next(conn).await? {
        if names.is_empty() {
            continue;
        }

        let mut pipe = redis::pipe();
        for name in &names {
            pipe.cmd("MEMORY").arg("USAGE").arg(name).arg("SAMPLES").arg(SAMPLES);
        }
        let sizes: Vec<RedisResult<Option<u64>>> = conn.send_page(pipe.ignore_errors()).await?;

        for (name, bytes) in names.iter().zip(sizes) {
            // The key may have been deleted since, and some servers don't allow the command.
            let bytes = bytes.ok().flatten().unwrap_or(0);
            if *name == events {
                size.events = bytes;
            } else {
                size.rest += bytes;
            }
        }
    }
    Ok(size)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oldest_events_make_way_and_a_refusal_names_a_limit_that_fits() {
        let size = Size {
            events: 6_000,
            rest: 2_000,
        };
        assert_eq!(fit(8_000, 20_000, size), Ok(KeptEvents::ALL));

        let kept = fit(8_000, 10_000, size).expect("the records fit");
        assert_eq!(kept.count_dropped(100), 55);

        let needed = fit(14_000, 10_000, size).expect_err("other data has filled the server");
        let kept = fit(14_000, needed, size).expect("that limit is enough");
        assert_eq!((kept.count_dropped(100), kept.count_dropped(0)), (99, 0));
    }
}
