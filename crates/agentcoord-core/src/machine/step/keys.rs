//! Record keys, which are prefixes of their IDs, and the idempotency keys that callers choose.

use super::{Ruled, Step};
use crate::error::{Noun, Policy, Refusal};
use crate::ids::{Id, KEY_LENGTHS, candidate_keys, is_filler};
use crate::record::KeyRecord;
use crate::table::Record;

impl Step<'_> {
    /// Finds a record by an ID prefix that's at least as long as a short ID.
    ///
    /// Prefixes shorter than a key only work in reads (see [`crate::store`]), not in steps.
    pub(crate) fn find<T: Record>(&mut self, typed: &str, id_of: impl Fn(&T) -> &Id) -> Ruled<Option<(String, T)>> {
        let typed = digits(typed);
        for key in candidate_keys(&typed) {
            if let Some(record) = self.get::<T>(key)?
                && id_of(&record).as_str().starts_with(&typed)
            {
                return Ok(Some((key.to_owned(), record)));
            }
        }
        Ok(None)
    }

    /// Like [`Step::find`], but refuses the request if nothing matches.
    pub(crate) fn resolve<T: Record>(
        &mut self,
        noun: Noun,
        typed: &str,
        id_of: impl Fn(&T) -> &Id,
    ) -> Ruled<(String, T)> {
        Ok(self.find(typed, id_of)?.ok_or_else(|| Refusal::NotFound {
            noun,
            id: digits(typed),
        })?)
    }

    /// Finds the shortest free key for a new record.
    pub(crate) fn free_key<T: Record>(&mut self, id: &Id, id_of: impl Fn(&T) -> &Id) -> Ruled<String> {
        for length in KEY_LENGTHS {
            let key = &id.as_str()[..length];
            match self.get::<T>(key)? {
                None => return Ok(key.to_owned()),
                // Blobs are stored under the ID, so two records with the same ID would share them.
                Some(record) if id_of(&record) == id => break,
                Some(_) => {}
            }
        }
        Err(Policy::IdTaken.into())
    }

    /// Finds what an idempotency key referred to when it was first used. Reusing the key with different content is
    /// refused.
    ///
    /// An expired key is free, even while its record is still stored.
    pub(crate) fn known_under(&mut self, idempotency: Option<&str>, digest: &str) -> Ruled<Option<KeyRecord>> {
        let Some(idempotency) = idempotency else {
            return Ok(None);
        };
        match self
            .get::<KeyRecord>(idempotency)?
            .filter(|known| known.expires > self.now)
        {
            Some(known) if known.digest != digest => Err(Policy::KeyReused.about(idempotency).into()),
            known => Ok(known),
        }
    }

    pub(crate) fn remember_key(
        &mut self,
        idempotency: Option<String>,
        key: String,
        digest: String,
        ttl: u64,
    ) -> Ruled<()> {
        let Some(idempotency) = idempotency else { return Ok(()) };
        self.put(
            &idempotency,
            &KeyRecord {
                key,
                digest,
                expires: self.now + ttl,
            },
        )
    }
}

fn digits(typed: &str) -> String {
    typed
        .chars()
        .filter(|c| !is_filler(*c))
        .map(|c| c.to_ascii_lowercase())
        .collect()
}
