//! How hooks protect one agent's work from the others.

mod audiences;
mod change_notices;
mod conversations;
mod discard_histories;
mod discarding;
mod events;
mod finished_work;
mod git_state;
mod harmless_commands;
mod held_files;
mod hook_state;
mod hotspots;
mod program;
mod restoring;
