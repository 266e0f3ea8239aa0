//! The names of columns and fields. Each says what its values are, so that the dashboard needn't recognize the words.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]

pub enum Label {
    /// The ID of a record.
    Id(&'static str),
    /// What a record is called, in text that's written for people.
    Title(&'static str),
    /// What a record is about, such as a path or a command. Every character matters.
    Subject(&'static str),
    /// The name of an agent.
    Agent(&'static str),
    /// Begins with the ID of another task.
    Task(&'static str),
    /// Ends with the ID of an approval.
    Approval(&'static str),
    /// Begins with the word for a state.
    Status(&'static str),
    Priority(&'static str),
    /// Other text that's written for people.
    Prose(&'static str),
    /// Only useful as an argument of a command, so `top` and the dashboard leave it out.
    Argument(&'static str),
    /// Says nothing that the dashboard's buttons don't.
    Implied(&'static str),
    Plain(&'static str),
}

impl Label {
    pub fn name(self) -> &'static str {
        match self {
            Self::Id(name)
            | Self::Title(name)
            | Self::Subject(name)
            | Self::Agent(name)
            | Self::Task(name)
            | Self::Approval(name)
            | Self::Status(name)
            | Self::Priority(name)
            | Self::Prose(name)
            | Self::Argument(name)
            | Self::Implied(name)
            | Self::Plain(name) => name,
        }
    }

    pub fn is_title(self) -> bool {
        matches!(self, Self::Title(_) | Self::Subject(_))
    }
}

impl From<&'static str> for Label {
    fn from(name: &'static str) -> Self {
        Self::Plain(name)
    }
}
