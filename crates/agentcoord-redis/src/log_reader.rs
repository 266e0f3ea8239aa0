//! Reads the log events that come back along with replies.

use agentcoord_core::ids::Csn;
use agentcoord_core::op::with_claimed_tasks;
use agentcoord_core::replica::Logged;
use agentcoord_core::script::SEARCH;
use redis::{Pipeline, Value};

use crate::error::Fault;
use crate::keys::{EVENT_FIELD, EVENT_STATE_FIELD, Keys};
use crate::wire::convert_reply;

/// The maximum number of events returned with a read. After a full page, the caller fetches the rest.
pub(crate) const PAGE_SIZE: usize = 256;

/// Adds a command to the pipeline that reads the events following `after`.
pub(crate) fn add_read(pipe: &mut Pipeline, keys: &Keys, after: Csn, limit: usize) {
    pipe.cmd("XRANGE")
        .arg(keys.events())
        .arg(format!("{}-0", after.0 + 1))
        .arg("+")
        .arg("COUNT")
        .arg(limit);
}

/// Like [`add_read`], but between the first event and the last, the server only sends those that contain a word.
pub(crate) fn add_search(pipe: &mut Pipeline, keys: &Keys, after: Csn, limit: usize, words: &[String]) {
    pipe.cmd("EVAL").arg(SEARCH).arg(1).arg(keys.events());
    pipe.arg(format!("{}-0", after.0 + 1)).arg(limit).arg(words);
}

/// An entry of a Redis stream: its ID and its fields.
type StreamEntry = (String, Vec<(String, Vec<u8>)>);

/// Decodes the reply to the command from [`add_read`].
pub(crate) fn decode_events(reply: Value) -> Result<Vec<Logged>, Fault> {
    let entries: Vec<StreamEntry> = convert_reply(reply)?;
    entries.into_iter().map(decode_event).collect()
}

fn decode_event((id, fields): StreamEntry) -> Result<Logged, Fault> {
    let corrupt = |detail: &str| Fault::Corrupt {
        key: format!("event {id}"),
        detail: detail.to_owned(),
    };
    let csn = id
        .split('-')
        .next()
        .and_then(|n| n.parse().ok())
        .ok_or_else(|| corrupt("its number is unreadable"))?;

    let mut event = None;
    let mut state = Vec::new();
    for (name, bytes) in fields {
        match name.as_str() {
            EVENT_FIELD => event = Some(bytes),
            EVENT_STATE_FIELD => state = bytes,
            _ => {}
        }
    }

    Ok(Logged {
        csn: Csn(csn),
        event: event.ok_or_else(|| corrupt("it has no body"))?,
        state,
    })
}

/// The events returned with a reply, and the sequence number just before the first.
type Tail = (Csn, Vec<Logged>);

/// Decodes a script's reply, with the claimed tasks and the events that were returned with it.
pub(crate) fn decode_script_reply(reply: Value) -> Result<(Vec<u8>, Option<Tail>), Fault> {
    let Value::Array(values) = reply else {
        return Ok((convert_reply(reply)?, None));
    };

    let mut values = values.into_iter();
    let mut answer: Vec<u8> = convert_reply(values.next().unwrap_or(Value::Nil))?;
    if let Some(claimed) = values.next().filter(|claimed| claimed.as_sequence() != Some(&[])) {
        let (header, tasks, inputs): (Vec<u8>, Vec<Vec<u8>>, Vec<Vec<u8>>) = convert_reply(claimed)?;
        answer = with_claimed_tasks(&answer, &header, &tasks, &inputs);
    }

    let Some(after) = values.next() else {
        return Ok((answer, None));
    };
    let after: u64 = convert_reply(after)?;

    let mut events = Vec::new();
    let mut csn = after;
    while let (Some(event), Some(state)) = (values.next(), values.next()) {
        // These events are consecutive, so the script doesn't send their numbers.
        csn += 1;
        events.push(Logged {
            csn: Csn(csn),
            event: convert_reply(event)?,
            state: convert_reply(state)?,
        });
    }

    Ok((answer, Some((Csn(after), events))))
}
