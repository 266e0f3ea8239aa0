//! Request bookkeeping: the records used to reply to a repeated request, and the verb that voids an abandoned one.

use serde::{Deserialize, Serialize};

use crate::error::Result;
use crate::ids::{Id, RequestNo};
use crate::op::{Verb, encode_compact};
use crate::table::{Entry, Record, Shape, Table, index, record};
use crate::time::LeaseMs;

/// Gives up on a request whose result is unknown. If it hasn't been applied yet, this ensures that it never will be.
///
/// A copy that arrives later finds its replay slot taken and does nothing. Only AgentCoord itself can send this.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VoidRequest {
    /// The client that sent the request.
    pub client: Id,
    /// The request's number.
    pub request: RequestNo,
}

impl Verb for VoidRequest {
    const NAME: &'static str = "request/void";
    type Reply = Voided;

    fn validate(&self) -> Result<()> {
        Ok(())
    }
}

/// The outcome of a [`VoidRequest`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Voided {
    /// Whether the request had already happened, or its slot shows that it no longer can. If `false`, it's now void.
    pub settled: bool,
}

record! {
    /// A user-supplied idempotency key, with the record it refers to and the digest of the original request.
    ///
    /// Every release knows how to store and expire these records, so they also hold whatever has no table of its own,
    /// such as saved steps. `key_table.rs` lists the kinds.
    KeyRecord { key: String, digest: String, expires: LeaseMs; }
}

impl Record for KeyRecord {
    const TABLE: Table = Table::Key;

    fn entries(&self, key: &str, out: &mut Vec<Entry>) {
        out.push(index::idle(self.expires, Table::Key, key));
    }
}

record! {
    /// A client that has replay slots. The slots are deleted if the client is still idle at `expires`.
    ClientRecord { expires: LeaseMs; }
}

impl Record for ClientRecord {
    const TABLE: Table = Table::Client;

    fn entries(&self, key: &str, out: &mut Vec<Entry>) {
        out.push(index::idle(self.expires, Table::Client, key));
    }
}

/// A replay slot, which holds the reply to the last mutation that used it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RingRecord {
    /// The request's number.
    pub request: RequestNo,
    /// The digest of its body.
    pub digest: String,
    /// The encoded reply, or empty if the request was voided before it arrived.
    #[serde(with = "serde_bytes")]
    pub answer: Vec<u8>,
}

impl RingRecord {
    /// Returns the key of the slot that a client's request uses. Later requests eventually reuse the slot.
    #[must_use]
    pub fn key(client: &Id, request: RequestNo) -> String {
        format!("{client}/{}", request.0 % crate::limits::REPLAY_WINDOW)
    }
}

impl Shape for RingRecord {
    const FIELDS: &'static [&'static str] = &["request", "digest", "answer"];
    const USUAL: usize = Self::FIELDS.len();

    /// Encodes the reply as a string, like the scripts do, because Lua in Redis can't decode MessagePack's binary type.
    fn stored(&self) -> Result<Vec<u8>> {
        let mut bytes = encode_compact(self)?;

        let header_len = match self.answer.len() {
            0..=0xff => 2,
            0x100..=0xffff => 3,
            _ => 5,
        };
        // The reply is the last field, so we can locate its header by counting back from the end.
        let at = bytes.len() - self.answer.len() - header_len;

        // Turn `bin 8`, `bin 16` and `bin 32` into `str 8`, `str 16` and `str 32`, whose headers are the same size.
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
    fn replay_slot_stores_its_reply_as_a_string() {
        for (length, marker) in [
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
            assert_eq!(stored[1 + 1 + 17], marker, "{length}");
            assert_eq!(crate::op::decode::<RingRecord>(&stored, "slot").expect("decodes"), slot);
        }
    }
}
