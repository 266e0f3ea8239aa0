//! Compares AgentCoord with bare Redis and SQLite, with other task queues, and with other ways of working. Run it with
//! `cargo xtask bench`.
//!
//! Each row measures AgentCoord and a baseline in the same run, so ratios carry over to other machines better than times
//! do. The rows are defined in `sections/`.
#![expect(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "the benchmark prints its results"
)]

mod bench;
mod counts;
mod dashboard;
mod failover;
mod flow;
mod git;
mod library;
mod locks;
mod memory;
mod options;
mod page;
mod peers;
mod place;
mod plan;
mod postgres;
mod process;
mod programs;
mod results;
mod searches;
mod sections;
mod snapshots;
mod table;
mod tasks;
mod waiters;

use std::error::Error;
use std::process::ExitCode;

use clap::Parser;

use crate::bench::Bench;
use crate::options::{Child, Options};

/// Any error ends the measurement in which it happens.
type Outcome<T> = Result<T, Box<dyn Error + Send + Sync>>;

/// For each round, AgentCoord's figure and the baseline's.
type Rounds = Vec<[f64; 2]>;

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    match run(Options::parse()).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::FAILURE
        }
    }
}

async fn run(options: Options) -> Outcome<()> {
    match options.child {
        Some(Child::Hold { dir }) => locks::hold(dir).await,
        Some(Child::Work { dir, redis_url }) => tasks::work_on_order(dir, redis_url).await,
        Some(Child::Wait { dir, redis_url }) => library::waits::wait_on_order(dir, redis_url).await,
        Some(Child::Call {
            load,
            dir,
            log,
            redis_url,
        }) => library::callers::call_on_order(load, dir, &log, redis_url).await,
        None => {
            let mut bench = Bench::new(options);
            sections::measure(&mut bench).await;
            bench.finish()
        }
    }
}
