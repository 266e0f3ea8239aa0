//! How results are presented. An operation returns a view, whose [`Render`] defines its page, its IDs and its JSON.

pub mod backlog;
mod fact;
pub mod fitting;
pub mod grid;
pub mod inbox;
pub mod json;
mod label;
pub mod losses;
pub mod markdown;
pub mod needs;
pub mod origin;
pub mod page;
pub mod pause;
pub mod payload;
pub mod reply;
pub mod tags;
pub mod text;
pub mod tone;
pub mod wrapping;

use agentcoord::core::op::Actor;
use serde::Serialize;

use crate::exit::Exit;

pub use self::fact::Fact;
pub use self::grid::{Grid, Subject, Total};
pub use self::json::Meta;
pub use self::label::Label;
pub use self::page::Page;
pub use self::tone::{Colour, Tone};
pub use crate::clock::{Stamp, ago};

/// Implements `-o id` and `-o jsonl` for a list, with one line for each of its `items`.
#[macro_export]
macro_rules! items {
    ($id:expr) => {
        fn ids(&self) -> Vec<String> {
            self.items.iter().map($id).collect()
        }

        fn lines(&self) -> Option<$crate::output::json::Lines> {
            $crate::output::json::lines(&self.items)
        }
    };
}
pub use items;

/// The output format.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Format {
    /// Human-readable text.
    #[default]
    Table,
    /// A single JSON object.
    Json,
    /// One JSON object per line.
    Jsonl,
    /// Only IDs, one per line.
    Id,
}

/// How a command's result is displayed. Its serialized form is the `data` field in JSON output.
pub trait Render: 'static {
    /// Renders the result for people.
    fn table(&self, page: &mut Page);

    /// Returns the lines of `-o id`.
    fn ids(&self) -> Vec<String> {
        Vec::new()
    }

    /// Returns a list's items as lines of JSON (see [`json::lines`]), or `None` if the result isn't a list.
    fn lines(&self) -> Option<json::Lines> {
        None
    }

    fn exit(&self) -> Exit {
        Exit::Done
    }

    /// Returns true if stdout is being used for something else, in which case the result isn't printed in any format.
    fn silent(&self) -> bool {
        false
    }

    /// Identifies the approval or the locks that it shows, so that an action can't apply to any others.
    fn digest(&self) -> Option<String> {
        None
    }

    /// Returns the messages to mark as read once this result has been printed.
    fn receipt(&self) -> Option<&Receipt> {
        None
    }

    /// Returns the lock or claim that this result reports, so that the error can name it if printing fails.
    fn taken(&self) -> Option<Taken> {
        None
    }
}

/// The result of a command that has already printed its own output.
impl Render for Exit {
    fn table(&self, _page: &mut Page) {}

    fn exit(&self) -> Exit {
        *self
    }

    fn silent(&self) -> bool {
        true
    }
}

/// A lock or claim that lasts until it is released.
#[derive(Debug)]
pub struct Taken {
    /// A sentence that describes what was locked or claimed.
    pub fact: String,
    /// The subcommand that releases it, without global options.
    pub undo: String,
}

/// The messages to mark as read once the whole result has been printed.
#[derive(Debug)]
pub struct Receipt {
    /// The owner of the inbox.
    pub actor: Actor,
    /// The number of the last message.
    pub up_to: u64,
}

/// The result of any command.
pub trait Answer: Render {
    /// Serializes the result as JSON.
    fn json(&self) -> serde_json::Result<String>;

    /// Serializes the result inside the JSON envelope.
    fn envelope(&self, meta: &Meta) -> serde_json::Result<String>;
}

impl<T: Render + Serialize> Answer for T {
    fn json(&self) -> serde_json::Result<String> {
        serde_json::to_string(self)
    }

    fn envelope(&self, meta: &Meta) -> serde_json::Result<String> {
        json::envelope(self, meta)
    }
}

/// Anything that a command can return: a view, or a result that's already boxed.
pub trait IntoAnswer {
    fn into_answer(self) -> Box<dyn Answer>;
}

impl<T: Render + Serialize> IntoAnswer for T {
    fn into_answer(self) -> Box<dyn Answer> {
        Box::new(self)
    }
}

impl IntoAnswer for Box<dyn Answer> {
    fn into_answer(self) -> Box<dyn Answer> {
        self
    }
}
