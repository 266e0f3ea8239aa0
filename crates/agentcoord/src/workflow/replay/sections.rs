//! Which calls belong to a section, so that a replay can skip them along with it.
//!
//! Until it's saved, a section changes nothing for the calls inside it. They keep their names, and their places in the
//! order of outcomes, so a deploy can wrap existing code in a section, or unwrap it.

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
        let now = self.tick();
        let call = self.open.get_mut(name);
        // Its result depends on every failure so far.
        call.opened_at = now;

        let members = std::mem::take(&mut call.members);
        self.history.set_members(name, members);
    }

    /// Treats the calls inside a saved section as made.
    pub(super) fn skip_members(&mut self, section: &str) {
        let members = self.history.members(section);
        self.history.order.deliver_skipped_section(&members);

        for name in members {
            // Otherwise, a later call that reused the name would silently get this one's result.
            if self.history.earlier(&name).is_some() {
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
