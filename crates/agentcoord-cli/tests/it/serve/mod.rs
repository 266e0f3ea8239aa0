//! `serve`, without a browser.

mod locks;
mod monitoring;
mod server;
mod tasks;
mod timeline;
