//! `store`, and what commands do when the backend changes or fails.

mod adopted_redis;
mod backups;
mod clones;
mod commands;
mod copies;
mod full_redis;
mod looking;
mod lost_database;
mod one_workspace;
mod outages;
mod outside_git;
mod round_trips;
mod several_servers;
mod upkeep;
