//! The commands that load the whole machine: builds and tests. What would not end, such as a server, is none.

use agentcoord_system::programs::name;

use super::language::Language;
use super::words::{Command, Part, plain};
use super::{WRAPPERS, is_name};

/// Programs, and the words after them of which one makes them heavy; none: every call is heavy.
const HEAVY: &[(&[&str], &[&str])] = &[
    (
        &["cargo"],
        &[
            "b", "bench", "build", "c", "check", "clippy", "doc", "install", "llvm-cov", "miri", "nextest", "t", "test",
        ],
    ),
    (
        &["npm", "pnpm", "yarn", "bun"],
        &["build", "check", "ci", "lint", "t", "test", "typecheck", "verify"],
    ),
    (&["go"], &["build", "install", "test", "vet"]),
    (&["gradle", "gradlew"], &["assemble", "build", "check", "test"]),
    (&["mvn", "mvnw"], &["compile", "install", "package", "test", "verify"]),
    (
        &["dotnet", "swift", "mix", "sbt", "stack", "cabal", "zig"],
        &["build", "compile", "publish", "test"],
    ),
    (&["bazel", "bazelisk"], &["build", "test"]),
    (&["docker", "podman"], &["build"]),
    (&["rake", "rails"], &["spec", "test"]),
    (&["cmake"], &["--build"]),
    (
        &[
            "make",
            "gmake",
            "ninja",
            "ctest",
            "pytest",
            "tox",
            "nox",
            "jest",
            "vitest",
            "rspec",
            "phpunit",
            "xcodebuild",
        ],
        &[],
    ),
];

/// Programs that start others: `npx jest`, `python -m pytest`, `poetry run pytest`.
const RUNNERS: &[&str] = &[
    "bundle", "bunx", "mise", "npx", "pipenv", "poetry", "python", "python3", "uv", "uvx", "pnpm", "yarn", "npm",
];

/// Words of which one makes a command end at once, or never.
const LIGHT: &[&str] = &[
    "--help",
    "-h",
    "--version",
    "-V",
    "--list",
    "--dry-run",
    "-n",
    "--watch",
    "--watchAll",
    "-w",
    "watch",
];

/// How deep commands of commands are followed.
const DEPTH: usize = 4;

/// Returns the first heavy command in a command line, as its process shows it. `own` are those of the settings.
pub(in crate::commands::hook) fn heavy(line: &str, language: Language, own: &[String]) -> Option<String> {
    within(&language.parts(line), own, 0)
}

fn within(parts: &[Part], own: &[String], depth: usize) -> Option<String> {
    parts.iter().find_map(|part| match part {
        Part::Command(command) => of(command, own, depth),
        _ => None,
    })
}

fn of(command: &Command, own: &[String], depth: usize) -> Option<String> {
    let begin = command
        .words
        .iter()
        .position(|word| !word.split_once('=').is_some_and(|(name, _)| is_name(name)))?;
    let words: Vec<String> = command.words[begin..].iter().map(|word| plain(word)).collect();
    let text = words.join(" ");
    let is_own = |own: &&String| {
        text.strip_prefix(own.as_str())
            .is_some_and(|rest| rest.is_empty() || rest.starts_with(' '))
    };
    if let Some(own) = own.iter().find(|own| !own.trim().is_empty() && is_own(own)) {
        return Some(own.clone());
    }
    let first = name(words.first()?);
    // Options of the program in front, with their values, stand before the command.
    let is_before = WRAPPERS.contains(&first.as_str()) || RUNNERS.contains(&first.as_str());
    (0..if is_before { words.len() } else { 1 }).find_map(|at| {
        let name = name(&words[at]);
        let Some(language) = Language::of(&name) else {
            return known(&name, &words[at + 1..]);
        };
        let script = language.script(&command.words[begin + at + 1..]);
        within(&language.parts(&script.filter(|_| depth < DEPTH)?), own, depth + 1)
    })
}

/// Returns the words of a call that its process shows, if it is heavy.
fn known(name: &str, arguments: &[String]) -> Option<String> {
    let (_, with) = HEAVY.iter().find(|(names, _)| names.contains(&name))?;
    // What follows is for the program that is built, as in `cargo test -- --list`, and the build runs all the same.
    let until = arguments
        .iter()
        .position(|word| word == "--")
        .unwrap_or(arguments.len());
    if arguments[..until].iter().any(|word| LIGHT.contains(&word.as_str())) {
        return None;
    }
    if with.is_empty() {
        return Some(name.to_owned());
    }
    // `npm run test:unit`, `cargo +nightly test` and `gradle :app:test`
    let mut words = arguments
        .iter()
        .filter(|word| !word.starts_with('+') && *word != "run" && *word != "exec");
    let word = words.find(|word| !word.starts_with('-') || with.contains(&word.as_str()))?;
    let is_heavy = word.split(':').any(|part| with.contains(&part)) && !word.contains("watch");
    is_heavy.then(|| format!("{name} {word}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A command line, and what is heavy in it. A new case is a new line.
    #[test]
    fn builds_and_tests_are_heavy_and_servers_are_not() {
        for (line, expected) in [
            ("cargo test --workspace", "cargo test"),
            (
                "cd app && RUST_LOG=debug cargo +nightly build --release 2>&1 | tail -5",
                "cargo build",
            ),
            ("npm test", "npm test"),
            ("npm run test:unit -- --grep login", "npm test:unit"),
            ("pnpm -r build", "pnpm build"),
            ("make -j8 check", "make"),
            ("timeout 600 make", "make"),
            ("python3 -m pytest tests", "pytest"),
            ("poetry run pytest -x", "pytest"),
            ("npx jest src", "jest"),
            ("./gradlew :app:test", "gradlew :app:test"),
            ("bash -lc 'cd x; go test ./...'", "go test"),
            ("env -u X nice bash -c 'cargo clippy'", "cargo clippy"),
            ("(cmake --build out)", "cmake --build"),
            ("./check.sh --all", "./check.sh"),
            // They end at once, or never.
            ("cargo run", ""),
            ("cargo --version", ""),
            ("cargo watch -x test", ""),
            ("npm run dev", ""),
            ("npm run test:watch", ""),
            ("npx vitest --watch", ""),
            ("make -n", ""),
            ("pytest --help", ""),
            // Only words
            ("echo cargo test", ""),
            ("git commit -m 'make test pass'", ""),
            ("grep -r 'cargo test' docs", ""),
            ("cat Makefile", ""),
            ("ls", ""),
            ("", ""),
        ] {
            assert_eq!(
                heavy(line, Language::Sh, &["./check.sh".to_owned()]).unwrap_or_default(),
                expected,
                "{line}"
            );
        }
    }
}
