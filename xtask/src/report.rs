//! Prints all output of the automation; no other module writes to the terminal.
#![expect(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "this is the module that prints"
)]

/// Prints a line of the result.
pub(crate) fn line(text: &str) {
    println!("{text}");
}

pub(crate) fn stage(name: &str) {
    eprintln!("==> {name}");
}

/// Prints a note for the reader, although nothing has failed.
pub(crate) fn note(text: &str) {
    eprintln!("note: {text}");
}

pub(crate) fn error(error: &anyhow::Error) {
    eprintln!("error: {error:#}");
}
