//! The envelope of every mutation, and the form of its answer.
//!
//! The generic functions here are `#[inline(never)]`, which lets other crates reuse the instances that this crate has
//! already compiled.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::check;
use crate::error::{Error, Refusal, Result};
use crate::ids::{Csn, Epoch, Id, RequestNo, Token};
use crate::msgpack::decode_prefix;
use crate::table::head;

/// The actor of a mutation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Actor {
    /// A registered session of an agent, by its id.
    Session(Id),
    /// A person, by name.
    Human(String),
    /// AgentCoord itself.
    System,
}

/// One mutation: its epoch, client, request number, actor and body.
///
/// Repeating `(client, request)` returns the first answer; the same number with another body is refused.
/// The engine stamps `epoch` from the host's mode word when it sends.
#[derive(Clone, Debug)]
pub struct Op<R> {
    /// The epoch in which the caller believes the engine to be.
    pub epoch: Epoch,
    /// The calling process.
    pub client: Id,
    /// The number of this request within the client, from 1.
    pub request: RequestNo,
    /// The actor.
    pub actor: Actor,
    /// A lock that protects the operation. The operation is refused as stale when the lock has ended.
    pub fence: Option<Token>,
    /// The request.
    pub body: R,
}

/// A mutation that exists in both dialects, under the same name.
///
/// The body is what travels: a Lua script receives it as `op`, the machine as the value itself.
pub trait Verb: Serialize + DeserializeOwned + Send + Sync + 'static {
    /// `noun/verb`, which is also the path of the Lua script.
    const NAME: &'static str;
    /// The outcome.
    type Reply: Serialize + DeserializeOwned + Send + 'static;

    /// Checks the input before anything is sent.
    fn validate(&self) -> Result<()>;

    /// Returns immutable byte values that the step stores beside the records.
    ///
    /// They are not part of the serialized body, and events name but do not contain them.
    fn blobs(&self) -> Vec<Blob> {
        Vec::new()
    }

    /// Adds the encoded values that came along with the reply. They save a read, and a repeated request does not get them.
    fn attach(_reply: &mut Self::Reply, _more: &[u8]) -> Result<()> {
        Ok(())
    }
}

/// An immutable byte value, stored once under a name derived from a record's id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Blob {
    /// `noun/id/field`.
    pub name: String,
    /// The bytes.
    #[serde(with = "serde_bytes")]
    pub bytes: Vec<u8>,
}

impl Blob {
    /// Makes the blob of one field of one record. Blobs are immutable, so other bytes need another name.
    pub fn new(noun: &str, id: &Id, field: &str, bytes: impl Into<Vec<u8>>) -> Self {
        Self {
            name: Self::name(noun, id, field),
            bytes: bytes.into(),
        }
    }

    /// Makes the blobs of those fields of one record that have a text.
    pub(crate) fn of_texts<const N: usize>(noun: &str, id: &Id, fields: [(&str, &Option<String>); N]) -> Vec<Self> {
        fields
            .into_iter()
            .filter_map(|(field, text)| Some(Self::new(noun, id, field, text.as_deref()?)))
            .collect()
    }

    /// Names the blob of a field, as `noun/id/field`.
    #[must_use]
    pub fn name(noun: &str, id: &Id, field: &str) -> String {
        format!("{noun}/{id}/{field}")
    }
}

/// A mutation in the form that engines carry: encoded, digested, without its Rust type.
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
    /// See [`Op::fence`]. Not part of the digest: a repeated request gets the first answer even after the end of the
    /// lock.
    pub fence: Option<Token>,
    /// First 16 hex digits of the SHA-256 over verb, body and blobs.
    pub digest: String,
    /// The body, as a MessagePack map.
    pub body: Vec<u8>,
    /// The blobs.
    pub blobs: Vec<Blob>,
    /// True when the request is repeated because its answer was lost. An earlier copy may still arrive, so this answer
    /// is final: the replay slot keeps it even when nothing has changed, and the earlier copy gets it too.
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
            digest: digest(V::NAME, &body, &blobs),
            body,
            blobs,
            again: false,
        })
    }
}

/// Computes [`Call::digest`].
fn digest(verb: &str, body: &[u8], blobs: &[Blob]) -> String {
    let mut hash = Sha256::new();
    hash.update(verb);
    hash.update(body);
    for blob in blobs {
        // With their lengths, the same bytes cannot be divided in another way and have the same digest.
        hash.update((blob.name.len() as u64).to_be_bytes());
        hash.update(&blob.name);
        hash.update((blob.bytes.len() as u64).to_be_bytes());
        hash.update(&blob.bytes);
    }
    hex(&hash.finalize()[..8])
}

/// The answer of a step.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Answer<R> {
    /// The verb's outcome.
    Done {
        /// The last commit sequence number when the step ended.
        csn: Csn,
        /// The outcome.
        reply: R,
    },
    /// A rule refused; nothing was written.
    Refused(Refusal),
}

/// The first byte of an answer that brings along more: an array of the answer, a value and a list. Every other answer is
/// a map.
const WITH_MORE: u8 = 0x93;

/// Puts an encoded value and a list of them behind an encoded answer. [`Verb::attach`] gets these.
pub(crate) fn with_more(answer: &[u8], value: &[u8], list: &[&[u8]]) -> Vec<u8> {
    [&[WITH_MORE][..], answer, value, &head(list.len()), &list.concat()].concat()
}

impl<R: DeserializeOwned> Answer<R> {
    /// Decodes the bytes that a step has returned, and returns the rest of them: what the answer brings along. `what` names
    /// the answer in the error.
    #[inline(never)]
    pub fn read<'a>(bytes: &'a [u8], what: &str) -> Result<(Self, &'a [u8])> {
        let decoded = match bytes.split_first() {
            Some((&WITH_MORE, parts)) => decode_prefix(parts),
            _ => decode_prefix(bytes).map(|(answer, _)| (answer, &[][..])),
        };
        decoded.map_err(|e| Error::corrupt(what, e))
    }
}

/// Decodes the answer of a step. A refusal becomes an error.
#[inline(never)]
pub fn answer<V: Verb>(bytes: &[u8]) -> Result<V::Reply> {
    match Answer::read(bytes, V::NAME)? {
        (Answer::Done { reply, .. }, []) => Ok(reply),
        (Answer::Done { mut reply, .. }, more) => V::attach(&mut reply, more).map(|()| reply),
        (Answer::Refused(refusal), _) => Err(refusal.into()),
    }
}

/// Encodes a value as MessagePack with field names, the form of bodies and answers.
#[inline(never)]
pub fn encode<T: Serialize>(value: &T) -> Result<Vec<u8>> {
    rmp_serde::to_vec_named(value).map_err(|e| Error::backend("a value cannot be encoded", e))
}

/// Encodes a value as MessagePack without field names: fields go by their order. The form of the state and
/// of events, which are encoded with almost every step; that of records is [`Shape`](crate::table::Shape).
#[inline(never)]
pub fn encode_compact<T: Serialize>(value: &T) -> Result<Vec<u8>> {
    rmp_serde::to_vec(value).map_err(|e| Error::backend("a value cannot be encoded", e))
}

/// Decodes either form of MessagePack; `what` names the value in the error.
#[inline(never)]
pub fn decode<T: DeserializeOwned>(bytes: &[u8], what: &str) -> Result<T> {
    match decode_prefix(bytes) {
        Ok((value, _)) => Ok(value),
        Err(error) => Err(Error::corrupt(what, error)),
    }
}

/// Writes bytes as lower-case hex digits.
#[must_use]
pub fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|b| format!("{b:02x}")).collect()
}

/// Computes the SHA-256 of some bytes, as 64 lower-case hex digits.
#[must_use]
pub fn sha256(bytes: &[u8]) -> String {
    hex(&Sha256::digest(bytes))
}
