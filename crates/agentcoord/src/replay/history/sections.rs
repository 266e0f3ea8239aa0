//! The calls that each section has made.

use std::collections::BTreeSet;

use super::History;

impl History {
    /// Lists the calls inside a section, including those inside the sections among them.
    pub(in crate::replay) fn members(&self, section: &str) -> BTreeSet<String> {
        let mut members = BTreeSet::new();
        let mut pending = vec![section];
        while let Some(section) = pending.pop() {
            for name in self.log.sections.get(section).into_iter().flatten() {
                if members.insert(name.clone()) {
                    pending.push(name);
                }
            }
        }
        members
    }

    pub(in crate::replay) fn find_section(&self, name: &str) -> Option<&String> {
        let mut sections = self.log.sections.iter();
        sections.find_map(|(section, members)| members.contains(name).then_some(section))
    }

    /// Records the calls that an unfinished section has made, for a retry from that section.
    pub(in crate::replay) fn add_members(&mut self, section: &str, members: &BTreeSet<String>) {
        if !members.is_empty() {
            let earlier = self.log.sections.get(section).cloned().unwrap_or_default();
            self.set_members(section, &earlier | members);
        }
    }

    pub(in crate::replay) fn set_members(&mut self, section: &str, members: BTreeSet<String>) {
        let earlier = self.log.sections.remove(section).unwrap_or_default();
        self.changes += u64::from(earlier != members);
        if !members.is_empty() {
            self.log.sections.insert(section.to_owned(), members);
        }
    }
}
