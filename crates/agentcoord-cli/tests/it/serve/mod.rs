//! `serve`, without a browser.

mod actions;
mod locks;
mod merge_queue;
mod monitoring;
mod server;
mod tasks;
mod timeline;
