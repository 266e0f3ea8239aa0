//! Reads the log events that come back along with replies.

use agentcoord_core::ids::Csn;
use agentcoord_core::replica::Logged;
use redis::{Pipeline, Value, from_redis_value};

use crate::error::Fault;
use crate::keys::{EVENT, EVENT_STATE, Keys};

/// The maximum number of events returned with a read. After a full page, the caller fetches the rest.
pub(crate) const PAGE: usize = 256;

/// Adds a command to the pipeline that reads the events following `after`.
pub(crate) fn add_read(pipe: &mut Pipeline, keys: &Keys, after: Csn, limit: usize) {
    pipe.cmd("XRANGE")
        .arg(keys.events())
        .arg(format!("{}-0", after.0 + 1))
        .arg("+")
        .arg("COUNT")
        .arg(limit);
}

pub(crate) fn entries(value: Value) -> Result<Vec<Logged>, Fault> {
    type Entry = (String, Vec<(String, Vec<u8>)>);
    let entries: Vec<Entry> = from_redis_value(value).map_err(|e| Fault::calling(e.into()))?;
    entries.into_iter().map(logged).collect()
}

fn logged((id, fields): (String, Vec<(String, Vec<u8>)>)) -> Result<Logged, Fault> {
    let bad = |what: &str| Fault::Corrupt {
        key: format!("event {id}"),
        detail: what.to_owned(),
    };
    let csn = id
        .split('-')
        .next()
        .and_then(|n| n.parse().ok())
        .ok_or_else(|| bad("its number is unreadable"))?;
    let (mut event, mut state) = (None, Vec::new());
    for (name, bytes) in fields {
        match name.as_str() {
            EVENT => event = Some(bytes),
            EVENT_STATE => state = bytes,
            _ => {}
        }
    }
    Ok(Logged {
        csn: Csn(csn),
        event: event.ok_or_else(|| bad("it has no body"))?,
        state,
    })
}

/// The events returned with a reply, and the sequence number just before the first.
type Tail = (Csn, Vec<Logged>);

/// Decodes a script's reply and the events returned with it.
pub(crate) fn answer(value: Value) -> Result<(Vec<u8>, Option<Tail>), Fault> {
    let read = |value| from_redis_value::<Vec<u8>>(value).map_err(|e| Fault::calling(e.into()));
    let Value::Array(values) = value else {
        return Ok((read(value)?, None));
    };
    let mut values = values.into_iter();
    let answer = read(values.next().unwrap_or(Value::Nil))?;
    let after: u64 = from_redis_value(values.next().unwrap_or(Value::Nil)).map_err(|e| Fault::calling(e.into()))?;
    let (mut events, mut csn) = (Vec::new(), after);
    while let (Some(event), Some(state)) = (values.next(), values.next()) {
        // These events are consecutive, so the script doesn't send their numbers.
        csn += 1;
        events.push(Logged {
            csn: Csn(csn),
            event: read(event)?,
            state: read(state)?,
        });
    }
    Ok((answer, Some((Csn(after), events))))
}
