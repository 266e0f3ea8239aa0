//! What people have said about a run's work, and how that changes its record.
//!
//! A message is stored with the entry that it's for, and is *pending* until a turn that had it in its prompt has
//! finished. Nobody can tell whether a task will be done before that, so one rule covers every such race: the pending
//! messages of an entry that's done become a follow-up.
//!
//! Dropping a task's work *retires* its entry: that moves to `retired`, and a cancelled *successor* takes its place.
//!
//! Everything here is a pure function of the record. Whoever applies it first, the result is the same.

use agentcoord::core::ids::Id;
use agentcoord::core::task::facts::run::FOLLOW_UP;
use agentcoord_plan::{Part, PartKey, TaskLabel};
use agentcoord_util::text::{shorten_title, truncate};
use serde::{Deserialize, Serialize};

use super::{Entry, EntryKind, Outcome, RunRecord};
use crate::git::trailers::Trailers;
use crate::marks::Mark;
use crate::tasks::{quote, to_note};

/// How much of a message goes into the title of its follow-up.
const MAX_TITLE_CHARS: usize = 60;

/// Something that a task's agent has to read.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Message {
    pub(crate) id: Id,
    pub(crate) text: String,
    pub(crate) sender: Sender,
    /// Whether a turn that had it in its prompt has finished.
    pub(crate) is_delivered: bool,
}

/// Where a message has come from.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Sender {
    /// A person has addressed the task. That interrupts its agent, and overrides its text.
    Person,
    /// This author, who may be an agent, has written to the seat that had the task.
    Mail(String),
}

/// What a follow-up asks for.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Request {
    /// The finished entry whose work it changes. Without one, it's about the whole run.
    pub(crate) about: Option<Mark>,
    pub(crate) text: String,
    /// Whether that entry's work counts as dropped once this has landed.
    pub(crate) is_revert: bool,
}

impl Message {
    pub(crate) fn from_person(text: &str) -> Self {
        Self {
            id: Id::random(),
            text: text.to_owned(),
            sender: Sender::Person,
            is_delivered: false,
        }
    }

    /// Returns whether a person has been promised that an agent will read it, and none has yet.
    pub(crate) fn is_owed(&self) -> bool {
        self.sender == Sender::Person && !self.is_delivered
    }

    /// Returns the mark of the follow-up that it becomes, if it does.
    pub(crate) fn to_mark(&self) -> Mark {
        Mark::derive(self.id.as_str())
    }
}

impl Entry {
    fn follow_up(mark: Mark, title: &str, request: Request) -> Self {
        Self {
            part: Part::named(PartKey::new(format!("{FOLLOW_UP}-{mark}")), title),
            id: mark.to_string(),
            request: Some(request),
            mark,
            ..Self::default()
        }
    }

    pub(crate) fn is_owed_a_turn(&self) -> bool {
        self.messages.iter().any(Message::is_owed)
    }

    pub(crate) fn is_revert(&self) -> bool {
        self.request.as_ref().is_some_and(|request| request.is_revert)
    }

    /// Returns the entry whose work this one changes.
    pub(crate) fn about(&self) -> Option<&Mark> {
        self.request.as_ref()?.about.as_ref()
    }

    /// Lists what the person should know about it.
    pub(crate) fn list_remarks(&self) -> Vec<String> {
        let owed = self.messages.iter().filter(|message| message.is_owed());
        let owed = owed.map(|message| format!("no agent has acted on your message yet: {}", to_note(&message.text)));
        let mut remarks: Vec<String> = self.remarks.iter().cloned().chain(owed).collect();

        if self.is_revert() && matches!(self.outcome, Some(Outcome::Unchanged { .. })) {
            remarks.push("its agent has reverted nothing, so that work is still on the branch".to_owned());
        }
        remarks
    }

    /// Lists what a person has asked of it, answered or told its agents.
    pub(crate) fn list_decisions(&self) -> Vec<String> {
        let request = self.request.iter().filter(|request| !request.is_revert);
        let heard = self
            .messages
            .iter()
            .filter(|one| one.sender == Sender::Person && one.is_delivered);
        let mut decisions: Vec<String> = request
            .map(|one| &one.text)
            .chain(heard.map(|one| &one.text))
            .cloned()
            .collect();

        // `tell` also posts a message as the reply to an open question.
        let is_told = |answer: &str| self.messages.iter().any(|one| answer.ends_with(&quote(&one.text)));
        let replies = self
            .answers
            .iter()
            .map(|(_, answer)| answer)
            .filter(|answer| !is_told(answer));
        decisions.extend(replies.cloned());
        decisions
    }

    /// Returns the label that its title starts with, such as `T1`.
    fn find_label(&self) -> Option<(&str, TaskLabel)> {
        let word = self.part.title.split(' ').next()?.trim_end_matches([':', '.', ')']);
        Some((word, TaskLabel::parse(word)?))
    }

    /// Returns whether its title has a label, and the `other` one starts with that too.
    fn shares_label_with(&self, other: &Self) -> bool {
        self.find_label()
            .is_some_and(|(_, label)| label.starts(&other.part.title))
    }

    /// Returns whether it stands for the same item as `other`, which may have been moved or reworded.
    fn is_same_item_as(&self, other: &Self) -> bool {
        let is_same_part = self.part.key == other.part.key || self.part.title == other.part.title;
        is_same_part || self.shares_label_with(other)
    }
}

impl RunRecord {
    pub(crate) fn find_entry(&self, mark: &Mark) -> Option<&Entry> {
        self.entries.iter().find(|entry| entry.mark == *mark)
    }

    /// Finds the entry that a person means by the task with this mark. A dropped task has a successor.
    pub(crate) fn find_current(&self, mark: &Mark) -> Option<&Entry> {
        self.find_entry(mark).or_else(|| {
            let is_successor = |entry: &&Entry| self.find_dropped(entry).is_some_and(|old| old.mark == *mark);
            self.entries.iter().find(is_successor)
        })
    }

    /// Finds an entry whose work may be on the target, even if its item has left the plan.
    pub(crate) fn find_undropped(&self, mark: &Mark) -> Option<&Entry> {
        let mut retired = self.retired.iter().filter(|old| old.is_done() && !old.is_dropped);
        self.find_entry(mark).or_else(|| retired.find(|old| old.mark == *mark))
    }

    /// Lists the retired entries that have landed under the same label, as before their item was reworded.
    pub(crate) fn list_earlier_versions(&self, entry: &Entry) -> Vec<&Entry> {
        let is_related = |old: &Entry| {
            let is_repeated = entry.repeats.as_ref() == Some(&old.mark);
            old.mark != entry.mark && (is_repeated || entry.shares_label_with(old))
        };
        let landed = self
            .retired
            .iter()
            .filter(|old| old.commit().is_some() && !old.is_dropped);
        landed.filter(|old| is_related(old)).collect()
    }

    /// Finds the entry that this one has replaced when its work was dropped.
    pub(crate) fn find_dropped(&self, successor: &Entry) -> Option<&Entry> {
        let mark = successor.repeats.as_ref()?;
        self.retired.iter().find(|old| old.is_dropped && old.mark == *mark)
    }

    pub(crate) fn has_dropped(&self, mark: &Mark) -> bool {
        self.retired.iter().any(|old| old.is_dropped && old.mark == *mark)
    }

    /// Lists an entry, its follow-ups and theirs, oldest first.
    pub(crate) fn list_family<'a>(&'a self, entry: &'a Entry) -> Vec<&'a Entry> {
        let mut family = vec![entry];
        // A follow-up always comes after what it's about.
        for other in &self.entries {
            if family.iter().any(|member| other.about() == Some(&member.mark)) {
                family.push(other);
            }
        }
        family
    }

    /// Finds the task that a chain of follow-ups has started from. That may have left the plan since.
    pub(crate) fn find_origin<'a>(&'a self, entry: &'a Entry) -> &'a Entry {
        let find_parent = |child: &&'a Entry| {
            let mark = child.about()?;
            self.entries.iter().chain(&self.retired).find(|one| one.mark == *mark)
        };
        // The record may come from another machine, so a cycle mustn't hang us.
        let chain = std::iter::successors(Some(entry), find_parent).take(self.entries.len() + 1);
        chain.last().unwrap_or(entry)
    }

    /// Finds the entry that should get a message meant for `entry`.
    ///
    /// If `entry` is done and has an open follow-up, that gets the message, since a second one would conflict with it.
    pub(crate) fn find_recipient<'a>(&'a self, entry: &'a Entry) -> &'a Entry {
        if !entry.is_done() {
            return entry;
        }
        let open = self.list_family(entry).into_iter().rfind(|one| !one.is_finished());
        open.unwrap_or(entry)
    }

    /// Lists the follow-ups that are neither done nor cancelled.
    pub(crate) fn list_open_follow_ups(&self) -> impl Iterator<Item = &Entry> {
        let follow_ups = self.entries.iter().filter(|entry| entry.kind() == EntryKind::FollowUp);
        follow_ups.filter(|entry| !entry.is_finished())
    }

    /// Gives an entry a message, unless the run has had that already.
    pub(crate) fn add_message(&mut self, mark: &Mark, message: Message) {
        let mut known = self.entries.iter().flat_map(|entry| &entry.messages);
        if known.any(|other| other.id == message.id) {
            return;
        }
        if let Some(entry) = self.entries.iter_mut().find(|entry| entry.mark == *mark) {
            entry.messages.push(message);
        }
        self.open_follow_ups();
    }

    pub(crate) fn add_follow_up(&mut self, mark: Mark, request: Request) {
        let about = request.about.as_ref().and_then(|mark| self.find_undropped(mark));
        let summary = truncate(
            &to_note(request.text.trim().lines().next().unwrap_or("")),
            MAX_TITLE_CHARS,
        );
        // The title mustn't start with a label such as `T1`, which would then no longer identify the original task.
        let title = match about {
            Some(entry) if request.is_revert => format!("Revert \"{}\"", shorten_title(&entry.part.title)),
            Some(entry) => {
                let origin = self.find_origin(entry);
                let name = origin.find_label().map_or(origin.id.as_str(), |(word, _)| word);
                format!("Follow-up to {name}: {summary}")
            }
            None => format!("Follow-up: {summary}"),
        };
        self.entries.push(Entry::follow_up(mark, &title, request));
    }

    /// Retires the work that has been dropped, and opens follow-ups for the messages that have come too late.
    ///
    /// Work is dropped if the target's `trailers` say so, or if a follow-up that reverts it has landed.
    pub(super) fn apply_feedback(&mut self, trailers: Option<&Trailers>) {
        let mut dropped = Vec::new();
        for entry in self.entries.iter().chain(&self.retired) {
            if trailers.is_some_and(|trailers| trailers.is_dropped(&entry.mark)) {
                dropped.push(entry.mark.clone());
            }
            if entry.is_revert() && entry.commit().is_some() {
                dropped.extend(entry.about().cloned());
            }
        }

        for mark in dropped {
            self.drop_work(&mark);
        }
        self.open_follow_ups();
    }

    /// Turns the messages that have come too late for their tasks into follow-ups.
    pub(crate) fn open_follow_ups(&mut self) {
        let mut requests = Vec::new();
        for entry in self.entries.iter_mut().filter(|entry| entry.is_done()) {
            let late: Vec<Message> = entry.messages.extract_if(.., |message| message.is_owed()).collect();
            let Some(first) = late.first() else { continue };

            let texts: Vec<&str> = late.iter().map(|message| message.text.as_str()).collect();
            let request = Request {
                about: Some(entry.mark.clone()),
                text: texts.join("\n\n"),
                is_revert: false,
            };
            requests.push((first.to_mark(), request));
        }

        for (mark, request) in requests {
            self.add_follow_up(mark, request);
        }
    }

    /// Retires a finished entry and its finished follow-ups, and puts a cancelled one in its place.
    ///
    /// The successor gets a new mark, because the old mark's trailer stays on the target and would make it look landed.
    /// That way, it can be retried like any other cancelled task.
    pub(crate) fn drop_work(&mut self, mark: &Mark) {
        let Some(old) = self.find_undropped(mark) else { return };
        let mut undone: Vec<Mark> = Vec::new();
        for member in self.list_family(old) {
            // A revert stays in the run, because it's what has undone the others.
            let has_added_work = member.is_done() && !member.is_revert();
            if member.mark == *mark || has_added_work {
                undone.push(member.mark.clone());
            }
        }

        // An item that has left the plan needs no successor.
        if let Some(position) = self.entries.iter().position(|entry| entry.mark == *mark) {
            let new_mark = Mark::derive(mark.as_str());
            let successor = Entry {
                part: old.part.clone(),
                id: new_mark.to_string(),
                mark: new_mark,
                outcome: Some(Outcome::Cancelled),
                request: old.request.clone(),
                effort: old.effort,
                added_at: old.added_at.clone(),
                repeats: Some(mark.clone()),
                ..Entry::default()
            };
            self.entries.insert(position, successor);
        }

        let leaving = self.entries.extract_if(.., |entry| undone.contains(&entry.mark));
        self.retired.extend(leaving);
        for entry in &mut self.retired {
            entry.is_dropped |= undone.contains(&entry.mark);
        }
    }

    /// Carries pending messages over to `next`, which has the entries for a new version of the plan.
    ///
    /// An entry that `next` lacks passes its messages to its *heir*, which is a new entry for the same item. Returns the
    /// titles of the entries that have no heir, although a message or a request of theirs is still waiting for an agent.
    pub(crate) fn pass_on_messages(&self, next: &mut [Entry]) -> Vec<String> {
        let mut unheard = Vec::new();
        for old in &self.entries {
            if next.iter().any(|new| new.mark == old.mark) {
                continue;
            }
            let is_heir = |new: &&mut Entry| {
                let is_new = self.find_entry(&new.mark).is_none();
                is_new && old.is_same_item_as(new)
            };
            let is_unanswered = old.request.is_some() && old.outcome.is_none();

            match next.iter_mut().find(is_heir) {
                Some(heir) => heir
                    .messages
                    .extend(old.messages.iter().filter(|one| one.is_owed()).cloned()),
                None if old.is_owed_a_turn() || is_unanswered => unheard.push(old.part.title.clone()),
                None => {}
            }
        }
        unheard
    }
}

#[cfg(test)]
mod tests {
    use agentcoord_git::CommitId;

    use super::*;

    fn item(title: &str, outcome: Option<Outcome>) -> Entry {
        Entry {
            outcome,
            ..Entry::new(Part::named(PartKey::new(title), title), None)
        }
    }

    fn landed() -> Option<Outcome> {
        let commit = CommitId::parse("a".repeat(40)).expect("it's well formed");
        Some(Outcome::Landed { commit, summary: None })
    }

    fn record(entries: impl Into<Vec<Entry>>) -> RunRecord {
        RunRecord {
            entries: entries.into(),
            ..RunRecord::default()
        }
    }

    fn tell(record: &mut RunRecord, index: usize, text: &str) {
        let mark = record.find_recipient(&record.entries[index]).mark.clone();
        record.add_message(&mark, Message::from_person(text));
    }

    fn titles(entries: &[Entry]) -> Vec<&str> {
        entries.iter().map(|entry| entry.part.title.as_str()).collect()
    }

    #[test]
    fn late_messages_become_the_same_follow_up_whoever_notices() {
        let mut ours = record([item("T1: Add a cart", None)]);
        tell(&mut ours, 0, "Use UTC\nand nothing else");
        tell(&mut ours, 0, "Add a test");
        ours.entries[0].outcome = landed();
        let mut theirs = ours.clone();

        ours.apply_feedback(None);
        theirs.apply_feedback(None);
        theirs.apply_feedback(None);
        assert_eq!(ours, theirs);
        assert_eq!(titles(&ours.entries), ["T1: Add a cart", "Follow-up to T1: Use UTC"]);
        let request = ours.entries[1].request.clone().expect("it's a follow-up");
        assert_eq!(request.text, "Use UTC\nand nothing else\n\nAdd a test");
    }

    #[test]
    fn open_follow_up_gets_further_messages() {
        let mut record = record([item("T1", landed())]);
        tell(&mut record, 0, "one");
        tell(&mut record, 0, "two");
        assert_eq!(record.entries.len(), 2);

        record.entries[1].outcome = landed();
        record.apply_feedback(None);
        assert_eq!(record.entries[2].part.title, "Follow-up to T1: two");
        assert_eq!(record.list_family(&record.entries[0]).len(), 3);
    }

    #[test]
    fn work_is_only_dropped_once_its_revert_has_landed() {
        let mut record = record([item("T1", landed()), item("T2", landed())]);
        let mark = record.entries[0].mark.clone();
        tell(&mut record, 0, "more");
        record.entries[2].outcome = landed();
        let request = Request {
            about: Some(mark.clone()),
            text: String::new(),
            is_revert: true,
        };
        record.add_follow_up(Mark::random(), request);

        record.entries[3].outcome = Some(Outcome::Unchanged { reason: String::new() });
        record.apply_feedback(None);
        assert!(record.retired.is_empty());

        record.entries[3].outcome = landed();
        record.apply_feedback(None);
        record.apply_feedback(None);
        assert_eq!(titles(&record.entries), ["T1", "T2", "Revert \"T1\""]);
        assert_eq!(titles(&record.retired), ["T1", "Follow-up to T1: more"]);
        let successor = record.find_current(&mark).expect("it has a successor");
        assert_eq!(successor.outcome, Some(Outcome::Cancelled));
    }

    #[test]
    fn pending_message_follows_a_reworded_item_or_is_reported() {
        let mut record = record([item("T1 Add a cart", None), item("Add a page", None)]);
        tell(&mut record, 0, "one");
        tell(&mut record, 1, "two");

        let mut moved = [item("Add a page", None)];
        moved[0].part.key = PartKey::new("under another heading");
        assert_eq!(record.pass_on_messages(&mut moved), ["T1 Add a cart"]);

        let mut next = [item("T1 Add a basket", None), item("Add a view", None)];
        assert_eq!(record.pass_on_messages(&mut next), ["Add a page"]);
        assert_eq!(next.map(|entry| entry.is_owed_a_turn()), [true, false]);
    }
}
