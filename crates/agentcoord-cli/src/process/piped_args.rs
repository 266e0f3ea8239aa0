//! Passes arguments to another `agentcoord` process through its stdin.
//!
//! Operating systems limit the size of a command line, to as little as 32 KiB, and don't allow NUL in it. A pipe has
//! neither restriction, so any value reaches the command, which can then accept it or say what's wrong with it.

use std::ffi::OsString;
use std::io;

use serde_json::Value;

/// As the first argument, this says that the first line of stdin holds more arguments. The rest is the command's input.
pub(crate) const FLAG: &str = "--args-from-stdin";

/// Returns the line that carries `args`.
pub(crate) fn encode(args: Vec<String>) -> String {
    format!("{}\n", Value::from(args))
}

/// Returns this process's command line, including any arguments that were piped to it.
pub(crate) fn read_command_line() -> io::Result<Vec<OsString>> {
    let mut words: Vec<OsString> = std::env::args_os().collect();
    if words.get(1).is_none_or(|word| word != FLAG) {
        return Ok(words);
    }

    let mut line = String::new();
    io::stdin().read_line(&mut line)?;
    let piped: Vec<String> = serde_json::from_str(&line)?;

    words.remove(1);
    words.extend(piped.into_iter().map(OsString::from));
    Ok(words)
}
