//! Walks through a command line, tracking the shell's state and collecting the effects of each command.

mod deferred;
mod state;

use std::mem;
use std::path::Path;
use std::rc::Rc;

use self::state::{Deferred, Interpreter, Scopes};
use crate::builtins::{apply_assignments, apply_builtin, apply_declaration};
use crate::effects::{Doubt, Effects};
use crate::expansion::{Budget, Scope, ShellEnv};
use crate::input::read_stdin;
use crate::programs;
use crate::programs::read_only::is_read_only;
use crate::programs::shells::{ScriptSource, find_script};
use crate::programs::wrappers::{Call, find_call};
use crate::summary::summarize;
use crate::syntax::word::{UNKNOWN, Word, split_assignment};
use crate::syntax::{Command, Dialect, MAX_SCRIPT_DEPTH, Node};

/// The most states that are tracked at once. Each branch that sets a variable or changes directory can double them.
const MAX_SCOPES: usize = 16;

/// The programs that commonly create a directory which the script then changes to.
const DIR_MAKERS: &[&str] = &["git", "mkdir", "mktemp"];

/// Programs that change something, but never create a directory.
const FILE_TOOLS: &[&str] = &["chmod", "kill", "rm", "rmdir", "sed", "sleep", "tee", "touch"];

/// Programs and git subcommands that commonly come before a `cd`, and never create a directory.
const READERS: &[&str] = &[
    "[", "cat", "echo", "grep", "head", "ls", "printf", "pwd", "set", "tail", "test", "true", "wc", "which",
];
const GIT_READERS: &[&str] = &["branch", "diff", "log", "rev-parse", "show", "status"];

/// Predicts what a command line will change.
///
/// ```
/// use std::path::Path;
///
/// use agentcoord_shell::{Dialect, ShellEnv, effects};
///
/// let env = ShellEnv::new(Path::new("project"), &|_name| None);
/// let predicted = effects("cd src && touch {a,b}.rs", Dialect::Sh, &env);
///
/// assert_eq!(predicted.files, [Path::new("project/src/a.rs"), Path::new("project/src/b.rs")]);
/// ```
pub fn effects(command: &str, dialect: Dialect, env: &ShellEnv<'_>) -> Effects {
    let budget = Budget::new(env);
    let mut interpreter = Interpreter {
        budget: &budget,
        effects: Effects::default(),
        script_depth: 0,
        has_run_program: false,
        has_made_dirs: false,
        doubtful_removals: 0,
        deferred: Deferred::default(),
    };
    interpreter.visit_shell(command, dialect, Scope::new(env, &budget));
    interpreter.visit_uncalled_functions();

    let mut effects = interpreter.effects;
    effects.doubt = budget.doubt();
    summarize(&mut effects);
    effects
}

impl<'a> Interpreter<'a> {
    fn visit_script(&mut self, text: &str, dialect: Dialect, scope: Scope<'a>) -> Scopes<'a> {
        let mut scopes = vec![scope];
        if self.script_depth > MAX_SCRIPT_DEPTH {
            self.budget.raise_doubt(Doubt::TooComplex);
            return scopes;
        }

        self.budget.spend(text.len());
        let script = dialect.parse(text);
        if script.is_flattened {
            self.budget.raise_doubt(Doubt::TooComplex);
        }

        self.script_depth += 1;
        self.visit_nodes(&script.nodes, &mut scopes);
        self.script_depth -= 1;
        scopes
    }

    /// Visits each node in every state that the shell may be in, and replaces `scopes` with the resulting states.
    fn visit_nodes(&mut self, nodes: &[Node], scopes: &mut Scopes<'a>) {
        for node in nodes {
            self.budget.spend(Budget::WORD_COST);

            // The last state is always followed. The others are dropped once the budget runs out.
            let before = mem::take(scopes);
            let last = before.len() - 1;
            for (index, scope) in before.into_iter().enumerate() {
                if index == last || self.budget.try_spend(Budget::WORD_COST) {
                    scopes.extend(self.visit_node(node, scope));
                }
            }
            self.merge_scopes(scopes);
        }
    }

    /// Removes duplicate states, and merges the earliest ones into one so that at most [`MAX_SCOPES`] remain.
    fn merge_scopes(&self, scopes: &mut Scopes<'a>) {
        // Work backwards, so that the last state, which has taken every branch, stays exact.
        for scope in mem::take(scopes).into_iter().rev() {
            if scopes.contains(&scope) {
                continue;
            }
            match scopes.get_mut(MAX_SCOPES - 1) {
                Some(catch_all) => catch_all.forget_differences(&scope),
                None => scopes.push(scope),
            }
        }
        scopes.reverse();
    }

    /// Returns the states that the shell may be in afterwards.
    fn visit_node(&mut self, node: &Node, mut scope: Scope<'a>) -> Scopes<'a> {
        match node {
            Node::Command(command) => {
                let known_files = self.effects.files.len();
                let listings = Rc::clone(scope.listings());
                let scopes = self.visit_command(command, scope);

                for file in &self.effects.files[known_files..] {
                    listings.record_write(file);
                }
                return scopes;
            }
            Node::For { variable, items, body } => return self.visit_for(variable, items, body, scope),
            Node::Branch(body) => return self.visit_optional(body, 1, scope),
            // The second round reveals the variables that change from one round to the next.
            Node::While(body) => return self.visit_optional(body, 2, scope),
            Node::Subshell(body) => self.visit_subshell(body, scope.clone()),
            Node::Function(function) => self.define_function(function, scope.clone()),
            Node::Array { name, items } => scope.set_variable(name, scope.expand_all(items)),
            Node::Background => self.effects.runs_in_background = true,
            Node::Resume => scope.resume(),
        }
        vec![scope]
    }

    /// Visits steps that run up to `rounds` times. Returns the states before the first round and after each one.
    fn visit_optional(&mut self, body: &[Node], rounds: usize, scope: Scope<'a>) -> Scopes<'a> {
        let mut outcomes = vec![scope.clone()];
        let mut scopes = vec![scope];

        for round in 0..rounds {
            if round == 0 || self.budget.try_spend(Budget::WORD_COST) {
                self.visit_nodes(body, &mut scopes);
                outcomes.extend(scopes.iter().cloned());
            }
        }
        outcomes
    }

    fn visit_for(&mut self, variable: &str, items: &[Word], body: &[Node], scope: Scope<'a>) -> Scopes<'a> {
        let items = scope.expand_all(items);
        let mut scopes = vec![scope];

        for (round, item) in items.iter().enumerate() {
            if round > 0 && !self.budget.try_spend(variable.len() + Budget::WORD_COST) {
                break;
            }

            for scope in &mut scopes {
                scope.set_variable(variable, vec![item.clone()]);
            }
            self.visit_nodes(body, &mut scopes);
        }
        scopes
    }

    fn visit_command(&mut self, command: &Command, mut scope: Scope<'a>) -> Scopes<'a> {
        let resolve = |words: &[Word]| {
            let names = scope.expand_all(words);
            Vec::from_iter(names.iter().filter_map(|name| scope.resolve_target(name)))
        };
        self.effects.add_overwritten(resolve(&command.output_files));
        self.effects.files.extend(resolve(&command.appended_files));

        let assignment_count = command.words.iter().map_while(|word| split_assignment(word)).count();
        let (assignments, words) = command.words.split_at(assignment_count);
        if words.is_empty() {
            apply_assignments(assignments, &mut scope);
            return vec![scope];
        }
        if apply_declaration(words, &mut scope) {
            return vec![scope];
        }

        let words = scope.expand_all(words);
        let Some(call) = find_call(&words) else {
            return vec![scope];
        };
        if call.program == "trap" {
            self.set_trap(&call.arguments);
            return vec![scope];
        }
        if call.program == "eval" {
            return self.visit_script(&call.arguments.join(" "), Dialect::Sh, scope);
        }

        // A function may not be defined here, or its changes may be local, so the name counts as a program too.
        let function_outcomes = self.call_function(&words[0], assignments, &scope);

        let was_builtin = self.visit_builtin(&call, command, &mut scope);
        if !was_builtin {
            // Assignments before a program only apply to that program, and not even to its arguments.
            let mut program_scope = scope.clone();
            apply_assignments(assignments, &mut program_scope);
            self.visit_program(&call, command, program_scope);
        }
        [vec![scope], function_outcomes].concat()
    }

    /// Applies a builtin that changes the directory or variables, such as `cd`. Returns whether the call is one.
    fn visit_builtin(&self, call: &Call, command: &Command, scope: &mut Scope<'a>) -> bool {
        let previous_dir = scope.cwd();

        // After `cd DIR &&`, the rest only runs if it has succeeded.
        let can_enter = |dir: &Path| command.is_checked || self.predict_cd_succeeds(dir);
        if !apply_builtin(&call.program, &call.arguments, can_enter, scope) {
            return false;
        }

        // If the directory is missing and nothing can have created it, the `cd` is bound to fail. In `cd gone && a; b`,
        // `b` then runs in the previous directory.
        if !self.has_run_program && scope.cwd().is_some_and(|dir| !dir.is_dir()) {
            scope.resume_later_in(previous_dir);
        }
        true
    }

    /// Predicts whether a directory will exist at this point. If it doesn't, the script carries on in the wrong one.
    /// Raises a doubt if the answer depends on what an earlier program has done.
    fn predict_cd_succeeds(&self, dir: &Path) -> bool {
        let last_removal = self.find_last_removal(dir);
        if self.has_made_dirs {
            return true;
        }
        if dir.is_dir() && last_removal.is_none() {
            return true;
        }

        // The directory is missing, so only an earlier program could have created it.
        if !self.has_run_program {
            return false;
        }
        self.budget.raise_doubt(Doubt::UnknownTargets);

        // Assume that one has, unless the directory was removed after the last program that could have.
        last_removal.is_none_or(|index| index < self.doubtful_removals)
    }

    /// Returns the last index in `effects.removed_dirs` that covers `dir`. Finds nothing if the search is too
    /// expensive.
    fn find_last_removal(&self, dir: &Path) -> Option<usize> {
        let removed = &self.effects.removed_dirs;
        if !self.budget.try_spend(removed.len()) {
            return None;
        }
        removed.iter().rposition(|gone| dir.starts_with(gone))
    }

    fn visit_program(&mut self, call: &Call, command: &Command, mut scope: Scope<'a>) {
        if let Some(dir) = &call.dir {
            scope.set_cwd(scope.resolve_path(dir));
        }
        if call.program.contains(UNKNOWN) {
            self.budget.raise_doubt(Doubt::UnknownTargets);
        }

        let may_create_dirs = !is_reader(call) && !FILE_TOOLS.contains(&call.program.as_str());
        if may_create_dirs {
            self.doubtful_removals = self.effects.removed_dirs.len();
        }

        if !is_read_only(call) {
            self.effects.may_write_anything = true;
            self.effects.work_dirs.extend(scope.cwd().map(|dir| dir.to_path_buf()));
        }

        if let Some(dialect) = Dialect::for_shell(&call.program) {
            let script = match find_script(dialect, &call.arguments) {
                ScriptSource::Inline(script) => script,
                ScriptSource::Stdin => read_stdin(command, &scope),
                ScriptSource::File => String::new(),
            };
            self.visit_shell(&script, dialect, scope);
        } else {
            programs::add_effects(call, command, &scope, &mut self.effects);
        }

        if !is_reader(call) {
            self.has_run_program = true;
            self.has_made_dirs |= DIR_MAKERS.contains(&call.program.as_str());
        }
    }
}

fn is_reader(call: &Call) -> bool {
    match (call.program.as_str(), call.arguments.first()) {
        ("git", Some(subcommand)) => GIT_READERS.contains(&subcommand.as_str()),
        (program, _) => READERS.contains(&program),
    }
}
