//! The shell's working directory and variables at one point in a command line.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use agentcoord_system::files::real;
use agentcoord_system::machine::HOME;
use agentcoord_system::programs::path_in_sh;

use super::braces::expand_braces;
use super::budget::Budget;
use super::env::ShellEnv;
use super::globs::expand_glob;
use super::listings::Listings;
use super::variables::{Splitting, Value, expand_variables};
use crate::effects::Doubt;
use crate::syntax::word::{CHECKOUT_ROOT, UNKNOWN, Word, unescape};

/// No system accepts a longer path.
const MAX_PATH_BYTES: usize = 4_096;

/// What resolving the links in a path takes from the budget.
const RESOLVE_COST: usize = 256;

/// The state that determines what a word expands to. It's cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct Scope<'a> {
    env: ShellEnv<'a>,
    budget: &'a Budget,
    /// All scopes share this, because a subshell's writes outlive it.
    listings: Rc<Listings>,
    state: Rc<State>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct State {
    /// `None` if it's unknown.
    cwd: Option<Rc<Path>>,
    /// The directories that `popd` returns to.
    dir_stack: Vec<Option<Rc<Path>>>,
    /// The directory that the shell is really in, if the `cd` that led to `cwd` is going to fail.
    resume_dir: Option<Rc<Path>>,
    /// The variables that the command line has set.
    variables: BTreeMap<Rc<str>, Value>,
}

impl PartialEq for Scope<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.state == other.state
    }
}

impl<'a> Scope<'a> {
    pub(crate) fn new(env: &ShellEnv<'a>, budget: &'a Budget) -> Self {
        let state = Rc::new(State {
            cwd: Some(env.cwd.into()),
            ..State::default()
        });
        Self {
            env: *env,
            budget,
            listings: Rc::default(),
            state,
        }
    }

    pub(crate) fn budget(&self) -> &'a Budget {
        self.budget
    }

    pub(crate) fn listings(&self) -> &Rc<Listings> {
        &self.listings
    }

    pub(crate) fn cwd(&self) -> Option<Rc<Path>> {
        self.state.cwd.clone()
    }

    /// Sets the directory that [`resume`](Self::resume) returns to, unless an earlier failure has set it.
    pub(crate) fn resume_later_in(&mut self, dir: Option<Rc<Path>>) {
        if self.state.resume_dir.is_none() {
            self.state_mut().resume_dir = dir;
        }
    }

    /// Undoes a `cd` that's going to fail, once the steps that depend on it are over.
    pub(crate) fn resume(&mut self) {
        if self.state.resume_dir.is_some() {
            let state = self.state_mut();
            state.cwd = state.resume_dir.take();
        }
    }

    /// Changes the working directory. `None` means that it's unknown from now on.
    pub(crate) fn set_cwd(&mut self, cwd: Option<PathBuf>) {
        self.state_mut().cwd = cwd.map(Rc::from);
    }

    /// Saves the working directory for [`pop_dir`](Self::pop_dir).
    pub(crate) fn push_dir(&mut self) {
        let state = self.state_mut();
        state.dir_stack.push(state.cwd.clone());
    }

    /// Returns to the last saved directory. If there's none, the working directory becomes unknown.
    pub(crate) fn pop_dir(&mut self) {
        let state = self.state_mut();
        state.cwd = state.dir_stack.pop().flatten();
    }

    /// Sets a variable. An ordinary one has a single item, and an array may have any number.
    pub(crate) fn set_variable(&mut self, name: &str, items: Vec<String>) {
        self.state_mut().variables.insert(name.into(), items.into());
    }

    pub(crate) fn forget_variable(&mut self, name: &str) {
        self.set_variable(name, vec![UNKNOWN.into()]);
    }

    /// Makes this scope stand for `other` too. Whatever differs between them becomes unknown.
    pub(crate) fn forget_differences(&mut self, other: &Self) {
        let ours = Rc::clone(&self.state);
        let theirs = &other.state;
        let entries = ours.variables.len() + theirs.variables.len();
        if !self.budget.try_spend(entries * Budget::WORD_COST) {
            return;
        }

        for name in ours.variables.keys().chain(theirs.variables.keys()) {
            if ours.variables.get(name) != theirs.variables.get(name) {
                self.forget_variable(name);
            }
        }
        if (&ours.cwd, &ours.dir_stack, &ours.resume_dir) != (&theirs.cwd, &theirs.dir_stack, &theirs.resume_dir) {
            let state = self.state_mut();
            state.cwd = None;
            state.dir_stack = Vec::new();
            state.resume_dir = None;
        }
    }

    /// Copies the state if another scope shares it. If that's too expensive, only the directory is kept.
    fn state_mut(&mut self) -> &mut State {
        let entries = self.state.variables.len() + self.state.dir_stack.len();
        let is_shared = Rc::strong_count(&self.state) > 1;

        if is_shared && !self.budget.try_spend(entries * Budget::WORD_COST) {
            self.state = Rc::new(State {
                cwd: self.state.cwd.clone(),
                ..State::default()
            });
        }
        Rc::make_mut(&mut self.state)
    }

    /// Returns the path that a program would open, or `None` if the name or the working directory is unknown.
    pub(crate) fn resolve_path(&self, name: &str) -> Option<PathBuf> {
        if name.contains(UNKNOWN) {
            return None;
        }

        let path = match (&self.state.cwd, path_in_sh(name)) {
            (Some(cwd), path) => cwd.join(path),
            (None, path) if path.is_absolute() => path,
            (None, _) => return None,
        };
        self.budget.spend(path.as_os_str().len());
        (path.as_os_str().len() <= MAX_PATH_BYTES).then_some(path)
    }

    /// Resolves a path that's about to be written. If it's unknown, the prediction is in doubt.
    pub(crate) fn resolve_target(&self, name: &str) -> Option<PathBuf> {
        // This isn't the working directory: no file has an empty name.
        if name.is_empty() {
            return None;
        }

        let path = self.resolve_path(name);
        if path.is_none() && !self.is_outside_project(name) {
            self.budget.raise_doubt(Doubt::UnknownTargets);
        }
        path
    }

    /// Returns whether the known start of a name, as in `/tmp/log.$$`, already leads away from the project.
    fn is_outside_project(&self, name: &str) -> bool {
        let Some((dir, name_start)) = split_known_start(name) else {
            return false;
        };
        let Some(dir) = self.resolve_links(&dir) else {
            return false;
        };
        let Some(project) = self.resolve_links(self.env.cwd) else {
            return false;
        };

        // For a project in `/src/shop`, `/src/sh$X` may still turn out to be the project, but `/src/log$X` can't.
        let may_lead_to_project = project
            .strip_prefix(&dir)
            .is_ok_and(|rest| rest.to_string_lossy().starts_with(name_start));
        if may_lead_to_project || dir.starts_with(&project) {
            return false;
        }

        // Any other checkout counts as part of the project too.
        agentcoord_git::find_root(&dir).is_none()
    }

    /// Returns `None` if the directory doesn't exist, or looking it up is too expensive.
    fn resolve_links(&self, dir: &Path) -> Option<PathBuf> {
        if !self.budget.try_spend(RESOLVE_COST) || !dir.is_dir() {
            return None;
        }
        real(dir).ok()
    }

    /// Returns the arguments that a program gets for a word. Parts of them may be [`UNKNOWN`].
    pub(crate) fn expand(&self, word: &str) -> Vec<String> {
        self.budget.spend(word.len() + Budget::WORD_COST);

        let splitting = if self.state.variables.contains_key("IFS") {
            Splitting::Unknown
        } else {
            Splitting::AtWhitespace
        };

        expand_braces(word, self.budget)
            .iter()
            .flat_map(|word| expand_variables(word, splitting, |name| self.lookup(name)))
            .flat_map(|word| expand_glob(&word, self.state.cwd.as_deref(), &self.listings, self.budget))
            .collect()
    }

    pub(crate) fn expand_all(&self, words: &[Word]) -> Vec<String> {
        words.iter().flat_map(|word| self.expand(word)).collect()
    }

    /// Expands only the variables in a word, as in an assignment or a here-document.
    pub(crate) fn expand_text(&self, word: &str) -> String {
        self.budget.spend(word.len() + Budget::WORD_COST);

        unescape(&expand_variables(word, Splitting::Never, |name| self.lookup(name)).join(" "))
    }

    /// Returns a variable's value, or `None` if it's unknown or too expensive to expand.
    fn lookup(&self, name: &str) -> Option<Value> {
        let value = match (self.state.variables.get(name), name) {
            (Some(value), _) => Rc::clone(value),
            (None, "PWD") => Rc::from([self.state.cwd.as_ref()?.to_string_lossy().into_owned()]),
            (None, CHECKOUT_ROOT) => {
                let cwd = self.resolve_links(self.state.cwd.as_ref()?)?;
                Rc::from([agentcoord_git::find_root(&cwd)?.to_string_lossy().into_owned()])
            }
            // Windows has another name for this variable.
            (None, "HOME") => Rc::from([(self.env.lookup_variable)(HOME)?]),
            (None, _) => Rc::from([(self.env.lookup_variable)(name)?]),
        };

        let pay = |item: &String| self.budget.try_spend(item.len() + Budget::WORD_COST);
        value.iter().all(pay).then_some(value)
    }
}

/// Splits what precedes the first unknown part of a name into an absolute directory and the start of an entry's name.
/// For `/tmp/log.$$`, these are `/tmp` and `log.`.
fn split_known_start(name: &str) -> Option<(PathBuf, &str)> {
    let (known, _) = name.split_once(UNKNOWN)?;
    let (dir, name_start) = known.rsplit_once('/')?;

    let dir = path_in_sh(dir);
    dir.is_absolute().then_some((dir, name_start))
}
