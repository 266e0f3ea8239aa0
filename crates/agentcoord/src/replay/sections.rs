//! Which calls belong to a section, so that a replay can skip them along with it.
//!
//! Until it's saved, a section changes nothing for the calls inside it. They keep their names, and their places in the
//! order of outcomes, so a deploy can wrap existing code in a section, or unwrap it.

use std::collections::BTreeSet;

use super::Replay;
use super::open_calls::Caller;

impl Replay {
    /// Adds a new call to its caller's section. Returns the open sections around it, from the inside out.
    pub(super) fn join_section(&mut self, name: &str, caller: &mut Caller) -> Vec<String> {
        // A thread or a task may outlive the section that started it.
        caller.section.take_if(|section| !self.open.calls.contains_key(section));
        if let Some(section) = &caller.section {
            self.open.get_mut(section).members.insert(name.to_owned());
        }

        let mut sections = Vec::new();
        let mut next = caller.section.as_ref();
        while let Some((section, call)) = next.and_then(|section| self.open.calls.get_key_value(section))
            && !sections.contains(section)
        {
            sections.push(section.clone());
            next = call.caller.section.as_ref();
        }
        sections
    }

    /// Prepares to save a section whose function has returned. From here on, it's like a step.
    pub(super) fn seal_section(&mut self, name: &str) {
        let now = self.advance_clock();
        let call = self.open.get_mut(name);
        // Its result depends on every failure so far.
        call.opened_at = now;

        let members = std::mem::take(&mut call.members);
        self.history.set_members(name, members);
        self.retire_names(&self.history.members(name));
    }

    /// Treats the calls inside a saved section as made.
    pub(super) fn mark_members_done(&mut self, section: &str) {
        let members = self.history.members(section);
        self.mark_done(members);
    }

    /// Treats calls as made, because a saved result stands for them.
    pub(crate) fn mark_done(&mut self, calls: BTreeSet<String>) {
        self.history.order.pass_saved_section(&calls);
        self.retire_names(&calls);

        for name in calls {
            // Otherwise, a later call that reused the name would silently get this one's result.
            if self.history.earlier.contains_key(&name) {
                self.names.taken.insert(name.clone());
            }
            self.names.tries.entry(name.clone()).or_default();
            self.names.ended.insert(name);
        }
    }

    /// Returns a section that has made a call with this name.
    pub(super) fn find_section(&self, name: &str) -> Option<&String> {
        let open = self.open.calls.iter().find(|(_, call)| call.members.contains(name));
        self.history.find_section(name).or(open.map(|(section, _)| section))
    }
}
