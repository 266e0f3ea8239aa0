//! Builds an `agentcoord` command line from a tool's arguments.

/// An `agentcoord` command to run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Command {
    /// The arguments, without the program name.
    pub words: Vec<String>,
    /// The text to pass on stdin.
    pub input: Option<String>,
}

impl Command {
    /// Starts with a subcommand, such as `locks acquire`.
    #[must_use]
    pub fn new(verb: &str) -> Self {
        Self {
            words: verb.split(' ').map(str::to_owned).collect(),
            input: None,
        }
    }

    /// Adds the option once per value, or not at all if there are none. Values may start with a dash.
    pub(crate) fn option(mut self, name: &str, values: impl IntoIterator<Item: std::fmt::Display>) -> Self {
        self.words
            .extend(values.into_iter().map(|value| format!("--{name}={value}")));
        self
    }

    pub(crate) fn seconds(self, name: &str, value: Option<u32>) -> Self {
        self.option(name, value.map(|seconds| format!("{seconds}s")))
    }

    pub(crate) fn switch(mut self, name: &str, is_on: bool) -> Self {
        self.words.extend(is_on.then(|| format!("--{name}")));
        self
    }

    /// Adds an option whose value is passed on stdin, because some values have a special meaning on the command line.
    pub(crate) fn input(mut self, name: &str, text: Option<String>) -> Self {
        self.words.extend(text.is_some().then(|| format!("--{name}=-")));
        self.input = text;
        self
    }

    /// Appends the positional arguments, which may start with a dash. This must come last.
    pub(crate) fn operands(mut self, values: impl IntoIterator<Item = String>) -> Self {
        self.words.push("--".to_owned());
        self.words.extend(values);
        self
    }
}
