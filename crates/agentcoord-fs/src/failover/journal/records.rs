//! The format of a journal record: a length, a checksum and a MessagePack array.
//!
//! ```text
//! | length of the body (u32, little-endian) | CRC-32 of the body (u32, little-endian) | body |
//! ```

use agentcoord_core::Result;
use agentcoord_core::ids::{Csn, Epoch, Id, RequestNo};
use agentcoord_core::op::{Blob, encode_compact};
use agentcoord_core::replica::Logged;
use serde::{Deserialize, Serialize};

/// The size of a record's header, which holds its length and checksum.
const HEADER_BYTES: usize = 8;
/// The maximum length of a record. Anything longer is corrupt.
const MAX_RECORD_BYTES: usize = 1 << 30;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Record {
    /// A request is about to be sent.
    Intent {
        epoch: Epoch,
        client: Id,
        request: RequestNo,
        blobs: Vec<Blob>,
    },
    /// Redis has returned a reply or events.
    #[serde(alias = "Told")]
    Reply {
        epoch: Epoch,
        answered: Option<Answered>,
        events: Vec<Logged>,
    },
}

/// An unanswered request that nobody is waiting for, because its process has exited or its caller has given up.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InDoubtRequest {
    /// The client that sent the request.
    pub client: Id,
    /// The request's number.
    pub request: RequestNo,
}

/// A request that has received its reply.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Answered {
    pub(super) client: Id,
    pub(super) request: RequestNo,
    /// The log's last event at the time of the reply. None of the request's own events come after it.
    pub(super) last: Csn,
}

impl Record {
    pub(super) fn epoch(&self) -> Epoch {
        let (Self::Intent { epoch, .. } | Self::Reply { epoch, .. }) = self;
        *epoch
    }

    pub(super) fn encode(&self) -> Result<Vec<u8>> {
        let body = encode_compact(self)?;
        let length = u32::try_from(body.len()).unwrap_or(u32::MAX);

        let mut bytes = Vec::with_capacity(HEADER_BYTES + body.len());
        bytes.extend(length.to_le_bytes());
        bytes.extend(crc32fast::hash(&body).to_le_bytes());
        bytes.extend(body);
        Ok(bytes)
    }
}

/// Decodes the leading records in `bytes`, and returns them with their total length. Whatever follows is incomplete or
/// corrupt.
pub(super) fn decode_all(bytes: &[u8]) -> (Vec<Record>, u64) {
    let mut records = Vec::new();
    let mut offset = 0;

    while let Some((record, size)) = decode_first(&bytes[offset..]) {
        records.push(record);
        offset += size;
    }
    (records, offset as u64)
}

/// Decodes the record at the start of `bytes`, and returns it with its size, including the header. Returns `None` if
/// it's incomplete or corrupt.
fn decode_first(bytes: &[u8]) -> Option<(Record, usize)> {
    let (length, after_length) = bytes.split_first_chunk::<4>()?;
    let (checksum, after_header) = after_length.split_first_chunk::<4>()?;

    let length = u32::from_le_bytes(*length) as usize;
    if length > MAX_RECORD_BYTES {
        return None;
    }

    let body = after_header.get(..length)?;
    if crc32fast::hash(body) != u32::from_le_bytes(*checksum) {
        return None;
    }

    let record: Record = agentcoord_core::op::decode(body, "journal").ok()?;
    Some((record, HEADER_BYTES + length))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decoding_stops_at_an_incomplete_or_corrupt_record() {
        let record = |n| Record::Reply {
            epoch: Epoch(n),
            answered: None,
            events: Vec::new(),
        };
        let one = record(1).encode().expect("encodes");
        let two = record(2).encode().expect("encodes");
        let both = [one.clone(), two.clone()].concat();

        assert_eq!(decode_all(&both), (vec![record(1), record(2)], both.len() as u64));
        assert_eq!(decode_all(&both[..both.len() - 1]), (vec![record(1)], one.len() as u64));

        let mut damaged = both.clone();
        *damaged.last_mut().expect("bytes") ^= 1;
        assert_eq!(decode_all(&damaged).0, [record(1)]);
        assert_eq!(decode_all(&[0; 64]).0, []);
    }
}
