//! The table of build tools and test runners.

use crate::programs::options::Syntax;

/// Options that make any tool finish immediately, or never.
pub(super) const LIGHT_OPTIONS: &[&str] = &[
    "--help",
    "-h",
    "--version",
    "--list",
    "--dry-run",
    "--watch",
    "--watchAll",
];

/// A group of tools that are called alike.
pub(super) struct BuildTool {
    pub(super) names: &'static [&'static str],
    pub(super) tasks: Tasks,
    pub(super) syntax: Syntax,
    /// More options that make it finish immediately, or never. The same letter means other things to other tools.
    pub(super) light_flags: &'static str,
    /// The same, for options with a single dash and several letters.
    pub(super) light_words: &'static [&'static str],
}

/// How a tool's operands say what it does.
#[derive(Clone, Copy)]
pub(super) enum Tasks {
    /// It's heavy unless it's given one of these subcommands.
    Always { except: &'static [&'static str] },
    /// It's heavy if it's given this option.
    Option(&'static str),
    /// The first operand after any `prefixes` is a subcommand.
    Subcommand {
        prefixes: &'static [&'static str],
        heavy: &'static [&'static str],
    },
    /// The operands are targets, which are heavy unless their names say otherwise.
    Targets,
    /// The operands are tasks that run in order, or their arguments. A heavy one counts unless a server comes first.
    Recipes,
    /// The first `max_operands` operands and the values of `options` are tasks, which are heavy if their names say so.
    Named { options: &'static str, max_operands: usize },
    /// The first operand is a script or an installed tool. The rest are its arguments.
    Script,
}

const ALWAYS: Tasks = Tasks::Always { except: &[] };
const NAMED: Tasks = Tasks::Named {
    options: "",
    max_operands: usize::MAX,
};

const fn subcommands(heavy: &'static [&'static str]) -> Tasks {
    Tasks::Subcommand { prefixes: &[], heavy }
}

const fn tool(names: &'static [&'static str], tasks: Tasks, short: &'static str, long: &'static str) -> BuildTool {
    BuildTool {
        names,
        tasks,
        syntax: Syntax::new(short, long),
        light_flags: "",
        light_words: &[],
    }
}

impl BuildTool {
    const fn light_with(self, light_flags: &'static str) -> Self {
        Self { light_flags, ..self }
    }

    const fn light_with_words(self, light_words: &'static [&'static str]) -> Self {
        Self { light_words, ..self }
    }
}

#[rustfmt::skip]
pub(super) const BUILD_TOOLS: &[BuildTool] = &[
    // Rust, Go and other compiled languages
    tool(
        &["cargo", "cross"],
        subcommands(&[
            "b", "bench", "build", "c", "check", "clippy", "doc", "hack", "install", "llvm-cov", "miri", "mutants",
            "nextest", "t", "tarpaulin", "test",
        ]),
        "C:Z:",
        "color= config=",
    ),
    tool(&["go"], subcommands(&["build", "install", "test", "vet"]), "+C:", ""),
    tool(&["golangci-lint"], subcommands(&["run"]), "c:", ""),
    tool(&["dotnet", "swift", "mix", "stack", "cabal", "zig", "dune", "meson", "flutter", "dart", "nix", "lein"],
        subcommands(&["build", "compile", "publish", "runtest", "test"]), "", "").light_with("--file-watch"),
    tool(&["bazel", "bazelisk", "buck2"], subcommands(&["build", "coverage", "test"]), "", ""),
    tool(&["cmake"], Tasks::Option("--build"), "", ""),
    tool(&["xcodebuild", "msbuild", "ctest"], ALWAYS, "", "").light_with_words(&["-list", "-version", "-N"]),
    tool(
        &["docker", "podman", "docker-compose"],
        Tasks::Subcommand { prefixes: &["buildx", "compose", "image"], heavy: &["bake", "build"] },
        "c:f:H:p:",
        "context= file= host= profile= project-name=",
    ),

    // Task runners
    tool(&["make", "gmake"], Tasks::Targets, "C:f:I:j::l::o:O::W:", "directory= file=").light_with("-n -q -v --just-print"),
    tool(&["ninja"], Tasks::Always { except: &["clean", "help"] }, "C:d:f:j:k:l:t:", "").light_with("-n -t"),
    tool(&["just", "task", "mise", "rake", "rails", "xtask"], Tasks::Recipes, "d:f:", "justfile="),

    // The JVM
    tool(
        &["gradle", "gradlew"],
        NAMED,
        "b:D:g:I:p:P:x:",
        "args= configuration= console= exclude-task= project-dir= task= tests=",
    ).light_with("-m -t --continuous"),
    // `l:` also covers `-pl MODULE`.
    tool(&["mvn", "mvnw", "mvnd"], NAMED, "D:f:l:P:s:T:", "activate-profiles= define= file= projects= settings="),
    tool(&["sbt", "mill", "ant"], NAMED, "D:", ""),

    // JavaScript
    tool(&["npm"], Tasks::Script, "w:", "loglevel= prefix= workspace="),
    tool(&["pnpm", "yarn", "bun", "deno", "lerna"], Tasks::Script, "C:F:", "cwd= dir= filter= reporter= scope="),
    tool(&["turbo"], NAMED, "F:", "concurrency= filter="),
    tool(
        &["nx"],
        // In `nx test server`, the second operand is a project.
        Tasks::Named { options: "-t --target --targets", max_operands: 1 },
        "c:p:t:",
        "base= exclude= projects= target= targets=",
    ),
    tool(&["tsc", "vue-tsc", "tsgo"], ALWAYS, "", "").light_with_words(&["-w", "-v", "--init", "--showConfig"]),
    tool(&["jest"], ALWAYS, "", "").light_with("--listTests --showConfig"),
    tool(&["mocha", "ava"], ALWAYS, "", "").light_with("-w"),
    tool(&["vitest"], Tasks::Always { except: &["dev", "init", "list", "watch"] }, "t:", "").light_with("-w --ui"),
    tool(&["webpack", "rollup"], Tasks::Always { except: &["serve", "watch"] }, "c:", "config= mode=").light_with("-w"),
    tool(&["next", "nuxt", "vite", "astro", "ng", "react-scripts", "playwright"],
        subcommands(&["build", "e2e", "test"]), "c:", "config=").light_with("-w --ui"),
    tool(&["cypress"], subcommands(&["run"]), "", ""),
    tool(&["node"], Tasks::Option("--test"), "", ""),

    // Python, Ruby and PHP
    tool(&["pytest", "py.test"], ALWAYS, "c:k:m:n:o:p:r:W:", "").light_with("-f -V --looponfail --collect-only --co"),
    tool(&["manage.py", "django-admin", "django"], subcommands(&["test"]), "", ""),
    tool(&["tox", "nox"], Tasks::Always { except: &["list"] }, "e:s:", "").light_with("-l"),
    tool(&["unittest", "mypy", "rspec", "phpunit", "pest"], ALWAYS, "", ""),
    tool(&["pyright"], ALWAYS, "", "").light_with("-w"),
];
