//! A message to a person, and how it is shortened for a receiver that takes only so much.

use agentcoord::escape::{escape_block, escape_line};
use serde_json::Value;

use crate::context::Context;

/// The label of the button that approves an action.
const APPROVE: &str = "Approve";

#[derive(Clone, Debug)]
pub(super) struct Message {
    pub(super) title: String,
    what: String,
    /// What to do on the computer instead, for a message that does not show or offer everything.
    instead: String,
    is_complete: bool,
    /// Labels of buttons, with their codes.
    pub(super) buttons: Vec<(&'static str, String)>,
}

impl Message {
    /// Returns a message without buttons. Foreign text in it shows its invisible characters.
    pub(super) fn notice(title: &str, what: &str, instead: String) -> Self {
        let (title, what) = (escape_line(title), escape_block(what));
        Self {
            title,
            what,
            instead,
            is_complete: true,
            buttons: Vec::new(),
        }
    }

    /// Adds the buttons of an approval, with their codes.
    pub(super) fn with_buttons(self, approve: String, reject: String) -> Self {
        Self {
            buttons: vec![(APPROVE, approve), ("Reject", reject)],
            ..self
        }
    }

    /// Removes the button that approves, and says what to do on the computer instead.
    pub(super) fn without_approval(mut self) -> Self {
        self.is_complete = false;
        self.buttons.retain(|(label, _)| *label != APPROVE);
        self
    }

    pub(super) fn text(&self) -> String {
        if self.is_complete {
            self.what.clone()
        } else {
            format!("{}\n\n{}", self.what, self.instead)
        }
    }

    /// Returns the message with the beginning of its text.
    fn up_to(&self, end: usize) -> Self {
        let what = format!("{}…", &self.what[..end]);
        // A person must not approve what is cut off.
        Self { what, ..self.clone() }.without_approval()
    }

    /// Returns the places at which the text can be cut.
    fn ends(&self) -> Vec<usize> {
        self.what.char_indices().map(|(at, _)| at).collect()
    }

    /// Returns the message with half of its text; none when there is no text left.
    pub(super) fn halved(&self) -> Option<Self> {
        let ends = self.ends();
        (ends.len() > 1).then(|| self.up_to(ends[(ends.len() - 1) / 2]))
    }

    /// Returns as much of the message as fits the receiver.
    pub(super) fn fitted(self, receiver: &dyn Receiver) -> Self {
        let fits = |message: &Self| receiver.fits(&receiver.body(message));
        if fits(&self) {
            return self;
        }
        let fitting = |end: &usize| fits(&self.up_to(*end));
        let ends = self.ends();
        // A binary search, because each attempt builds and measures the whole message.
        self.up_to(ends[..ends.partition_point(fitting)].last().copied().unwrap_or(0))
    }
}

/// What takes messages, in a form and up to a length of its own.
pub(super) trait Receiver: Send {
    /// Returns the JSON object that it takes.
    fn body(&self, message: &Message) -> Value;

    /// Returns whether a person gets all of this object.
    fn fits(&self, body: &Value) -> bool;
}

/// Returns the end of each title: a phone may get the messages of several repositories.
pub(super) fn repository(context: &Context) -> String {
    format!(
        " ({})",
        context
            .settings()
            .root
            .file_name()
            .unwrap_or_default()
            .to_string_lossy()
    )
}
