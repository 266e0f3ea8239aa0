//! The syntax tree of a command line. It only keeps what determines which files are written.

use std::cell::OnceCell;
use std::rc::Rc;

use super::word::Word;

/// How deeply substitutions, groups and loops may be nested. This keeps recursion from overflowing the stack.
pub(super) const MAX_NESTING: usize = 24;

/// A parsed command line.
#[derive(Debug)]
pub(crate) struct Script {
    pub(crate) nodes: Vec<Node>,
    /// Whether something was nested too deeply. Its commands are in the tree, but not its structure.
    pub(crate) is_flattened: bool,
}

/// One step of a script.
#[derive(Debug)]
pub(crate) enum Node {
    Command(Command),
    /// Assigns a list of words to a variable.
    Array {
        name: String,
        items: Vec<Word>,
    },
    /// Steps whose variables and directory changes don't outlive them.
    Subshell(Vec<Node>),
    /// Steps that may or may not run.
    Branch(Vec<Node>),
    /// Steps that run once for each item.
    For {
        variable: String,
        items: Vec<Word>,
        body: Vec<Node>,
    },
    /// Steps that run an unknown number of times.
    While(Vec<Node>),
    /// Defines a function.
    Function(Rc<Function>),
    /// The previous step runs in the background.
    Background,
    /// The end of the steps that `&&` joins to a `cd`. If it has failed, the script resumes here.
    Resume,
}

/// Steps that run wherever their name is used as a command.
#[derive(Debug)]
pub(crate) struct Function {
    pub(crate) name: String,
    pub(crate) body: Vec<Node>,
}

/// A simple command and its redirections.
#[derive(Debug, Default)]
pub(crate) struct Command {
    /// Variable assignments, the program and its arguments.
    pub(crate) words: Vec<Word>,
    /// The files that its output replaces.
    pub(crate) output_files: Vec<Word>,
    /// The files that its output is added to.
    pub(crate) appended_files: Vec<Word>,
    /// What it reads as stdin.
    pub(crate) inputs: Vec<Input>,
    /// Whether `&&` or `||` follows, so that the script doesn't simply carry on if it fails.
    pub(crate) is_checked: bool,
}

/// A source of a command's stdin.
#[derive(Debug)]
pub(crate) enum Input {
    File(Word),
    Text(Word),
    /// The body only starts on the next line, so it's filled in after the command has been parsed.
    HereDocument(Rc<OnceCell<Word>>),
}
