//! Reads the records that an event wrote or deleted.

use agentcoord::core::op::{Verb, answer, decode};
use agentcoord::core::record::{Event, RingRecord};
use agentcoord::core::table::{Keyed, Record};

/// Decodes the records of type `T` that an event wrote.
pub fn written_records<T: Record>(event: &Event) -> impl Iterator<Item = Keyed<T>> {
    event
        .images
        .iter()
        .filter(|image| image.table == T::TABLE && !image.record.is_empty())
        .filter_map(|image| {
            // A record that can't be decoded is simply left out of the description.
            let record = decode(&image.record, T::TABLE.name()).ok()?;
            Some(Keyed {
                key: image.key.clone(),
                record,
            })
        })
}

/// Lists the keys of the records of type `T` that an event deleted.
pub fn deleted_keys<T: Record>(event: &Event) -> impl Iterator<Item = &str> {
    event
        .images
        .iter()
        .filter(|image| image.table == T::TABLE && image.record.is_empty())
        .map(|image| image.key.as_str())
}

/// Reads what an event's request returned, from the replay slot that the event wrote. Returns `None` if the request was
/// refused, or if it doesn't have the same kind of reply as `V`.
#[must_use]
pub fn reply<V: Verb>(event: &Event) -> Option<V::Reply> {
    let key = RingRecord::key(&event.client, event.request);
    let slot = written_records::<RingRecord>(event).find(|slot| slot.key == key)?;
    answer::<V>(&slot.answer).ok()
}
