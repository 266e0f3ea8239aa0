//! A plan as its author sees it, and the kinds of edit that people make.

use std::collections::BTreeSet;

use agentcoord_testkit::random::Random;

/// Every plan ends with this item, and means other work by it.
const RECURRING: &str = "Tests";

#[derive(Clone, Copy, Debug)]
pub(super) enum Edit {
    Tick,
    TickAndAppend,
    Append,
    ChangeHeading,
    ReviseFinished,
    Reword,
    Replace,
    DeleteFinished,
    MarkHeading,
    ChangeBackground,
    DeleteOpen,
    Untick,
}

/// Roughly how often each kind occurs in the history of public plans. Ticks are rarer here, since runs make most.
const WEIGHTS: [(Edit, usize); 12] = [
    (Edit::Tick, 8),
    (Edit::TickAndAppend, 10),
    (Edit::Append, 9),
    (Edit::ChangeHeading, 6),
    (Edit::ReviseFinished, 6),
    (Edit::Reword, 5),
    (Edit::Replace, 5),
    (Edit::DeleteFinished, 4),
    (Edit::MarkHeading, 3),
    (Edit::ChangeBackground, 2),
    (Edit::DeleteOpen, 2),
    (Edit::Untick, 4),
];

impl Edit {
    pub(super) fn choose(random: &mut Random) -> Self {
        let all: Vec<Self> = WEIGHTS.iter().flat_map(|&(edit, weight)| vec![edit; weight]).collect();
        all[random.below(all.len())]
    }
}

/// An item is called `I3v1`, and rewording it changes its version.
#[derive(Clone, Debug, Default)]
pub(super) struct Plan {
    pub(super) lines: Vec<String>,
    /// The work that exists, or that the author has said exists. They don't want it done again.
    pub(super) built: BTreeSet<String>,
    /// The work whose tick a command has seen, so that taking it away can mean something.
    pub(super) seen_ticked: BTreeSet<String>,
    /// The finished work whose text has been revised.
    pub(super) revised: BTreeSet<String>,
    /// Only an agent can be sure to notice a new plan that has the old one's title.
    pub(super) changes_title: bool,
    round: usize,
    item_count: usize,
}

impl Plan {
    pub(super) fn text(&self) -> String {
        self.lines.iter().map(|line| line.clone() + "\n").collect()
    }

    /// Says which work the author means by an item's name.
    pub(super) fn work_of(&self, name: &str) -> String {
        match name {
            RECURRING => format!("{name}{}", self.round),
            _ => name.to_owned(),
        }
    }

    pub(super) fn list_work(&self, is_ticked: bool) -> BTreeSet<String> {
        let prefix = if is_ticked { "- [x] " } else { "- [ ] " };
        let names = self.lines.iter().filter_map(|line| line.strip_prefix(prefix));
        names.map(|name| self.work_of(name)).collect()
    }

    pub(super) fn apply(&mut self, edit: Edit, random: &mut Random) {
        let built = self.built.clone();
        let seen_ticked = self.seen_ticked.clone();

        match edit {
            Edit::Tick | Edit::TickAndAppend => {
                if let Some(index) = self.pick_item(random, |_| true) {
                    self.lines[index].replace_range(3..4, "x");
                    self.built.insert(self.lines[index][6..].to_owned());
                }
                if matches!(edit, Edit::TickAndAppend) {
                    self.apply(Edit::Append, random);
                }
            }
            Edit::Append => {
                let index = self.pick_item(random, |_| true).unwrap_or(self.lines.len());
                let item = self.invent_item();
                self.lines.insert(index, item);
            }
            Edit::ChangeHeading | Edit::MarkHeading => {
                let headings = Vec::from_iter((0..self.lines.len()).filter(|at| self.lines[*at].starts_with('#')));
                let ending = if matches!(edit, Edit::MarkHeading) {
                    " (reviewed)"
                } else {
                    " again"
                };
                self.lines[headings[random.below(headings.len())]].push_str(ending);
            }
            Edit::ReviseFinished => {
                if let Some(index) = self.pick_item(random, |work| built.contains(work)) {
                    self.revised.insert(self.lines[index][6..].to_owned());
                    self.lines.insert(index + 1, "  - That went well.".to_owned());
                }
            }
            Edit::Reword => {
                if let Some(index) = self.pick_item(random, |_| true) {
                    self.lines[index] = format!("- [ ] {}1", &self.lines[index][6..]);
                }
            }
            Edit::DeleteFinished | Edit::DeleteOpen => {
                let is_finished = matches!(edit, Edit::DeleteFinished);
                if let Some(index) = self.pick_item(random, |work| built.contains(work) == is_finished) {
                    self.lines.remove(index);
                    while self.lines.get(index).is_some_and(|line| line.starts_with(' ')) {
                        self.lines.remove(index);
                    }
                }
            }
            Edit::ChangeBackground => self.lines[2].push_str(" Be brief."),
            Edit::Untick => {
                if let Some(index) = self.pick_item(random, |work| seen_ticked.contains(work)) {
                    self.lines[index].replace_range(3..4, " ");
                    self.built.remove(&self.lines[index][6..]);
                    self.seen_ticked.remove(&self.lines[index][6..]);
                }
            }
            Edit::Replace => {
                self.round += 1;
                let title = match self.changes_title || random.one_in(2) {
                    true => format!("# Plan {}", self.round),
                    false => "# Plan".to_owned(),
                };
                let start = [title, format!("Round {}.", self.round), "A shop.".to_owned()];
                let items = [(); 3].map(|()| self.invent_item());
                let end = ["## Phase 2".to_owned(), format!("- [ ] {RECURRING}")];
                self.lines = [&start[..], &["## Phase 1".to_owned()], &items, &end].concat();
            }
        }
    }

    /// Returns the index of some item other than the recurring one.
    fn pick_item(&self, random: &mut Random, is_suitable: impl Fn(&str) -> bool) -> Option<usize> {
        let is_item = |line: &str| line.starts_with("- [") && &line[6..] != RECURRING && is_suitable(&line[6..]);
        let items = Vec::from_iter((0..self.lines.len()).filter(|index| is_item(&self.lines[*index])));
        (!items.is_empty()).then(|| items[random.below(items.len())])
    }

    fn invent_item(&mut self) -> String {
        self.item_count += 1;
        format!("- [ ] I{}v1", self.item_count)
    }
}
