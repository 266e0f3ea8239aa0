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
            "mise" | "dotenv" => return Self::from_words(&words[words.iter().position(|word| word == "--")? + 1..]),
            "nix" if words.iter().any(|word| word == "develop" || word == "shell") => {
                let option = words.iter().position(|word| word == "-c" || word == "--command")?;
                return Self::from_words(&words[option + 1..]);
            }
            "nix-shell" => {
                let option = words.iter().position(|word| word == "--run" || word == "--command")?;
                return Self::from_words(&["sh", "-c", words.get(option + 1)?]);
            }
            // `uv tool run` takes the same options as `uv run`.
            "uv" if words.first().is_some_and(|first| first == "tool") => {
                return Some(Self {
                    program: self.program.clone(),
                    arguments: words[1..].to_vec(),
                    dir: self.dir.clone(),
                });
            }
            program if program == "py" || program.starts_with("python") => {
                // `-m` ends Python's own options, so the module is the first operand.
                let arguments = Arguments::parse(words, &Syntax::new("+W:X:", ""));
                return Self::from_words(&arguments.operands).filter(|_| arguments.has("-m"));
            }
            _ => {}
        }

        let wrapper = WRAPPERS
            .iter()
            .find(|wrapper| wrapper.names.contains(&self.program.as_str()))?;
        let outer = Arguments::parse(words, &wrapper.syntax);
        if self.program == "command" && outer.has("-v -V") {
            return None;
        }

        // More options may follow a subcommand.
        let inner = match outer.operands.split_first()? {
            _ if wrapper.subcommands.is_empty() => None,
            (first, rest) if wrapper.subcommands.contains(first) => Some(Arguments::parse(rest, &wrapper.syntax)),
            _ => return None,
        };
        let arguments = inner.as_ref().unwrap_or(&outer);

        let operands = arguments.operands.iter().copied().skip(wrapper.own_operands);
        let mut command: Vec<&str> = operands.skip_while(|word| split_assignment(word).is_some()).collect();
        if self.program == "flock" && command.first() == Some(&"-c") {
            command.insert(0, "sh");
        }

        let mut call = Self::from_words(&command)?;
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

        let placeholder = if placeholder.is_empty() { "{}" } else { placeholder };
        for argument in &mut self.arguments {
            *argument = argument.replace(placeholder, &UNKNOWN.to_string());
        }
    }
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
