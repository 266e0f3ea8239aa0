//! Updates the [tags' lists](crate::task::tag_list). Mirrors `lua/tagging.lua`.

use super::line::marker;
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::record::KeyRecord;
use crate::task::facts::flow::parse_group_tag;
use crate::task::tag_list::page_key;
use crate::time::NEVER;

/// Adds a task to the lists of these tags, or removes it. `seq` is the sequence number that it was created with.
pub(in crate::machine) fn set_listed(
    txn: &mut Transaction<'_>,
    key: &str,
    tags: &[String],
    seq: u64,
    is_listed: bool,
) -> TransactionResult<()> {
    let item = format!(",{key},");
    for tag in tags.iter().filter(|tag| parse_group_tag(tag).is_none()) {
        let name = page_key(tag, seq);
        let listed = txn
            .get::<KeyRecord>(&name)?
            .map_or_else(|| ",".to_owned(), |page| page.key);
        if listed.contains(&item) == is_listed {
            continue;
        }

        let mut page = marker(NEVER);
        page.key = if is_listed {
            format!("{listed}{key},")
        } else {
            listed.replacen(&item, ",", 1)
        };
        if page.key == "," {
            txn.delete::<KeyRecord>(&name)?;
        } else {
            txn.put(&name, &page)?;
        }
    }
    Ok(())
}
