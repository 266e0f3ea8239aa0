//! Follows code that runs later than where it's written: functions and traps.

use std::rc::Rc;

use super::state::{Interpreter, Scopes};
use crate::builtins::apply_assignments;
use crate::effects::Doubt;
use crate::expansion::{Budget, Scope};
use crate::programs::options::{Arguments, Syntax};
use crate::syntax::word::Word;
use crate::syntax::{Dialect, Function, MAX_SCRIPT_DEPTH, Node};

impl<'a> Interpreter<'a> {
    pub(super) fn define_function(&mut self, function: &Rc<Function>, scope: Scope<'a>) {
        let versions = self.deferred.functions.entry(function.name.clone()).or_default();
        if !versions.last().is_some_and(|last| Rc::ptr_eq(last, function)) {
            versions.push(Rc::clone(function));
        }
        self.deferred.definitions.push((Rc::clone(function), scope));
    }

    /// Returns the states that the function may leave the shell in. There are none if `name` isn't a function.
    pub(super) fn call_function(&mut self, name: &str, assignments: &[Word], scope: &Scope<'a>) -> Scopes<'a> {
        let mut outcomes = Vec::new();
        let Some(versions) = self.deferred.functions.get(name) else {
            return outcomes;
        };
        if self.script_depth > MAX_SCRIPT_DEPTH {
            self.budget.raise_doubt(Doubt::TooComplex);
            return outcomes;
        }
        if !self.budget.try_spend(versions.len() * Budget::WORD_COST) {
            return outcomes;
        }

        self.script_depth += 1;
        for function in versions.clone() {
            let mut scopes = vec![scope.clone()];
            apply_assignments(assignments, &mut scopes[0]);
            self.visit_nodes(&function.body, &mut scopes);
            outcomes.extend(scopes);
        }
        self.script_depth -= 1;

        self.deferred.called.insert(name.to_owned());
        outcomes
    }

    /// A function may be called in ways that we can't see, so it then counts as running where it's defined.
    pub(super) fn visit_uncalled_functions(&mut self) {
        while let Some((function, scope)) = self.deferred.definitions.pop() {
            if !self.deferred.called.contains(&function.name) {
                self.visit_subshell(&function.body, scope);
            }
        }
    }

    /// Records the script in the arguments of `trap`. Whatever the signal, it counts as running on exit.
    pub(super) fn set_trap(&mut self, words: &[String]) {
        let arguments = Arguments::parse(words, &Syntax::new("+", ""));
        if let [script, _signal, ..] = arguments.operands.as_slice()
            && *script != "-"
            && !arguments.has("-l -p")
        {
            self.deferred.traps.push((*script).to_owned());
        }
    }

    /// Visits a script that has a shell to itself, and then the traps that it has set.
    pub(super) fn visit_shell(&mut self, text: &str, dialect: Dialect, scope: Scope<'a>) {
        let outer_traps = self.deferred.traps.len();
        let scopes = self.visit_script(text, dialect, scope);
        self.run_traps(outer_traps, &scopes);
    }

    pub(super) fn visit_subshell(&mut self, body: &[Node], scope: Scope<'a>) {
        let outer_traps = self.deferred.traps.len();
        let mut scopes = vec![scope];
        self.visit_nodes(body, &mut scopes);
        self.run_traps(outer_traps, &scopes);
    }

    fn run_traps(&mut self, outer_traps: usize, scopes: &[Scope<'a>]) {
        self.script_depth += 1;
        for script in self.deferred.traps.split_off(outer_traps) {
            for scope in scopes {
                if self.budget.try_spend(script.len() + Budget::WORD_COST) {
                    self.visit_shell(&script, Dialect::Sh, scope.clone());
                }
            }
        }
        self.script_depth -= 1;
    }
}
