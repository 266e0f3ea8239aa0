//! Walks through a command line, tracking the shell's state and collecting the effects of each command.

use crate::effects::{Effects, RepoCommand};
use crate::expansion::{Scope, ShellEnv};
use crate::input::read_stdin;
use crate::patch::patched_files;
use crate::programs::arguments::Arguments;
use crate::programs::wrappers::{Call, find_call};
use crate::programs::{git, writers};
use crate::syntax::word::{Word, escape, split_assignment, unescape};
use crate::syntax::{Command, Dialect, MAX_SCRIPT_DEPTH, Token};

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
    let mut effects = Effects::default();
    let mut interpreter = Interpreter {
        scope: Scope::new(env),
        effects: &mut effects,
        depth: 0,
    };
    interpreter.visit_script(command, dialect);

    effects.files.sort();
    effects.files.dedup();
    effects
}

/// Stands in for one shell process.
struct Interpreter<'a> {
    scope: Scope<'a>,
    effects: &'a mut Effects,
    /// How many levels of `sh -c` or `eval` surround the script.
    depth: usize,
}

impl Interpreter<'_> {
    fn visit_script(&mut self, script: &str, dialect: Dialect) {
        let mut outer_scopes = Vec::new();

        for token in dialect.tokenize(script) {
            match token {
                Token::Command(command) => self.visit_command(&command),
                Token::Background => self.effects.runs_in_background = true,
                Token::SubshellStart => outer_scopes.push(self.scope.clone()),
                Token::SubshellEnd => {
                    if let Some(outer) = outer_scopes.pop() {
                        self.scope = outer;
                    }
                }
            }
        }
    }

    /// Visits a script with a copy of the scope, so that its variables and directory changes don't leak out.
    fn visit_nested_script(&mut self, script: &str, dialect: Dialect) {
        if self.depth >= MAX_SCRIPT_DEPTH {
            tracing::debug!("skipping a script that's nested too deeply");
            return;
        }

        let mut nested = Interpreter {
            scope: self.scope.clone(),
            effects: self.effects,
            depth: self.depth + 1,
        };
        nested.visit_script(script, dialect);
    }

    fn visit_command(&mut self, command: &Command) {
        // Inside `[[ … ]]`, `>` is a comparison rather than a redirection.
        if command.words.first().is_some_and(|word| word == "[[") {
            return;
        }

        let redirected = self.scope.expand_to_paths(&command.output_files);
        self.effects.files.extend(redirected);

        let words = self.apply_assignments(&command.words);
        if let Some(call) = find_call(words) {
            self.visit_call(&call, command);
        }
    }

    /// Applies the leading `NAME=value` words, and returns the words after them.
    fn apply_assignments<'w>(&mut self, mut words: &'w [Word]) -> &'w [Word] {
        while let Some((first, rest)) = words.split_first()
            && let Some((name, value)) = split_assignment(first)
        {
            let values = self.scope.expand(value).iter().map(|value| escape(value)).collect();
            self.scope.set_variable(name.to_owned(), values);
            words = rest;
        }
        words
    }

    fn visit_call(&mut self, call: &Call<'_>, command: &Command) {
        if let Some(dialect) = Dialect::for_shell(&call.program) {
            // Without a script among its arguments, a shell runs its stdin, such as a here-document.
            let script = dialect
                .find_inline_script(call.arguments)
                .unwrap_or_else(|| read_stdin(command, &self.scope));
            self.visit_nested_script(&script, dialect);
            return;
        }

        let arguments = Arguments::expand(call.arguments, &self.scope);
        match call.program.as_str() {
            "cd" => self.change_dir(&arguments),
            "pushd" => {
                self.scope.push_dir();
                self.change_dir(&arguments);
            }
            "popd" => self.scope.pop_dir(),
            "for" | "select" => self.bind_loop_variable(&arguments),
            "read" => self.forget_variables(&arguments),
            "eval" => self.visit_nested_script(&arguments.operand_values().join(" "), Dialect::Sh),
            "git" => git::add_effects(&arguments, command, &self.scope, self.effects),
            "gh" => self.visit_gh(&arguments),
            "apply_patch" | "patch" => {
                self.add_patched_files(&arguments, command);
                self.add_written_files(&call.program, &arguments);
            }
            program => self.add_written_files(program, &arguments),
        }
    }

    fn change_dir(&mut self, arguments: &Arguments) {
        let operands = arguments.operands();
        let target = operands.first().map_or("~", |operand| operand.word.as_str());

        let cwd = match self.scope.expand(target).as_slice() {
            [dir] if dir != "-" => self.scope.resolve_path(dir),
            _ => None,
        };
        if cwd.is_none() {
            tracing::debug!("can't tell which directory the command changes to; ignoring relative paths after it");
        }
        self.scope.set_cwd(cwd);
    }

    /// Gives the variable of `for NAME in WORDS` all of its values at once.
    fn bind_loop_variable(&mut self, arguments: &Arguments) {
        let operands = arguments.operands();
        let Some((variable, rest)) = operands.split_first() else {
            return;
        };

        // Skip the `in`.
        let items = rest.iter().skip(1);
        let values = items.flat_map(|item| &item.values).map(|value| escape(value)).collect();
        self.scope.set_variable(unescape(&variable.word), values);
    }

    /// Marks the variables of `read NAME…` as unknown.
    fn forget_variables(&mut self, arguments: &Arguments) {
        for name in arguments.operands() {
            self.scope.set_variable(unescape(&name.word), Vec::new());
        }
    }

    fn visit_gh(&mut self, arguments: &Arguments) {
        let operands = arguments.operands();
        let subcommand = operands.iter().take(2).flat_map(|operand| &operand.values);

        if subcommand.eq(["pr", "checkout"])
            && let Some(dir) = self.scope.resolve_path(".")
        {
            let command = "gh pr checkout".to_owned();
            self.effects.tree_wide.push(RepoCommand { dir, command });
        }
    }

    /// Adds the files of a patch that's on stdin or in an argument, either literally or through a variable.
    fn add_patched_files(&mut self, arguments: &Arguments, command: &Command) {
        let mut patches = arguments.operand_values();
        patches.extend(arguments.operands().iter().map(|operand| unescape(&operand.word)));
        patches.push(read_stdin(command, &self.scope));

        let files = patches.iter().flat_map(|patch| patched_files(patch));
        let paths = files.filter_map(|file| self.scope.resolve_path(&file));
        self.effects.files.extend(paths);
    }

    fn add_written_files(&mut self, program: &str, arguments: &Arguments) {
        let files = writers::written_files(program, arguments, &self.scope);
        self.effects.files.extend(files);
    }
}
