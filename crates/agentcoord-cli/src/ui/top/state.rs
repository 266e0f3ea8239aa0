//! What the screen shows, and how keys change it.

use agentcoord::escape::escape_line;
use crossterm::event::{Event, KeyCode, KeyEvent, KeyEventKind, KeyModifiers};

use super::help;
use super::list::List;
use super::sheet::{Question, Sheet};
use crate::commands::panes::{self, Action, PANES, Pane};
use crate::error::CliError;
use crate::output::tone::Line;
use crate::output::{Answer, IntoAnswer, Subject, Tone, text};

/// The first pane: what needs a person, and what the agents do.
const STATUS: Pane = Pane {
    title: "Status",
    command: "status",
};
/// The last pane: the events, newest first.
pub(super) const LOG: Pane = Pane {
    title: "Log",
    command: "watch",
};

#[derive(Default)]
pub(super) struct State {
    /// True when no key may change anything.
    pub(super) read_only: bool,
    /// The position of the pane.
    pub(super) pane: usize,
    pub(super) list: List,
    /// True while the person types a filter.
    pub(super) searching: bool,
    /// The selected row in full, or what the person has opened.
    pub(super) sheet: Sheet,
    /// True when the sheet covers the list.
    pub(super) is_open: bool,
    /// The outcome of the last action.
    pub(super) notices: Vec<Line>,
    /// Why the store does not answer, or another engine does.
    pub(super) trouble: Option<String>,
    /// How many things need a person.
    pub(super) needs: usize,
}

/// What a key asks for, apart from a new picture.
pub(super) enum Step {
    Stay,
    Quit,
    /// A stop, until the shell continues it.
    Suspend,
    /// Commands, one after the other.
    Run(Vec<Vec<String>>),
}

/// What must be read for the screen.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Wanted {
    pub(super) pane: Pane,
    /// The rows that are shown in full.
    pub(super) subjects: Vec<Subject>,
}

pub(super) struct Found {
    pub(super) wanted: Wanted,
    pub(super) answer: Result<Box<dyn Answer>, CliError>,
    pub(super) details: Vec<Result<Box<dyn Answer>, CliError>>,
    pub(super) needs: Option<usize>,
    pub(super) fallback: Option<String>,
}

/// Returns all panes, in the order of their keys.
pub(super) fn all_panes() -> impl Iterator<Item = Pane> {
    [STATUS].into_iter().chain(PANES).chain([LOG])
}

impl State {
    pub(super) fn wanted(&self) -> Wanted {
        let pane = all_panes().nth(self.pane).unwrap_or(STATUS);
        Wanted {
            pane,
            subjects: self.sheet.subjects.clone(),
        }
    }

    /// Takes what was read.
    pub(super) fn take(&mut self, found: Found) {
        let wanted = self.wanted();
        self.needs = found.needs.unwrap_or(self.needs);
        self.trouble = found.fallback;
        match found.answer {
            // The person may have turned to another pane since the reading began.
            Ok(answer) if found.wanted.pane == wanted.pane => self.list.take(answer),
            Ok(_) => {}
            Err(error) => {
                // The last answer stays on the screen, below this.
                self.trouble = Some(escape_line(&error.message));
                return;
            }
        }
        if found.wanted.subjects == wanted.subjects && !wanted.subjects.is_empty() {
            self.sheet.take(found.details);
        }
    }

    /// Shows the selected row in full beside the list, if there is room.
    pub(super) fn show_selected(&mut self, has_room: bool) {
        let subjects: Vec<Subject> = self.list.selected().filter(|_| has_room).cloned().into_iter().collect();
        if !self.is_open && self.sheet.subjects != subjects {
            self.sheet = Sheet::about(subjects);
        }
    }

    pub(super) fn report(&mut self, outcomes: Vec<(String, Result<(), CliError>)>) {
        let lines = |(command, outcome): (String, Result<(), CliError>)| match outcome {
            Ok(()) => vec![(Tone::Added, format!("done: {}", escape_line(&command)))],
            Err(error) => text::error(&error)
                .lines()
                .map(|line| (Tone::Bad, line.to_owned()))
                .collect(),
        };
        self.notices = outcomes.into_iter().flat_map(lines).collect();
        // The next action must not apply to rows that this one was for.
        self.list.marked.clear();
        self.close();
    }

    /// Returns the actions on the row in full, else on the marked rows, else on the selected one.
    pub(super) fn actions(&self) -> Vec<Action> {
        let subject = if self.is_open {
            self.sheet.subjects.first()
        } else {
            self.list.chosen().next()
        };
        subject
            .filter(|_| !self.read_only)
            .map_or_else(Vec::new, |subject| panes::actions(subject.opens, Some(subject.state)))
    }

    /// Reacts to a key, or to pasted text.
    pub(super) fn react(&mut self, event: &Event) -> Step {
        match event {
            Event::Key(key) if key.kind != KeyEventKind::Release => {
                self.notices.clear();
                self.press(*key)
            }
            Event::Paste(pasted) => {
                if let Some(text) = self.typed() {
                    // The texts have one line, and pasted text can have several.
                    text.push_str(&pasted.split_whitespace().collect::<Vec<_>>().join(" "));
                }
                Step::Stay
            }
            _ => Step::Stay,
        }
    }

    /// Returns the text that the person is typing.
    fn typed(&mut self) -> Option<&mut String> {
        if self.searching {
            return Some(&mut self.list.filter);
        }
        self.sheet
            .question
            .as_mut()
            .filter(|question| question.action.text != panes::Text::None)
            .map(|q| &mut q.text)
    }

    fn press(&mut self, key: KeyEvent) -> Step {
        let control = key.modifiers.contains(KeyModifiers::CONTROL);
        match key.code {
            KeyCode::Char('c') if control => return Step::Quit,
            KeyCode::Char('z') if control => return Step::Suspend,
            KeyCode::Up => self.step(-1),
            KeyCode::Down => self.step(1),
            KeyCode::PageUp => self.step(-PAGE),
            KeyCode::PageDown => self.step(PAGE),
            KeyCode::Home => self.step(isize::MIN),
            KeyCode::End => self.step(isize::MAX),
            KeyCode::Esc => self.back(),
            KeyCode::Enter => return self.enter(),
            code => match (self.typed(), code) {
                (Some(text), KeyCode::Backspace) => drop(text.pop()),
                (Some(text), KeyCode::Char('u')) if control => text.clear(),
                (Some(text), KeyCode::Char(letter)) if !control => text.push(letter),
                (None, KeyCode::Char(letter)) if !control => return self.command(letter),
                (None, KeyCode::Tab | KeyCode::Right) => self.turn(1),
                (None, KeyCode::BackTab | KeyCode::Left) => self.turn(-1),
                _ => {}
            },
        }
        Step::Stay
    }

    fn command(&mut self, letter: char) -> Step {
        match letter {
            'q' => return Step::Quit,
            'j' => self.step(1),
            'k' => self.step(-1),
            'g' => self.step(isize::MIN),
            'G' => self.step(isize::MAX),
            // Only Enter and Esc answer a question.
            _ if self.sheet.question.is_some() => {}
            '?' => {
                self.sheet = Sheet::saying(
                    help::Keys {
                        read_only: self.read_only,
                    }
                    .into_answer(),
                );
                self.is_open = true;
            }
            '/' if !self.is_open => self.searching = true,
            ' ' if !self.is_open && !self.read_only => self.list.mark(),
            '1'..='9' => self.turn_to(letter as usize - '1' as usize),
            letter => self.ask(letter),
        }
        Step::Stay
    }

    /// Asks the person about the action with this key.
    fn ask(&mut self, key: char) {
        let Some(action) = self.actions().into_iter().find(|action| action.name.starts_with(key)) else {
            return;
        };
        if !self.is_open {
            // They are read again: the person sees the newest state before the question can be answered.
            self.sheet = Sheet::about(self.list.chosen().cloned().collect());
            self.is_open = true;
        }
        self.sheet.question = Some(Question {
            action,
            text: String::new(),
        });
    }

    fn enter(&mut self) -> Step {
        if self.searching {
            self.searching = false;
        } else if self.sheet.question.is_some() {
            return if self.sheet.is_ready() {
                Step::Run(self.sheet.commands())
            } else {
                Step::Stay
            };
        } else if !self.is_open
            && let Some(selected) = self.list.selected().cloned()
        {
            self.sheet = Sheet::about(vec![selected]);
            self.is_open = true;
        }
        Step::Stay
    }

    /// Leaves what was opened last: the sheet, the filter, or the marks.
    fn back(&mut self) {
        if self.is_open {
            self.close();
        } else if self.searching || !self.list.filter.is_empty() {
            self.searching = false;
            self.list.filter.clear();
        } else {
            self.list.marked.clear();
        }
    }

    fn close(&mut self) {
        self.sheet = Sheet::default();
        self.is_open = false;
    }

    fn step(&mut self, by: isize) {
        if self.is_open {
            self.sheet.step(by);
        } else {
            self.list.step(by);
        }
    }

    /// Shows the pane that is so many panes to the right.
    fn turn(&mut self, by: isize) {
        let number = all_panes().count();
        // The number of panes is added first, because the position cannot become negative.
        self.turn_to((self.pane + number).saturating_add_signed(by) % number);
    }

    fn turn_to(&mut self, pane: usize) {
        if pane < all_panes().count() {
            self.close();
            self.list = List::default();
            self.pane = pane;
        }
    }
}

/// The rows that a page key moves.
const PAGE: isize = 10;
