//! Tables of command lines and what's predicted for them.

mod git;
mod heavy;
mod malformed;
mod powershell;
mod project;
mod sh;
