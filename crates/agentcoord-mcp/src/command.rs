//! A command line of `agentcoord`, built from the arguments of a tool.

/// A command of `agentcoord`: the words after the program, and its stdin.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Command {
    /// The words.
    pub words: Vec<String>,
    /// The text on stdin.
    pub input: Option<String>,
}

impl Command {
    /// Begins a command with its verb, such as `locks acquire`.
    #[must_use]
    pub fn new(verb: &str) -> Self {
        Self {
            words: verb.split(' ').map(str::to_owned).collect(),
            input: None,
        }
    }

    /// Adds an option once for each of its values, which may be none. A value can begin with a dash.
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

    /// Adds an option with its value as a text on stdin, because the command line gives some texts another meaning.
    pub(crate) fn input(mut self, name: &str, text: Option<String>) -> Self {
        self.words.extend(text.is_some().then(|| format!("--{name}=-")));
        self.input = text;
        self
    }

    /// Ends the command with its operands, which can begin with a dash.
    pub(crate) fn operands(mut self, values: impl IntoIterator<Item = String>) -> Self {
        self.words.push("--".to_owned());
        self.words.extend(values);
        self
    }
}
