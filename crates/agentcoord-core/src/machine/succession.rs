//! Who reads the inbox of a process that's gone.
//!
//! Messages never move, and each inbox keeps its own read mark. A successor reads the inbox where it is and advances
//! that mark, so whoever has the name next continues from there.
//!
//! Only a *namesake* can be a successor: a process with the same configured name, such as the `reviewer-2` that started
//! beside `reviewer`.

use crate::agent::SessionKind;
use crate::board::{InheritInboxes, Inherited};
use crate::key_table::KeyKind;
use crate::limits;
use crate::machine::transaction::{Transaction, TransactionResult};
use crate::principal::Principal;
use crate::record::{AgentRecord, InboxRecord, KeyRecord};
use crate::table::Range;

/// Records who has taken over an inbox. It's stored in a [`KeyRecord`], with the successor in `key` and the message
/// number in `digest`.
struct Succession {
    successor: String,
    /// The last message that the successor was given. It can't mark later ones as read.
    delivered: u64,
}

/// Gives the reader the inboxes of its namesakes that are gone, and takes back the ones that it may no longer read.
pub(super) fn inherit(txn: &mut Transaction<'_>, request: InheritInboxes) -> TransactionResult<Inherited> {
    let namesakes = list_namesakes(txn, &request.reader)?;
    let running = filter_running(txn, &namesakes)?;
    let mut inboxes = Vec::new();

    for address in namesakes {
        // A succession only counts while the successor is running, and an inbox has one successor at a time.
        let current = load_succession(txn, &address)?.filter(|current| running.contains(&current.successor));
        let has_other_successor = current
            .as_ref()
            .is_some_and(|current| current.successor != request.reader);
        if has_other_successor {
            continue;
        }

        if running.contains(&request.reader) && is_vacant(txn, &address)? {
            record_succession(txn, &request, &address, current)?;
            inboxes.push(address);
        } else {
            end_succession(txn, &address)?;
        }
    }
    Ok(Inherited { inboxes })
}

/// Records the reader as an inbox's successor. If it already is, this only writes if it has been given newer messages.
fn record_succession(
    txn: &mut Transaction<'_>,
    request: &InheritInboxes,
    address: &str,
    current: Option<Succession>,
) -> TransactionResult<()> {
    let was_read = request.inboxes.iter().any(|inbox| inbox == address);
    let delivered = if was_read { request.up_to } else { 0 };
    if current.is_some_and(|current| current.delivered >= delivered) {
        return Ok(());
    }

    let key = succession_key(address);
    txn.put_key_record(
        Some(key),
        request.reader.clone(),
        delivered.to_string(),
        limits::KEY_TTL,
    )
}

/// Forgets an inbox's successor, if it has one.
fn end_succession(txn: &mut Transaction<'_>, address: &str) -> TransactionResult<()> {
    let key = succession_key(address);
    if txn.get::<KeyRecord>(&key)?.is_some() {
        txn.delete::<KeyRecord>(&key)?;
    }
    Ok(())
}

/// Advances the read marks of the inboxes that `reader` has taken over.
pub(super) fn mark_inherited(txn: &mut Transaction<'_>, reader: &str, up_to: u64) -> TransactionResult<()> {
    for address in list_namesakes(txn, reader)? {
        if let Some(succession) = load_succession(txn, &address)?
            && succession.successor == reader
            && let Some(inbox) = txn.get::<InboxRecord>(&address)?
        {
            let read = up_to.min(succession.delivered);
            if read > inbox.read {
                txn.put(&address, &InboxRecord { read })?;
            }
        }
    }
    Ok(())
}

/// Returns whether `reader` has taken over an address whose agent is still gone.
pub(super) fn is_successor(txn: &mut Transaction<'_>, reader: &str, address: &str) -> TransactionResult<bool> {
    let is_recorded = load_succession(txn, address)?.is_some_and(|succession| succession.successor == reader);
    Ok(is_recorded && is_vacant(txn, address)?)
}

/// Lists the live processes that share an address's configured name, and so could take over its inbox.
pub(super) fn list_candidates(txn: &mut Transaction<'_>, address: &str) -> TransactionResult<Vec<String>> {
    let namesakes = list_namesakes(txn, address)?;
    filter_running(txn, &namesakes)
}

/// Wakes the processes that could take over an inbox. Returns whether there are any.
pub(super) fn wake_candidates(txn: &mut Transaction<'_>, address: &str) -> TransactionResult<bool> {
    let candidates = list_candidates(txn, address)?;
    for candidate in &candidates {
        txn.wake(format!("inbox/{candidate}"));
    }
    Ok(!candidates.is_empty())
}

/// Returns whether an address has an inbox, but no session to read it.
pub(super) fn is_vacant(txn: &mut Transaction<'_>, address: &str) -> TransactionResult<bool> {
    Ok(txn.scan(&Range::under(&["here", address]), 1)?.is_empty() && txn.get::<InboxRecord>(address)?.is_some())
}

/// Lists the addresses that share this one's configured name, including itself.
fn list_namesakes(txn: &mut Transaction<'_>, address: &str) -> TransactionResult<Vec<String>> {
    let Some(base) = find_configured_name(txn, address)? else {
        return Ok(Vec::new());
    };

    // Senders keep using the configured name, even after the agent that had it has been pruned.
    let mut addresses = Vec::new();
    let base_address = Principal::Agent(&base).to_string();
    if find_configured_name(txn, &base_address)?.as_ref() == Some(&base) {
        addresses.push(base_address);
    }

    // The empty part selects the agents that have no conversation key.
    for entry in txn.scan(&Range::under(&["configured", &base, ""]), limits::WORK_PER_STEP)? {
        if let Some(agent) = txn.get::<AgentRecord>(entry.key())?
            && agent.name != base
        {
            addresses.push(Principal::Agent(&agent.name).to_string());
        }
    }
    Ok(addresses)
}

/// Finds the name that an address's agent was configured with, such as `reviewer` for `agent:reviewer-2`. If the agent
/// no longer exists, that's the name in the address.
fn find_configured_name(txn: &mut Transaction<'_>, address: &str) -> TransactionResult<Option<String>> {
    Ok(match find_agent(txn, address)? {
        // A conversation has no namesakes. Its messages are for it alone, and wait until it's resumed.
        Some(agent) if !agent.key.is_empty() => None,
        Some(agent) => Some(agent.base),
        None => Principal::parse_agent(address).map(str::to_owned),
    })
}

/// Keeps the addresses of live processes.
fn filter_running(txn: &mut Transaction<'_>, addresses: &[String]) -> TransactionResult<Vec<String>> {
    let mut running = Vec::new();
    for address in addresses {
        if let Some(agent) = find_agent(txn, address)?
            && let Some(session) = txn.live_session(&agent.session)?
            && session.kind == SessionKind::Process
        {
            running.push(address.clone());
        }
    }
    Ok(running)
}

pub(super) fn find_agent(txn: &mut Transaction<'_>, address: &str) -> TransactionResult<Option<AgentRecord>> {
    let Some(name) = Principal::parse_agent(address) else {
        return Ok(None);
    };
    match txn.scan(&Range::under(&["name", name]), 1)?.pop() {
        Some(entry) => txn.get(entry.key()),
        None => Ok(None),
    }
}

fn load_succession(txn: &mut Transaction<'_>, address: &str) -> TransactionResult<Option<Succession>> {
    let record = txn.get::<KeyRecord>(&succession_key(address))?;
    Ok(record.map(|record| Succession {
        successor: record.key,
        delivered: record.digest.parse().unwrap_or(0),
    }))
}

fn succession_key(address: &str) -> String {
    KeyKind::Successor.key(address)
}
