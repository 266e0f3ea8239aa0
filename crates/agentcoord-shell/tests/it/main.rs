//! Tables of command lines and what's predicted for them, and randomized tests.

mod differential;
mod fuzz;
mod git;
mod heavy;
mod powershell;
mod project;
mod sh;
