//! Starts a coding agent without a terminal, and reads what it reports.

mod closing;
mod cost;
mod health;
mod log;
mod process;
mod table;
mod transcript;

use agentcoord_util::environment::Environment;

pub(crate) use self::closing::{Closing, Keyword, find_caveats};
pub use self::cost::Cost;
pub(crate) use self::health::Health;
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

/// The shell commands that agents may run without asking.
#[derive(Clone, Debug)]
pub enum Grant<'a> {
    /// Only these.
    Only(Vec<&'a str>),
    /// Any.
    All,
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

    /// Lists the arguments that start it, or resume a session.
    pub fn list_arguments(&self, session: Option<&str>, grant: &Grant<'_>) -> Vec<String> {
        let Some(product) = self.product else {
            return self.words[1..].to_vec();
        };
        let mode = product.mode.iter().filter(|_| !self.has_own_mode());
        let mut arguments: Vec<String> = product.options.iter().chain(mode).map(ToString::to_string).collect();

        match (grant, product.allow_command) {
            (Grant::All, _) => arguments.push(product.allow_all.to_owned()),
            (Grant::Only(commands), Some(option)) => {
                // They ask for permission for each part of a list or a pipeline.
                let parts = commands.iter().flat_map(|command| command.split(['&', '|', ';', '\n']));
                for part in parts.map(str::trim) {
                    let program = part.split(' ').find(|word| !word.contains('='));
                    if let Some(program) = program.filter(|word| word.contains(char::is_alphabetic)) {
                        arguments.push(option.replace("$PROGRAM", program).replace("$COMMAND", part));
                    }
                }
            }
            (Grant::Only(_), None) => {}
        }

        // Some agents refuse an option that's given twice.
        arguments.retain(|argument| !(argument.starts_with('-') && self.words.contains(argument)));
        arguments.extend(self.words.iter().cloned());

        let ending = session.map_or(product.start, |_| product.resume).iter();
        arguments.extend(ending.map(|word| word.replace("$SESSION", session.unwrap_or_default())));
        arguments
    }

    /// Says what it's allowed to do, to complete the phrase "it may …".
    pub fn describe_permissions(&self, grant: &Grant<'_>) -> &'static str {
        match (self.product, grant) {
            (None, _) => "do anything that the current user can",
            (Some(_), _) if self.has_own_mode() => "do whatever the options in --with allow",
            (Some(product), Grant::All) => product.permissions_for_all,
            (Some(product), Grant::Only(_)) => product.permissions,
        }
    }

    /// Finds the variable with an API key that it would inherit, and prefer to a subscription.
    pub fn find_api_key(&self, environment: &Environment) -> Option<&'static str> {
        let mut variables = self.product?.api_keys.iter().copied();
        variables.find(|name| environment.variable(name).is_some())
    }

    fn has_own_mode(&self) -> bool {
        let options = self.product.map_or(&[][..], |product| product.mode_options);
        let mut parts = self.words.iter().flat_map(|word| word.split('='));
        parts.any(|part| options.contains(&part))
    }
}
