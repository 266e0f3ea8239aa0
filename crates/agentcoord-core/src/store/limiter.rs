//! Reads rate limiters.

use futures_util::future::try_join;

use super::Store;
use crate::key_table::{KeyKind, typed};
use crate::limiter::LimiterRecord;
use crate::{Result, boxed};

impl Store {
    /// Returns whether a limiter is paused.
    #[boxed]
    pub async fn is_limiter_paused(&self, name: &str) -> Result<bool> {
        let key = KeyKind::Limiter.key(name);
        let (stored, state) = try_join(self.get(&key), self.state()).await?;

        let limiter = typed::decode::<LimiterRecord>(&key, stored, state.clock.now)?;
        Ok(limiter.is_some_and(|limiter| limiter.paused_until > state.clock.now))
    }
}
