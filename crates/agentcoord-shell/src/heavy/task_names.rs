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

pub(super) fn classify_task(name: &str) -> TaskKind {
    // In Gradle's `:test-app:bootRun`, only the last part names the task.
    let task = name.strip_prefix(':').and_then(|path| path.rsplit(':').next());
    // The same goes for turbo's `test-app#dev`.
    let task = task.or_else(|| name.rsplit('#').next());
    let words = split_task_name(task.unwrap_or(name));
    let has_any = |wanted: &[&str]| words.iter().any(|word| wanted.contains(&word.as_str()));

    let is_job = |word: &String| HEAVY_WORDS.contains(&word.as_str()) && !ENVIRONMENT_WORDS.contains(&word.as_str());
    let starts_server = match words.first().map(String::as_str) {
        Some("preview" | "start") => true,
        Some("dev") => !words.iter().any(is_job),
        // Spring Boot has `bootTestRun` and `spring-boot:test-run`.
        _ => has_any(&["boot"]) && has_any(&["run"]),
    };

    // sbt repeats a task that starts with a tilde.
    if name.starts_with('~') || starts_server || has_any(ENDLESS_WORDS) {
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
