//! The envelope that wraps every mutation, and the format of its reply.
//!
//! The generic functions here are `#[inline(never)]`, which lets other crates reuse the instances that this crate has
//! already compiled.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::check;
use crate::error::{Error, Refusal, Result};
use crate::ids::{Csn, Epoch, Id, RequestNo, Token};
use crate::message_pack::decode_prefix;
use crate::table::array_header;

/// Who is performing a mutation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Actor {
    /// An agent's registered session, by ID.
    Session(Id),
    /// A person, by name.
    Human(String),
    /// AgentCoord itself.
    System,
}

/// One mutation: its epoch, client, request number, actor and body.
///
/// Repeating a `(client, request)` pair returns the original reply, and reusing it with a different body is refused.
/// The backend fills in `epoch` from the host's mode word when it sends the request.
#[derive(Clone, Debug)]
pub struct Op<R> {
    /// The epoch that the caller believes the backend is in.
    pub epoch: Epoch,
    /// The calling process.
    pub client: Id,
    /// The client's sequence number for this request, starting at 1.
    pub request: RequestNo,
    /// The actor.
    pub actor: Actor,
    /// A lock that fences the operation. If the lock is no longer held, the operation is refused as stale.
    pub fence: Option<Token>,
    /// The request.
    pub body: R,
}

/// A mutation that's implemented in both Rust and Lua, under the same name.
///
/// The value is the request body. A Lua script receives it as `op`, and the state machine receives it directly.
pub trait Verb: Serialize + DeserializeOwned + Send + Sync + 'static {
    /// `noun/verb`, which is also the path of the Lua script.
    const NAME: &'static str;
    /// The reply type.
    type Reply: Serialize + DeserializeOwned + Send + 'static;

    /// Validates the input before anything is sent.
    fn validate(&self) -> Result<()>;

    /// Returns the blobs that the transaction stores alongside the records.
    ///
    /// Blobs aren't part of the serialized body, and events only refer to them by name.
    fn blobs(&self) -> Vec<Blob> {
        Vec::new()
    }

    /// Attaches the extra encoded values that arrived with the reply. They save a read, but aren't returned when a
    /// request is repeated.
    fn attach(_reply: &mut Self::Reply, _more: &[u8]) -> Result<()> {
        Ok(())
    }

    /// Attaches the number of the last change that the reply can depend on. Only called along with [`Verb::attach`].
    #[doc(hidden)]
    fn attach_csn(_reply: &mut Self::Reply, _csn: Csn) {}
}

/// An immutable byte string, stored once under a name derived from a record's ID.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Blob {
    /// `noun/id/field`.
    pub name: String,
    /// The bytes.
    #[serde(with = "serde_bytes")]
    pub bytes: Vec<u8>,
}

impl Blob {
    /// Creates the blob for one of a record's fields. Blobs are immutable, so different contents need a different name.
    pub fn new(noun: &str, id: &Id, field: &str, bytes: impl Into<Vec<u8>>) -> Self {
        Self {
            name: Self::name(noun, id, field),
            bytes: bytes.into(),
        }
    }

    /// Creates a blob for each of the given text fields that's set.
    pub(crate) fn from_text_fields<const N: usize>(
        noun: &str,
        id: &Id,
        fields: [(&str, &Option<String>); N],
    ) -> Vec<Self> {
        fields
            .into_iter()
            .filter_map(|(field, text)| Some(Self::new(noun, id, field, text.as_deref()?)))
            .collect()
    }

    /// Returns the name of a field's blob: `noun/id/field`.
    #[must_use]
    pub fn name(noun: &str, id: &Id, field: &str) -> String {
        [noun, id.as_str(), field].join("/")
    }
}

/// A mutation as backends see it: encoded, hashed and type-erased.
#[derive(Clone, Debug)]
pub struct Call {
    /// `noun/verb`.
    pub verb: &'static str,
    /// See [`Op::epoch`].
    pub epoch: Epoch,
    /// See [`Op::client`].
    pub client: Id,
    /// See [`Op::request`].
    pub request: RequestNo,
    /// See [`Op::actor`].
    pub actor: Actor,
    /// See [`Op::fence`]. This isn't part of the digest, so a repeated request gets the original reply even if the lock
    /// is gone by then.
    pub fence: Option<Token>,
    /// The first 16 hex digits of the SHA-256 of the verb, body and blobs.
    pub digest: String,
    /// The body, as a MessagePack map.
    pub body: Vec<u8>,
    /// The blobs.
    pub blobs: Vec<Blob>,
    /// Whether the request is being repeated because its reply was lost. An earlier copy may still arrive, so this
    /// reply has to be final. It's stored in the replay slot even if nothing changed, and the earlier copy gets the
    /// same reply.
    pub again: bool,
}

impl Call {
    /// Validates and encodes an operation.
    #[inline(never)]
    pub fn encode<V: Verb>(op: &Op<V>) -> Result<Self> {
        if let Actor::Human(name) = &op.actor {
            check::person("by", name)?;
        }
        op.body.validate()?;

        let body = encode(&op.body)?;
        let blobs = op.body.blobs();
        Ok(Self {
            verb: V::NAME,
            epoch: op.epoch,
            client: op.client.clone(),
            request: op.request,
            actor: op.actor.clone(),
            fence: op.fence,
            digest: request_digest(V::NAME, &body, &blobs),
            body,
            blobs,
            again: false,
        })
    }
}

/// Computes [`Call::digest`].
fn request_digest(verb: &str, body: &[u8], blobs: &[Blob]) -> String {
    let mut hash = Sha256::new();
    hash.update(verb);
    hash.update(body);
    for blob in blobs {
        // Hash the lengths too, so that splitting the same bytes differently gives a different digest.
        hash.update((blob.name.len() as u64).to_be_bytes());
        hash.update(&blob.name);
        hash.update((blob.bytes.len() as u64).to_be_bytes());
        hash.update(&blob.bytes);
    }
    hex(&hash.finalize()[..8])
}

/// A transaction's response.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Answer<R> {
    /// The verb succeeded.
    Done {
        /// The latest commit sequence number at the end of the transaction.
        csn: Csn,
        /// The verb's reply.
        reply: R,
    },
    /// A rule refused the request. Nothing was written.
    Refused(Refusal),
}

/// The first byte of a response that carries extra data, which is an array of the response and four more values. All
/// other responses are maps.
const ATTACHMENT_MARKER: u8 = 0x95;

/// Appends the tasks that a caller has claimed to a response, for [`Verb::attach`]. `header` has two encoded values: the
/// lease time, and the tokens of the claims without history. Each stored record has an input, which may be empty.
#[doc(hidden)]
#[must_use]
pub fn with_claimed_tasks(answer: &[u8], header: &[u8], tasks: &[Vec<u8>], inputs: &[Vec<u8>]) -> Vec<u8> {
    let count = array_header(tasks.len());
    let size: usize = tasks.iter().chain(inputs).map(|bytes| bytes.len() + 5).sum();

    let mut response = Vec::with_capacity(answer.len() + header.len() + size + 8);
    for part in [&[ATTACHMENT_MARKER], answer, header, &count] {
        response.extend_from_slice(part);
    }
    for task in tasks {
        response.extend_from_slice(task);
    }
    response.extend_from_slice(&count);
    for input in inputs {
        // A vector always has room.
        drop(rmp::encode::write_bin(&mut response, input));
    }
    response
}

impl<R: DeserializeOwned> Answer<R> {
    /// Decodes the bytes that a transaction returned, and returns the response along with any extra data that follows
    /// it. `what` identifies the response in error messages.
    #[inline(never)]
    pub fn read<'a>(bytes: &'a [u8], what: &str) -> Result<(Self, &'a [u8])> {
        let decoded = match bytes.split_first() {
            Some((&ATTACHMENT_MARKER, parts)) => decode_prefix(parts),
            _ => decode_prefix(bytes).map(|(answer, _)| (answer, &[][..])),
        };
        decoded.map_err(|error| Error::corrupt(what, error))
    }
}

/// Decodes a transaction's response, turning a refusal into an error.
#[inline(never)]
pub fn answer<V: Verb>(bytes: &[u8]) -> Result<V::Reply> {
    match Answer::read(bytes, V::NAME)? {
        (Answer::Done { reply, .. }, []) => Ok(reply),
        (Answer::Done { mut reply, csn }, more) => {
            V::attach_csn(&mut reply, csn);
            V::attach(&mut reply, more).map(|()| reply)
        }
        (Answer::Refused(refusal), _) => Err(refusal.into()),
    }
}

/// Encodes a value as MessagePack with field names. Request bodies and responses use this format.
#[inline(never)]
pub fn encode<T: Serialize>(value: &T) -> Result<Vec<u8>> {
    rmp_serde::to_vec_named(value).map_err(|error| Error::backend("could not encode a value", error))
}

/// Encodes a value as MessagePack with positional fields. The state and events use this format, because nearly every
/// transaction encodes them. For records, see [`Shape`](crate::table::Shape).
#[inline(never)]
pub fn encode_compact<T: Serialize>(value: &T) -> Result<Vec<u8>> {
    rmp_serde::to_vec(value).map_err(|error| Error::backend("could not encode a value", error))
}

/// Decodes either MessagePack format. `what` identifies the value in error messages.
#[inline(never)]
pub fn decode<T: DeserializeOwned>(bytes: &[u8], what: &str) -> Result<T> {
    let (value, _) = decode_prefix(bytes).map_err(|error| Error::corrupt(what, error))?;
    Ok(value)
}

/// Formats bytes as lowercase hex.
#[must_use]
pub fn hex(bytes: &[u8]) -> String {
    base16ct::lower::encode_string(bytes)
}

/// Returns the SHA-256 of `bytes`, as 64 lowercase hex digits.
#[must_use]
pub fn sha256(bytes: &[u8]) -> String {
    hex(&Sha256::digest(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn forms_that_only_lua_writes_are_accepted() {
        #[derive(Debug, Default, Deserialize)]
        #[serde(default)]
        struct Reply {
            #[serde(with = "serde_bytes")]
            record: Vec<u8>,
        }
        let read = |bytes| decode::<Reply>(bytes, "reply").expect("the reply decodes").record;

        assert_eq!(read(b"\x90"), b"", "an empty table");
        assert_eq!(read(b"\x81\xa6record\xa2\xff\x00"), b"\xff\x00", "bytes in a string");
        assert_eq!(read(b"\x82\xa3new\x92\x01\x80\xa6record\xa1x"), b"x", "a newer field");
    }

    #[test]
    fn deep_nesting_is_an_error_instead_of_a_stack_overflow() {
        let nested = [vec![0x91; 100_000], vec![0xc0]].concat();
        assert!(decode::<serde_json::Value>(&nested, "record").is_err());
    }
}
