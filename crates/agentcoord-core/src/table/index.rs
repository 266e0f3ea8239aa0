//! The names of the indexes, and how their entries are built.

use super::{Entry, Range, Table, pad};

/// Stands for every task in a list of tags, as it does in [`ready`] and [`wanted`].
pub const ANY_TAG: &str = "";

/// Starts the requirements under which a definition's task is listed for [`ANY_TAG`]. No capability has a control
/// character, so claims without tags seek past all such tasks at once, whereas listings still find them.
pub(crate) const FOR_DEFINITION: &str = "\x7f";

/// Higher than any seal run's number.
const SEAL_RUN_BOUND: u64 = 1 << 50;

/// Deadlines in lease time.
pub fn due(at: u64, table: Table, key: &str) -> Entry {
    Entry::of(&["due", &pad(at), table.name(), key])
}

/// Deadlines in wall-clock time.
pub fn calendar(at: u64, table: Table, key: &str) -> Entry {
    Entry::of(&["cal", &pad(at), table.name(), key])
}

/// Records that may be deleted from this lease time onward. They're processed after everything else that's due.
pub fn idle(at: u64, table: Table, key: &str) -> Entry {
    Entry::of(&["idle", &pad(at), table.name(), key])
}

/// Range of [`due`], [`calendar`] or [`idle`], up to a time.
pub fn until(index: &str, at: u64) -> Range {
    Range {
        from: Entry::of(&[index, ""]).0,
        to: Entry::of(&[index, &pad(at + 1)]).0,
    }
}

/// What a session holds or waits for.
pub fn owned(session: &str, table: Table, key: &str) -> Entry {
    Entry::of(&["own", session, table.name(), key])
}

/// Returns whether an entry of the queues, the states' lists or [`owned`] is a task's.
pub(crate) fn is_of_task(entry: &Entry) -> bool {
    !matches!(entry.parts()[..], ["own", _, table, _] if table != Table::Task.name())
}

/// Range of [`owned`].
pub fn owned_by(session: &str) -> Range {
    Range::under(&["own", session])
}

/// Range of [`owned`] within one table.
pub fn owned_in(session: &str, table: Table) -> Range {
    Range::under(&["own", session, table.name()])
}

/// A path's holders (by number), followed by its waiters (by queue number). The kinds come from
/// [`LockMode`](crate::lock::LockMode).
pub fn path(path: &str, kind: &str, number: u64, key: &str) -> Entry {
    Entry::of(&["path", path, kind, &pad(number), key])
}

/// What an [owner](crate::owner) holds, by path.
pub fn held(owner: &str, path: &str, kind: &str, number: u64, key: &str) -> Entry {
    Entry::of(&["held", owner, path, kind, &pad(number), key])
}

/// What an owner waits for.
pub fn waits(owner: &str, key: &str) -> Entry {
    Entry::of(&["waits", owner, key])
}

/// Range of [`held`] or [`waits`]: an owner with its guards and lanes, without the claims and sessions below it.
pub fn owner_and_lanes(index: &str, owner: &str) -> Range {
    // Guards begin with `#` and lanes with `.`, which sort before `0`. Claims and sessions begin with a hex digit.
    Range {
        from: Entry::of(&[index, owner]).0,
        to: Entry::of(&[index, &format!("{owner}0")]).0,
    }
}

/// Range of [`held`] or [`waits`]: an owner with its guards, without its lanes or anything else below it.
pub fn owner_and_guards(index: &str, owner: &str) -> Range {
    Range {
        from: Entry::of(&[index, owner]).0,
        to: Entry::of(&[index, &format!("{owner}.")]).0,
    }
}

/// Range of [`held`], [`waits`] or [`tree`]: an owner with everything below it.
pub fn owner_and_descendants(index: &str, owner: &str) -> Range {
    // `0` is the character after the slash.
    let end = format!("{}0", owner.trim_end_matches('/'));
    Range {
        from: Entry::of(&[index, owner]).0,
        to: Entry::of(&[index, &end]).0,
    }
}

/// Range of [`path`].
pub fn at_path(path: &str) -> Range {
    Range::under(&["path", path])
}

/// Pending tasks with a tag, by what they require, in claim order. The empty tag lists all of them.
pub fn ready(tag: &str, required: &str, order: &str, key: &str) -> Entry {
    Entry::of(&["ready", tag, required, order, key])
}

/// Claims waiting for a task with a tag, by the agent's capabilities, oldest first. The empty tag means any task. Each
/// claim is also listed in the partition without capabilities.
pub fn wanted(tag: &str, capabilities: &str, seq: u64, key: &str) -> Entry {
    Entry::of(&["want", tag, capabilities, &pad(seq), key])
}

/// Tasks in one state, in claim order. Pending tasks are [`ready`] instead, and running ones are [`owned`].
pub fn status(status: &str, order: &str, key: &str) -> Entry {
    Entry::of(&["status", status, order, key])
}

/// All the tasks with a tag or in a group, oldest first.
pub(crate) fn with_tag(tag: &str, created_seq: u64, key: &str) -> Entry {
    Entry::of(&["tag", tag, &pad(created_seq), key])
}

/// Running tasks that name the paths they will change.
pub(crate) fn touching(order: &str, key: &str) -> Entry {
    Entry::of(&["touch", order, key])
}

/// Tasks that are waiting for a place in a group, in the order in which they'll get one.
pub(crate) fn in_line(group: &str, order: &str, key: &str) -> Entry {
    Entry::of(&["line", group, order, key])
}

/// A group's unfinished tasks and its failed replacements, oldest first. A replacement supersedes them all.
pub(crate) fn open(group: &str, created_seq: u64, key: &str) -> Entry {
    Entry::of(&["open", group, &pad(created_seq), key])
}

/// The cleanups that have to finish before a group admits another task.
pub(crate) fn holding_group(group: &str, key: &str) -> Entry {
    Entry::of(&["cleanup", group, key])
}

/// Tasks that a tag's pause has moved aside, in claim order.
pub(crate) fn paused(tag: &str, order: &str, key: &str) -> Entry {
    Entry::of(&["paused", tag, order, key])
}

/// Tasks that are waiting for a person, because a replay has refused one of their calls.
pub(crate) fn parked(key: &str) -> Entry {
    Entry::of(&["parked", key])
}

/// Saved steps. Their keys start with their task's ID.
pub(crate) fn step(key: &str) -> Entry {
    Entry::of(&["step", key])
}

/// Range of [`step`]: the keys that start with `folder` and a slash.
pub(crate) fn steps_under(folder: &str) -> Range {
    // `0` is the character after the slash.
    Range {
        from: step(&format!("{folder}/")).0,
        to: step(&format!("{folder}0")).0,
    }
}

/// Messages by their idempotency keys, within a task or a chat.
pub(crate) fn letter(scope: &str, idempotency_key: &str, key: &str) -> Entry {
    Entry::of(&["letter", scope, idempotency_key, key])
}

/// Range of the entries for what a task's handler has yet to take: its unread messages, and the waits whose approval or
/// subtasks have ended. They're in the order in which that happened.
pub(crate) fn arrivals(task: &str) -> Range {
    Range::under(&["arrival", task])
}

/// Chats that have finished with unread messages, by when they finished.
pub(crate) fn unread(at: u64, key: &str) -> Entry {
    Entry::of(&["unread", &pad(at), key])
}

/// Dependencies on a task, by state.
pub fn dependent(dependency: &str, state: &str, key: &str) -> Entry {
    Entry::of(&["dep", dependency, state, key])
}

/// Range of [`dependent`].
pub fn dependents(dependency: &str, state: &str) -> Range {
    Range::under(&["dep", dependency, state])
}

/// What a task depends on.
pub fn need(dependent: &str, key: &str) -> Entry {
    Entry::of(&["needs", dependent, key])
}

/// Range of [`need`].
pub fn needs(dependent: &str) -> Range {
    Range::under(&["needs", dependent])
}

/// Live sessions, by agent.
pub fn live(agent: &str, session: &str) -> Entry {
    Entry::of(&["live", agent, session])
}

/// Live sessions by the process that they're bound to: its scope, its PID and its start time.
pub fn bound(scope: &str, pid: u32, started: u64, session: &str) -> Entry {
    Entry::of(&["bound", scope, &pid.to_string(), &started.to_string(), session])
}

/// Live sessions by their path as [owners](crate::owner).
pub fn tree(owner: &str, session: &str) -> Entry {
    Entry::of(&["tree", owner, session])
}

/// Live sessions, by the addresses that reach them: `agent:<name>` and `role:<role>`.
pub fn by_address(address: &str, session: &str) -> Entry {
    Entry::of(&["here", address, session])
}

/// Agents by the name they go by.
pub fn name(name: &str, key: &str) -> Entry {
    Entry::of(&["name", name, key])
}

/// Agents by configured name and the key of their coding agent's session.
pub fn configured(name: &str, host_key: &str, key: &str) -> Entry {
    Entry::of(&["configured", name, host_key, key])
}

/// Threads in one state, most urgent first and then newest first.
pub fn thread(status: &str, urgency: u64, newest: u64, key: &str) -> Entry {
    Entry::of(&["thread", status, &pad(urgency), &pad(newest), key])
}

/// A table's finished records, by when they finished.
pub fn finished(table: Table, at: u64, key: &str) -> Entry {
    Entry::of(&["final", table.name(), &pad(at), key])
}

/// Range of [`finished`].
pub fn finals(table: Table) -> Range {
    Range::under(&["final", table.name()])
}

/// Threads with a tag, in the order of [`thread`].
pub fn tagged(tag: &str, status: &str, urgency: u64, newest: u64, key: &str) -> Entry {
    Entry::of(&["tagged", tag, status, &pad(urgency), &pad(newest), key])
}

/// Messages for an address, oldest first, each with its author.
pub fn inbox(address: &str, seq: u64, author: &str, key: &str) -> Entry {
    Entry::of(&["inbox", address, &pad(seq), author, key])
}

/// Range of [`inbox`]: the messages following `after`, up to and including `last`.
pub fn inbox_between(address: &str, after: u64, last: u64) -> Range {
    let bound = |seq: u64| Entry::of(&["inbox", address, &pad(seq)]).0;
    Range {
        from: bound(after + 1),
        to: bound(last + 1),
    }
}

/// Range of [`inbox`]: all messages to people.
pub fn inbox_of_people() -> Range {
    // Their addresses begin with `human:`, and `;` follows `:`.
    Range {
        from: b"inbox\0human:".to_vec(),
        to: b"inbox\0human;".to_vec(),
    }
}

/// Approvals in one state, oldest first.
pub fn approval(status: &str, seq: u64, key: &str) -> Entry {
    Entry::of(&["approval", status, &pad(seq), key])
}

/// Pending approvals that a session has requested.
pub fn asks(session: &str, key: &str) -> Entry {
    Entry::of(&["asks", session, key])
}

/// Summaries of the [labels](crate::audit::label) in each complete seal run, newest first.
pub(crate) fn summary(run: u64, [latest, authors, kinds]: &[String; 3]) -> Entry {
    Entry::of(&[
        "summary",
        &pad(SEAL_RUN_BOUND.saturating_sub(run)),
        latest,
        authors,
        kinds,
    ])
}

/// Extracts the run and summary from a [`summary`] entry. Rejects a run number in any other format, because it could
/// sort outside its range.
pub(crate) fn parse_summary(entry: &Entry) -> Option<(u64, [&str; 3])> {
    let [_, order, latest, authors, kinds] = entry.parts()[..] else {
        return None;
    };
    let order = order.parse().ok().filter(|number| pad(*number) == order)?;
    Some((SEAL_RUN_BOUND.checked_sub(order)?, [latest, authors, kinds]))
}

/// Range of [`summary`]: from run `last` back to run `first`.
pub(crate) fn summaries(first: u64, last: u64) -> Range {
    let bound = |run: u64| Entry::of(&["summary", &pad(SEAL_RUN_BOUND.saturating_sub(run))]).0;
    Range {
        from: bound(last),
        to: bound(first - 1),
    }
}

/// Records that can be found by a short prefix of their ID.
pub fn id(table: Table, key: &str) -> Entry {
    Entry::of(&["id", table.name(), key])
}

/// Range of [`id`] for a prefix that a user typed, which may be empty.
pub fn ids(table: Table, prefix: &str) -> Range {
    let from = Entry::of(&["id", table.name(), prefix]).0;
    let mut to = from.clone();
    to.push(b'g'); // Beyond every hex digit.
    Range { from, to }
}
