//! `tasks` and its subcommands.

mod claim_next;
mod flow;
mod graph_and_tick;
mod import;
mod import_issues;
mod import_plans;
mod lifecycle;
mod missing_workers;
mod open_waits;
mod own_ids;
mod payloads;
mod queue;
mod retry;
mod show;
mod snooze;
mod titles;
mod user_texts;
mod wait;
pub(crate) mod work;
mod work_output;
mod workflows;
