//! Reads and writes [typed records](crate::key_table::typed). They're listed and deleted like any other [`KeyRecord`].

use super::{Transaction, TransactionResult};
use crate::key_table::typed::{self, TypedRecord};
use crate::record::KeyRecord;
use crate::time::LeaseMs;

impl Transaction<'_> {
    pub(crate) fn get_typed<T: TypedRecord>(&mut self, name: &str) -> TransactionResult<Option<T>> {
        let key = T::KIND.key(name);
        let stored = self.get::<KeyRecord>(&key)?;
        Ok(typed::decode(&key, stored, self.now)?)
    }

    /// Stores a record until `expires`, which may be [`NEVER`](crate::time::NEVER).
    pub(crate) fn put_typed<T: TypedRecord>(
        &mut self,
        name: &str,
        record: &T,
        expires: LeaseMs,
    ) -> TransactionResult<()> {
        let key = T::KIND.key(name);
        let earlier = self.get::<KeyRecord>(&key)?;
        self.put(&key, &typed::encode(&key, record, earlier, self.now, expires)?)
    }
}

#[cfg(test)]
mod tests;
