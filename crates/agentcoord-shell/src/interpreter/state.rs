//! What the interpreter keeps track of while it walks through a command line.

use std::collections::{HashMap, HashSet};
use std::rc::Rc;

use crate::effects::Effects;
use crate::expansion::{Budget, Scope};
use crate::syntax::Function;

/// The states that the shell may be in, depending on which branches it has taken. The last one has taken them all.
pub(super) type Scopes<'a> = Vec<Scope<'a>>;

pub(super) struct Interpreter<'a> {
    pub(super) budget: &'a Budget,
    pub(super) effects: Effects,
    /// How many levels of `sh -c`, `eval` or function calls surround the script.
    pub(super) script_depth: usize,
    /// Until a program other than a mere reader has run, the directories are exactly as we see them.
    pub(super) has_run_program: bool,
    /// Whether a program such as `mkdir` has run. From then on, every `cd` is expected to succeed.
    pub(super) has_made_dirs: bool,
    /// How many entries at the start of `effects.removed_dirs` were followed by a program that may have created them
    /// again. The others are certainly gone.
    pub(super) doubtful_removals: usize,
    pub(super) deferred: Deferred<'a>,
}

/// The functions and traps that the script has defined.
#[derive(Default)]
pub(super) struct Deferred<'a> {
    /// Every definition of each name, since a branch may decide which one applies.
    pub(super) functions: HashMap<String, Vec<Rc<Function>>>,
    /// Each function with the state that it was defined in.
    pub(super) definitions: Vec<(Rc<Function>, Scope<'a>)>,
    pub(super) called: HashSet<String>,
    /// The scripts that the current shell and its ancestors run when they exit.
    pub(super) traps: Vec<String>,
}
