//! `serve`, without a browser.

mod actions;
mod locks;
mod monitoring;
mod server;
mod tasks;
mod timeline;
