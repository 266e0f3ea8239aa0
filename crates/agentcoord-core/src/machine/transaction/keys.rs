//! Record keys, which are prefixes of their IDs, and the idempotency keys that callers choose.

use super::{Transaction, TransactionResult};
use crate::error::{Noun, Policy, Refusal};
use crate::ids::{Id, KEY_LENGTHS, candidate_keys, is_ignored_in_id};
use crate::record::KeyRecord;
use crate::table::Record;

impl Transaction<'_> {
    /// Finds a record by an ID prefix that's at least as long as a short ID.
    ///
    /// Prefixes shorter than a key only work in reads (see [`crate::store`]), not in transactions.
    pub(crate) fn find<T: Record>(
        &mut self,
        prefix: &str,
        get_id: impl Fn(&T) -> &Id,
    ) -> TransactionResult<Option<(String, T)>> {
        let prefix = normalize_id(prefix);
        for key in candidate_keys(&prefix) {
            if let Some(record) = self.get::<T>(key)?
                && get_id(&record).as_str().starts_with(&prefix)
            {
                return Ok(Some((key.to_owned(), record)));
            }
        }
        Ok(None)
    }

    /// Like [`Transaction::find`], but refuses the request if nothing matches.
    pub(crate) fn resolve<T: Record>(
        &mut self,
        noun: Noun,
        prefix: &str,
        get_id: impl Fn(&T) -> &Id,
    ) -> TransactionResult<(String, T)> {
        let found = self.find(prefix, get_id)?;
        found.ok_or_else(|| {
            Refusal::NotFound {
                noun,
                id: normalize_id(prefix),
            }
            .into()
        })
    }

    /// Finds the shortest free key for a new record.
    pub(crate) fn allocate_key<T: Record>(&mut self, id: &Id, get_id: impl Fn(&T) -> &Id) -> TransactionResult<String> {
        for length in KEY_LENGTHS {
            let key = &id.as_str()[..length];
            match self.get::<T>(key)? {
                None => return Ok(key.to_owned()),
                // Blobs are stored under the ID, so two records with the same ID would share them.
                Some(record) if get_id(&record) == id => break,
                Some(_) => {}
            }
        }
        Err(Policy::IdTaken.into())
    }

    /// Finds what an idempotency key referred to when it was first used. Reusing the key with different content is
    /// refused.
    ///
    /// An expired key is free, even while its record is still stored.
    pub(crate) fn check_idempotency_key(
        &mut self,
        idempotency_key: Option<&str>,
        digest: &str,
    ) -> TransactionResult<Option<KeyRecord>> {
        let Some(idempotency_key) = idempotency_key else {
            return Ok(None);
        };

        let existing = self.get::<KeyRecord>(idempotency_key)?;
        match existing.filter(|existing| existing.expires > self.now) {
            Some(existing) if existing.digest != digest => Err(Policy::KeyReused.refuse_value(idempotency_key).into()),
            existing => Ok(existing),
        }
    }

    /// Stores what an idempotency key refers to. Does nothing if the request has no such key.
    pub(crate) fn put_key_record(
        &mut self,
        idempotency_key: Option<String>,
        key: String,
        digest: String,
        ttl: u64,
    ) -> TransactionResult<()> {
        let Some(idempotency_key) = idempotency_key else {
            return Ok(());
        };

        let expires = self.now + ttl;
        self.put(&idempotency_key, &KeyRecord { key, digest, expires })
    }
}

fn normalize_id(prefix: &str) -> String {
    prefix
        .chars()
        .filter(|c| !is_ignored_in_id(*c))
        .map(|c| c.to_ascii_lowercase())
        .collect()
}
