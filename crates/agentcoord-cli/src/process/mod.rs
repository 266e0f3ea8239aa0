//! This process and its children: signals, threads, and the commands that `run` and `locks run` start.

mod child;
pub(crate) mod piped_args;
mod signals;
mod stop;
pub(crate) mod threads;

pub(crate) use self::child::{
    KILL_GRACE_PERIOD, build_command, program_name, spawn_in_own_group, start_failure_exit, supervise,
    supervise_with_pid,
};
pub(crate) use self::signals::Signals;
pub(crate) use self::stop::StopConditions;
pub(crate) use self::threads::{build_runtime, wait_in_thread};
