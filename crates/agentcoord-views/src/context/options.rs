//! The options that control how a command talks to its caller.

use std::path::PathBuf;

use agentcoord::settings::Overrides;
use agentcoord_caller::UnderLock;

use crate::output::{Colour, Format};

/// The global options that aren't settings.
#[derive(Clone, Debug, Default)]
pub struct Options {
    pub format: Format,
    pub colour: Colour,
    /// Print only results and errors.
    pub quiet: bool,
    /// Never prompt.
    pub no_input: bool,
    pub verbose: u8,
    pub under_lock: Option<UnderLock>,
    /// The argument of `-C`, as it was typed.
    pub directory: Option<PathBuf>,
    /// The flags that the settings were resolved with.
    pub overrides: Option<Overrides>,
}
