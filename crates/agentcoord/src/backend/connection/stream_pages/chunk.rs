//! What a stream's reader gets.

use serde::de::DeserializeOwned;

/// One item of a task's stream.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Chunk {
    /// Pass this to [`stream`](crate::CoordinationClient::stream) to continue after this chunk.
    pub cursor: String,
    /// What has happened.
    pub kind: ChunkKind,
    /// The step that it's about. A reset or a gap without one is about every step so far.
    pub step: Option<String>,
    /// The value as JSON text, if this is one.
    pub json: Option<String>,
}

/// What a [`Chunk`] says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ChunkKind {
    /// The step has emitted a value.
    Value,
    /// Discard the step's values and gaps so far, for example because it has failed and will run again.
    Reset,
    /// Some of the step's values are missing. Use its saved result instead.
    Gap,
}

impl Chunk {
    /// Decodes the value. A reset or a gap counts as `null`.
    ///
    /// # Errors
    /// Fails if the value can't be deserialized as a `T`.
    pub fn value<T: DeserializeOwned>(&self) -> Result<T, serde_json::Error> {
        serde_json::from_str(self.json.as_deref().unwrap_or("null"))
    }
}

impl ChunkKind {
    /// Returns `value`, `reset` or `gap`.
    #[must_use]
    pub fn word(self) -> &'static str {
        match self {
            Self::Value => "value",
            Self::Reset => "reset",
            Self::Gap => "gap",
        }
    }
}
