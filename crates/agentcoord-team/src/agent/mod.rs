//! Starts a coding agent without a terminal, and reads what it reports.

mod log;
mod process;
mod table;
mod transcript;

pub(crate) use self::log::Log;
pub(crate) use self::process::{Ending, Finished, Process};
pub use self::table::{PRODUCTS, Product};
pub(crate) use self::transcript::{Outage, Transcript};

/// One kind of agent in a team.
#[derive(Clone, Debug)]
pub struct Agent {
    /// Which coding agent it is, or `None` for any other command.
    pub product: Option<&'static Product>,
    /// A coding agent's extra arguments, or all the words of another command.
    pub words: Vec<String>,
    /// How many of it work at once.
    pub seats: u16,
}

impl Agent {
    /// Returns what its seats are called, without their numbers.
    pub fn name(&self) -> &'static str {
        self.product.map_or("agent", |product| product.program)
    }

    /// Returns the program that it runs.
    pub fn program(&self) -> &str {
        self.product
            .map_or_else(|| &self.words[0][..], |product| product.program)
    }

    /// Lists the arguments that start it or resume a session, with permission to run these shell commands.
    pub fn list_arguments(&self, session: Option<&str>, allowed: &[&str]) -> Vec<String> {
        let Some(product) = self.product else {
            return self.words[1..].to_vec();
        };
        let mode = session.map_or(product.start, |_| product.resume);
        let words = mode.iter().chain(product.options);

        let mut arguments: Vec<String> = words
            .map(|word| word.replace("$SESSION", session.unwrap_or_default()))
            .collect();
        if let Some(option) = product.allow_command {
            // They ask for permission for each part of a list.
            let parts = allowed.iter().flat_map(|command| command.split("&&"));
            arguments.extend(parts.map(|part| option.replace("$COMMAND", part.trim())));
        }
        arguments.extend(self.words.iter().cloned());
        arguments
    }
}
