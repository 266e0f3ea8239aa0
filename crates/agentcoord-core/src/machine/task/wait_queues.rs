//! Finds the waiting claims that match a task. `lua/dispatch.lua` has the same functions.

use crate::machine::transaction::{Transaction, TransactionResult};
use crate::record::TaskRecord;
use crate::table::{Range, split_words};

/// A partition of a wait queue, with the claims of agents that have the same capabilities. Its first claim represents
/// it.
pub(super) struct Partition {
    /// The first claim's sequence number, which is padded so that older claims sort first.
    seq: String,
    /// The first claim's ticket.
    pub(super) ticket: String,
    /// The index entries of all the claims.
    pub(super) range: Range,
}

impl Partition {
    pub(super) fn read(txn: &mut Transaction<'_>, range: Range) -> TransactionResult<Option<Self>> {
        let Some(first) = txn.scan(&range, 1)?.pop() else {
            return Ok(None);
        };
        let [_, _, _, seq, ticket] = first.parts()[..] else {
            return Ok(None);
        };
        Ok(Some(Self {
            seq: seq.to_owned(),
            ticket: ticket.to_owned(),
            range,
        }))
    }
}

/// Removes and returns the partition with the longest-waiting claim.
pub(super) fn pop_oldest(partitions: &mut Vec<Partition>) -> Option<Partition> {
    let oldest = (0..partitions.len()).min_by_key(|&i| (&partitions[i].seq, &partitions[i].ticket))?;
    Some(partitions.swap_remove(oldest))
}

/// Finds the wait queue partitions whose claims match a task, and where to resume if the transaction can't check them
/// all.
pub(super) fn find_matching_partitions(
    txn: &mut Transaction<'_>,
    task: &TaskRecord,
    from: &str,
) -> TransactionResult<(Vec<Partition>, Option<String>)> {
    let mut partitions = Vec::new();
    // The empty tag stands for the queue of claims that accept any task.
    let any_tag = (!task.needs_tag()).then_some("".into());
    for tag in any_tag.into_iter().chain(task.selectors()) {
        if let Some(resume_at) = scan_queue(txn, task, &tag, from, &mut partitions)? {
            return Ok((partitions, Some(resume_at)));
        }
    }
    Ok((partitions, None))
}

/// Adds the matching partitions of one tag's wait queue to `partitions`, skipping those before `from`. Returns where to
/// resume if the transaction runs out of seeks.
fn scan_queue(
    txn: &mut Transaction<'_>,
    task: &TaskRecord,
    tag: &str,
    from: &str,
    partitions: &mut Vec<Partition>,
) -> TransactionResult<Option<String>> {
    // One request can create a hundred tasks with the same tags. Checking every empty queue for every task would use up
    // the transaction's seeks.
    if txn.work.empty_queues.contains(tag) {
        return Ok(None);
    }

    // The partition without capabilities comes first, and lists every claim in the queue. A task without requirements
    // only needs that one, and any other task only needs the ones after it.
    let all_claims = Range::under(&["want", tag, ""]);
    let mut unread = if task.requires.is_empty() {
        all_claims.clone()
    } else {
        Range {
            from: all_claims.to.clone(),
            to: Range::under(&["want", tag]).to,
        }
    };
    unread.from = unread.from.max(from.as_bytes().to_vec());

    while unread.from < unread.to {
        if txn.work.seeks_left == 0 {
            return Ok(Some(String::from_utf8_lossy(&unread.from).into_owned()));
        }
        txn.work.seeks_left -= 1;

        let Some(first) = txn.scan(&unread, 1)?.pop() else {
            if unread == all_claims {
                txn.work.empty_queues.insert(tag.to_owned());
            }
            break;
        };
        let [_, _, capabilities, seq, ticket] = first.parts()[..] else {
            break;
        };

        // A partition's first claim has waited longest and has the same capabilities as the rest, so skip those.
        let range = Range::under(&["want", tag, capabilities]);
        unread.from.clone_from(&range.to);

        let offered = split_words(capabilities);
        if task
            .requires
            .iter()
            .all(|required| offered.contains(&required.as_str()))
        {
            partitions.push(Partition {
                seq: seq.to_owned(),
                ticket: ticket.to_owned(),
                range,
            });
        }
    }
    Ok(None)
}
