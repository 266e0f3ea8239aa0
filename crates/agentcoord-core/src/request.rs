//! Requests as such: what is stored to answer a repeated one, and settling one that will not be repeated.

use serde::{Deserialize, Serialize};

use crate::error::Result;
use crate::ids::{Id, RequestNo};
use crate::op::{Verb, encode_compact};
use crate::table::{Entry, Record, Shape, Table, index, record};
use crate::time::LeaseMs;

/// Settles a request that will not be repeated: either it has happened, or it never will.
/// A copy that arrives later finds its replay slot taken and does nothing. Only AgentCoord itself may settle requests.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VoidRequest {
    /// The client of the request.
    pub client: Id,
    /// The number of the request.
    pub request: RequestNo,
}

impl Verb for VoidRequest {
    const NAME: &'static str = "request/void";
    type Reply = Voided;

    fn validate(&self) -> Result<()> {
        Ok(())
    }
}

/// The outcome of settling a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Voided {
    /// Whether it had happened, or its slot shows that it cannot happen any more. Otherwise it is void from now on.
    pub settled: bool,
}

record! {
    /// A user-level idempotency key: the record that it named, and the digest of the request.
    ///
    /// Other small facts that expire are kept here too, because every release can store and expire these records: a
    /// person's leave for an agent, and how far a prune has come.
    KeyRecord { key: String, digest: String, expires: LeaseMs; }
}

impl KeyRecord {
    pub(crate) fn of_task(key: &str) -> String {
        format!("task/{key}")
    }

    /// The key of the record that expires when a person's leave for this agent ends.
    pub(crate) fn of_leave(agent: &str) -> String {
        format!("leave/{agent}")
    }
}

impl Record for KeyRecord {
    const TABLE: Table = Table::Key;

    fn entries(&self, key: &str, out: &mut Vec<Entry>) {
        out.push(index::idle(self.expires, Table::Key, key));
    }
}

record! {
    /// A client with replay slots. They are deleted when `expires` passes without use.
    ClientRecord { expires: LeaseMs; }
}

impl Record for ClientRecord {
    const TABLE: Table = Table::Client;

    fn entries(&self, key: &str, out: &mut Vec<Entry>) {
        out.push(index::idle(self.expires, Table::Client, key));
    }
}

/// A replay slot: the answer of the last mutation in it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RingRecord {
    /// The request's number.
    pub request: RequestNo,
    /// The digest of its body.
    pub digest: String,
    /// Its answer, as it was encoded. Empty: the request was made void before it arrived.
    #[serde(with = "serde_bytes")]
    pub answer: Vec<u8>,
}

impl RingRecord {
    /// Makes the key of a client's slot for a request. A later request takes the slot over.
    #[must_use]
    pub fn key(client: &Id, request: RequestNo) -> String {
        format!("{client}/{}", request.0 % crate::limits::REPLAY_WINDOW)
    }
}

impl Shape for RingRecord {
    const FIELDS: &'static [&'static str] = &["request", "digest", "answer"];
    const USUAL: usize = Self::FIELDS.len();

    /// Encodes the answer as a string, as scripts write it: Redis' Lua reads no byte strings of MessagePack.
    fn stored(&self) -> Result<Vec<u8>> {
        let mut bytes = encode_compact(self)?;
        let head = match self.answer.len() {
            0..=0xff => 2,
            0x100..=0xffff => 3,
            _ => 5,
        };
        // The answer is the last field, so its head is found from the end.
        let at = bytes.len() - self.answer.len() - head;
        // `bin 8`, `bin 16` and `bin 32` become `str 8`, `str 16` and `str 32`, which have the same lengths.
        bytes[at] = match bytes[at] {
            0xc4 => 0xd9,
            0xc5 => 0xda,
            _ => 0xdb,
        };
        Ok(bytes)
    }
}

impl Record for RingRecord {
    const TABLE: Table = Table::Ring;

    fn entries(&self, _key: &str, _out: &mut Vec<Entry>) {}
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answer_in_a_replay_slot_is_stored_as_a_string() {
        for (length, head) in [
            (0, 0xd9),
            (3, 0xd9),
            (255, 0xd9),
            (256, 0xda),
            (65_535, 0xda),
            (65_536, 0xdb),
        ] {
            let slot = RingRecord {
                request: RequestNo(9),
                digest: "d".repeat(16),
                answer: vec![0xff; length],
            };
            let stored = slot.stored().expect("encodes");
            assert_eq!(stored[1 + 1 + 17], head, "{length}");
            assert_eq!(crate::op::decode::<RingRecord>(&stored, "slot").expect("decodes"), slot);
        }
    }
}
