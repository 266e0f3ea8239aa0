//! A message to a person, and how it's shortened for a service that limits its size.

use agentcoord::monitoring::attention::NeedKind;
use agentcoord_util::escape::{escape_block, escape_line};
use agentcoord_views::context::Context;
use agentcoord_views::output::needs::to_row_kind;

/// Whether messages may contain payloads, diffs and commands, all of which can hold secrets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Disclosure {
    /// They are left out.
    Redacted,
    /// They are included.
    Full,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Decision {
    Approve,
    Reject,
}

#[derive(Clone, Debug)]
pub(crate) struct Button {
    pub(crate) decision: Decision,
    /// What the phone sends back when the button is pressed.
    pub(crate) code: String,
}

#[derive(Clone, Debug)]
pub(crate) struct Message {
    pub(crate) title: String,
    body: String,
    /// What to do on the computer instead. It's only shown if the message is incomplete.
    fallback_hint: String,
    is_complete: bool,
    pub(crate) buttons: Vec<Button>,
}

impl Message {
    /// Creates a message without buttons. Invisible characters in the title and the body are made visible.
    pub(crate) fn new(title: &str, body: &str, fallback_hint: String) -> Self {
        Self {
            title: escape_line(title),
            body: escape_block(body),
            fallback_hint,
            is_complete: true,
            buttons: Vec::new(),
        }
    }

    pub(crate) fn with_buttons(self, buttons: impl Into<Vec<Button>>) -> Self {
        Self {
            buttons: buttons.into(),
            ..self
        }
    }

    /// Removes any Approve button, and says what to do on the computer instead.
    pub(crate) fn without_approve_button(mut self) -> Self {
        self.is_complete = false;
        self.buttons.retain(|button| button.decision != Decision::Approve);
        self
    }

    /// Everything that's shown below the title.
    pub(crate) fn text(&self) -> String {
        if self.is_complete {
            self.body.clone()
        } else {
            format!("{}\n\n{}", self.body, self.fallback_hint)
        }
    }

    /// Keeps as much of the body as `fits` accepts.
    pub(crate) fn truncate_to_fit(self, fits: impl Fn(&Self) -> bool) -> Self {
        if fits(&self) {
            return self;
        }

        // Use a binary search, because each attempt builds and measures the whole message.
        let boundaries = self.char_boundaries();
        let fitting = boundaries.partition_point(|end| fits(&self.truncate_at(*end)));
        self.truncate_at(boundaries[..fitting].last().copied().unwrap_or(0))
    }

    /// Keeps the first half of the body, or returns `None` if there's nothing left to remove.
    pub(crate) fn truncate_by_half(&self) -> Option<Self> {
        let boundaries = self.char_boundaries();
        (boundaries.len() > 1).then(|| self.truncate_at(boundaries[(boundaries.len() - 1) / 2]))
    }

    fn truncate_at(&self, end: usize) -> Self {
        let body = format!("{}…", &self.body[..end]);

        // Nobody should approve an action that's been cut off.
        Self { body, ..self.clone() }.without_approve_button()
    }

    fn char_boundaries(&self) -> Vec<usize> {
        self.body.char_indices().map(|(index, _)| index).collect()
    }
}

/// Appends the repository's name to a title, because one phone may get messages from several.
pub(crate) fn title_with_repository(title: &str, context: &Context) -> String {
    let name = context.settings().root.file_name().unwrap_or_default();
    format!("{title} ({})", name.to_string_lossy())
}

/// Suggests the command that shows a need in full.
pub(crate) fn details_hint(kind: NeedKind, id: &str) -> String {
    format!("full details: agentcoord {} show {id}", to_row_kind(kind).noun())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn truncated_message_can_be_rejected_but_not_approved() {
        let buttons = [Decision::Approve, Decision::Reject].map(|decision| Button {
            decision,
            code: String::new(),
        });
        let message = Message::new("title", "löschen alles", "hint".to_owned()).with_buttons(buttons);

        for (max_chars, text, decisions) in [
            (13, "löschen alles", &[Decision::Approve, Decision::Reject][..]),
            (12, "lösch…\n\nhint", &[Decision::Reject]),
            (0, "…\n\nhint", &[Decision::Reject]),
        ] {
            let fitted = message
                .clone()
                .truncate_to_fit(|message| message.text().chars().count() <= max_chars);

            assert_eq!(fitted.text(), text);
            assert!(fitted.buttons.iter().map(|button| &button.decision).eq(decisions));
        }
    }
}
