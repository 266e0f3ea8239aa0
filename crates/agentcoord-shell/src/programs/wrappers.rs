//! Finds the program that a command really runs, behind prefixes such as `sudo` or `npx`.

use agentcoord_system::programs;

use super::options::{Arguments, Syntax};
use crate::syntax::word::{UNKNOWN, split_assignment};

/// How many wrappers in a row are followed.
const MAX_WRAPPERS: usize = 8;

/// A group of programs that run the command in their operands.
struct Wrapper {
    names: &'static [&'static str],
    /// The first operand must be one of these, as in `uv run`. If this is empty, there's no subcommand.
    subcommands: &'static [&'static str],
    syntax: Syntax,
    /// How many operands come before the command, like the duration of `timeout`.
    own_operands: usize,
    /// The options that name the directory in which the command runs.
    dir_options: &'static str,
}

/// Builds a plain wrapper. `short` and `long` list its options in the notation of [`Syntax`].
const fn wrapper(names: &'static [&'static str], short: &'static str, long: &'static str) -> Wrapper {
    Wrapper {
        names,
        subcommands: &[],
        syntax: Syntax::new(short, long),
        own_operands: 0,
        dir_options: "",
    }
}

#[rustfmt::skip]
const WRAPPERS: &[Wrapper] = &[
    wrapper(&["builtin", "busybox", "chronic", "command", "coproc", "cross-env", "noglob", "nohup", "setsid"], "+", ""),
    wrapper(&["caffeinate"], "+t:w:", ""),
    wrapper(&["exec"], "+a:", ""),
    wrapper(&["ionice"], "+c:n:", "class= classdata="),
    wrapper(&["nice"], "+n:", "adjustment="),
    wrapper(&["parallel"], "+j:n:I:", "jobs="),
    wrapper(&["stdbuf"], "+i:o:e:", "input= output= error="),
    wrapper(&["time"], "+f:o:", "format= output="),
    wrapper(&["watch"], "+n:", "interval="),
    wrapper(&["xargs"], "+a:d:E:I:J:L:n:P:s:i::l::", "arg-file= delimiter= max-args= max-procs="),
    wrapper(&["xvfb-run"], "+e:f:n:s:w:", "server-args= server-num="),
    Wrapper { dir_options: "-C --chdir", ..wrapper(&["env"], "+u:C:P:", "unset= chdir=") },
    Wrapper { dir_options: "-D --chdir", ..wrapper(&["sudo", "doas"], "+u:g:p:C:D:T:", "user= group= chdir=") },
    Wrapper { own_operands: 1, ..wrapper(&["timeout", "gtimeout"], "+k:s:", "kill-after= signal=") },
    Wrapper { own_operands: 1, ..wrapper(&["flock"], "+w:E:", "timeout= wait= conflict-exit-code=") },
    Wrapper { own_operands: 1, ..wrapper(&["taskset"], "+", "") },

    // These run tools that a package manager has installed.
    wrapper(&["npx", "bunx", "pnpx", "corepack"], "+p:w:", "package= workspace="),
    wrapper(&["uvx"], "+p:", "from= with= python="),
    Wrapper {
        subcommands: &["exec", "dlx", "x"],
        dir_options: "-C --dir --cwd",
        ..wrapper(&["npm", "pnpm", "yarn", "bun"], "+C:F:", "dir= cwd= filter= package= prefix= workspace=")
    },
    Wrapper {
        subcommands: &["run"],
        dir_options: "--directory",
        ..wrapper(
            &["uv", "poetry", "pipenv", "pipx", "pdm", "hatch", "rye", "pixi", "conda", "coverage"],
            "+e:n:p:",
            "directory= env-file= extra= from= group= index= name= no-group= only-group= package= project= python= rcfile= \
             source= with= with-editable= with-requirements=",
        )
    },
    Wrapper { subcommands: &["exec"], ..wrapper(&["bundle", "composer"], "+", "") },
    Wrapper { subcommands: &["exec"], own_operands: 1, ..wrapper(&["direnv"], "+", "") },
    Wrapper { subcommands: &["run"], own_operands: 1, ..wrapper(&["rustup"], "+", "") },
];

/// A program and its arguments.
pub(crate) struct Call {
    /// The program's name, without its directory.
    pub(crate) program: String,
    pub(crate) arguments: Vec<String>,
    /// The directory that a wrapper runs it in.
    pub(crate) dir: Option<String>,
}

impl Call {
    pub(crate) fn from_words(words: &[impl AsRef<str>]) -> Option<Self> {
        let (program, arguments) = words.split_first()?;

        Some(Self {
            program: programs::name(program.as_ref()),
            arguments: arguments.iter().map(|word| word.as_ref().to_owned()).collect(),
            dir: None,
        })
    }

    /// Returns the call that this one wraps, if any.
    fn unwrap_once(&self) -> Option<Self> {
        let words = self.arguments.as_slice();

        match self.program.as_str() {
            "mise" | "dotenv" => Self::from_words(words_after(words, &["--"])?),
            "nix" if words.iter().any(|word| word == "develop" || word == "shell") => {
                Self::from_words(words_after(words, &["-c", "--command"])?)
            }
            "nix-shell" => {
                let script = words_after(words, &["--run", "--command"])?.first()?;
                Self::from_words(&["sh", "-c", script.as_str()])
            }
            // `uv tool run` takes the same options as `uv run`.
            "uv" if words.first().is_some_and(|first| first == "tool") => Some(Self {
                program: self.program.clone(),
                arguments: words[1..].to_vec(),
                dir: self.dir.clone(),
            }),
            program if program == "py" || program.starts_with("python") => self.unwrap_python_module(),
            _ => self.unwrap_listed_wrapper(),
        }
    }

    /// Returns the call to the module in `python -m MODULE`.
    fn unwrap_python_module(&self) -> Option<Self> {
        let arguments = Arguments::parse(&self.arguments, &Syntax::new("+W:X:", ""));
        if !arguments.has("-m") {
            return None;
        }

        // `-m` ends Python's own options, so the module is the first operand.
        Self::from_words(&arguments.operands)
    }

    /// Returns the call that this one wraps, if its program is in [`WRAPPERS`].
    fn unwrap_listed_wrapper(&self) -> Option<Self> {
        let wrapper = WRAPPERS
            .iter()
            .find(|wrapper| wrapper.names.contains(&self.program.as_str()))?;
        let outer = Arguments::parse(&self.arguments, &wrapper.syntax);
        // `command -v` only looks a program up.
        if self.program == "command" && outer.has("-v -V") {
            return None;
        }

        // More options may follow a subcommand, as in `uv --quiet run --directory app pytest`.
        let after_subcommand;
        let arguments = if wrapper.subcommands.is_empty() {
            &outer
        } else {
            let (subcommand, rest) = outer.operands.split_first()?;
            if !wrapper.subcommands.contains(subcommand) {
                return None;
            }
            after_subcommand = Arguments::parse(rest, &wrapper.syntax);
            &after_subcommand
        };

        // Assignments may come before the command, as in `env CI=1 make`.
        let operands = arguments.operands.iter().copied().skip(wrapper.own_operands);
        let mut command: Vec<&str> = operands.skip_while(|word| split_assignment(word).is_some()).collect();
        // `flock FILE -c SCRIPT` runs the script in a shell.
        if self.program == "flock" && command.first() == Some(&"-c") {
            command.insert(0, "sh");
        }

        let mut call = Self::from_words(&command)?;
        // The directory option that's closest to the command wins. Without one, an enclosing wrapper's still applies.
        let dir = arguments
            .value(wrapper.dir_options)
            .or(outer.value(wrapper.dir_options));
        call.dir = dir.map(str::to_owned).or_else(|| self.dir.clone());
        if matches!(self.program.as_str(), "xargs" | "parallel") {
            call.add_unknown_arguments(arguments.value("-I -J -i"));
        }
        Some(call)
    }

    /// Accounts for arguments that come from stdin. They replace `placeholder`, or else they're appended.
    fn add_unknown_arguments(&mut self, placeholder: Option<&str>) {
        let Some(placeholder) = placeholder else {
            return self.arguments.push(UNKNOWN.into());
        };

        // A bare `xargs -i` uses the default placeholder.
        let placeholder = if placeholder.is_empty() { "{}" } else { placeholder };
        for argument in &mut self.arguments {
            *argument = argument.replace(placeholder, &UNKNOWN.to_string());
        }
    }
}

/// Returns the words after the first one that's among `markers`.
fn words_after<'a>(words: &'a [String], markers: &[&str]) -> Option<&'a [String]> {
    let index = words.iter().position(|word| markers.contains(&word.as_str()))?;
    Some(&words[index + 1..])
}

/// Lists the calls in a command's words, from the outermost wrapper to the program that does the work.
pub(crate) fn list_calls(words: &[String]) -> impl Iterator<Item = Call> {
    std::iter::successors(Call::from_words(words), Call::unwrap_once).take(MAX_WRAPPERS + 1)
}

/// Finds the program that does the work. Behind too many wrappers, it's unknown.
pub(crate) fn find_call(words: &[String]) -> Option<Call> {
    let (index, mut call) = list_calls(words).enumerate().last()?;
    if index == MAX_WRAPPERS {
        call.program = UNKNOWN.into();
    }
    Some(call)
}
