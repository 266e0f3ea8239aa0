//! Remembers the checkouts in which `git status` keeps taking too long, so that not every command has to wait for it.

use std::path::PathBuf;
use std::time::Duration;

use crate::error::Result;
use crate::limits::LISTING_TIMEOUT;
use crate::place::Place;
use crate::store::{Store, is_older_than, read_json, remove};

/// After this many timeouts in a row, `git status` gets a rest. One may only be due to a busy machine.
const MAX_TIMEOUTS: u32 = 3;
const REST: Duration = Duration::from_secs(600);

pub(crate) fn is_resting(store: &Store, place: &Place) -> Result<bool> {
    let path = locate_count(store, place);
    let timeouts: u32 = read_json(&path)?.unwrap_or_default();
    Ok(timeouts >= MAX_TIMEOUTS && !is_older_than(&path, REST))
}

pub(crate) fn record_speed(store: &Store, place: &Place, has_timed_out: bool) -> Result<()> {
    let path = locate_count(store, place);
    if !has_timed_out {
        return remove(&path);
    }

    let store = store.lock(LISTING_TIMEOUT)?;
    let timeouts: u32 = read_json(&path)?.unwrap_or_default();
    store.write_json(&path, &(timeouts + 1))
}

fn locate_count(store: &Store, place: &Place) -> PathBuf {
    store.dir.join("timeouts").join(&place.key)
}
