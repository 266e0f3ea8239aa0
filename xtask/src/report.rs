//! Prints all of xtask's output. No other module writes to the terminal.
#![expect(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "this is the module that prints"
)]

/// Prints a line of output.
pub(crate) fn line(text: &str) {
    println!("{text}");
}

pub(crate) fn stage(name: &str) {
    eprintln!("==> {name}");
}

/// Prints a note about something that isn't a failure.
pub(crate) fn note(text: &str) {
    eprintln!("note: {text}");
}

pub(crate) fn error(error: &anyhow::Error) {
    eprintln!("error: {error:#}");
}
