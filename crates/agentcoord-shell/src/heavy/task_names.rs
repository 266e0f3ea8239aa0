//! Guesses what a task does from the name that its project has given it, such as `test:unit` or `bootRun`.

/// Words that mean building or testing.
#[rustfmt::skip]
const HEAVY_WORDS: &[&str] = &[
    "assemble", "bench", "build", "bundle", "check", "ci", "compile", "coverage", "dist", "e2e", "install", "jar", "lint",
    "package", "spec", "t", "test", "tests", "tsc", "typecheck", "verify",
];

/// Words that mean a server, unless another word says otherwise, as in `build:dev` or `run-tests`.
#[rustfmt::skip]
const SERVER_WORDS: &[&str] = &[
    "console", "dev", "develop", "devserver", "logs", "preview", "repl", "run", "runserver", "server", "shell", "start",
    "storybook", "up",
];

/// Heavy words that can also name the environment of a server, as in `dev:e2e`.
const ENVIRONMENT_WORDS: &[&str] = &["ci", "e2e", "test"];

/// Words that always mean that a task keeps running.
const ENDLESS_WORDS: &[&str] = &["serve", "watch"];

const QUICK_WORDS: &[&str] = &[
    "clean",
    "distclean",
    "down",
    "fmt",
    "format",
    "help",
    "list",
    "stop",
    "version",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TaskKind {
    Heavy,
    /// A server or a watch mode.
    Endless,
    Quick,
    Unknown,
}

/// Guesses what a task does. If its words disagree, the first rule below that applies decides.
pub(super) fn classify_task(name: &str) -> TaskKind {
    let words = split_task_name(strip_project(name));
    let has_any = |wanted: &[&str]| words.iter().any(|word| wanted.contains(&word.as_str()));

    // sbt repeats a task that starts with a tilde.
    let repeats = name.starts_with('~') || has_any(ENDLESS_WORDS);

    if repeats || always_starts_server(&words) {
        TaskKind::Endless
    } else if has_any(HEAVY_WORDS) {
        TaskKind::Heavy
    } else if has_any(SERVER_WORDS) {
        TaskKind::Endless
    } else if has_any(QUICK_WORDS) {
        TaskKind::Quick
    } else {
        TaskKind::Unknown
    }
}

/// Removes the project from a name such as Gradle's `:test-app:bootRun` or turbo's `test-app#dev`.
fn strip_project(name: &str) -> &str {
    let separator = if name.starts_with(':') { ':' } else { '#' };
    name.rsplit_once(separator).map_or(name, |(_project, task)| task)
}

/// Returns whether the words name a server even if one of them is heavy, as in `start:test`.
fn always_starts_server(words: &[String]) -> bool {
    let has = |wanted: &str| words.iter().any(|word| word == wanted);
    let is_job = |word: &String| HEAVY_WORDS.contains(&word.as_str()) && !ENVIRONMENT_WORDS.contains(&word.as_str());

    match words.first().map(String::as_str) {
        Some("preview" | "start") => true,
        // `dev:e2e` is a server, but `dev:build` is a job.
        Some("dev") => !words.iter().any(is_job),
        // Spring Boot has `bootTestRun` and `spring-boot:test-run`.
        _ => has("boot") && has("run"),
    }
}

/// Splits the name of a task such as `test:unit`, `build-all` or `assembleDebug` into lowercase words.
fn split_task_name(name: &str) -> Vec<String> {
    let mut spaced = String::new();
    let mut previous = ' ';

    for c in name.chars() {
        if c.is_uppercase() && previous.is_lowercase() {
            spaced.push(' ');
        }
        spaced.extend(c.to_lowercase());
        previous = c;
    }
    spaced
        .split(|c: char| !c.is_alphanumeric())
        .map(str::to_owned)
        .collect()
}
