//! The fixtures that `journeys` shares with `it`.

pub(crate) mod approvers;
pub(crate) mod backups;
pub(crate) mod conversation;
pub(crate) mod dashboard;
pub(crate) mod demo;
pub(crate) mod desk;
pub(crate) mod doctor;
pub(crate) mod http;
pub(crate) mod inbox;
pub(crate) mod init;
pub(crate) mod manual;
pub(crate) mod mcp;
pub(crate) mod ntfy;
pub(crate) mod project;
pub(crate) mod releases;
pub(crate) mod report;
pub(crate) mod scene;
pub(crate) mod screen;
pub(crate) mod service;
pub(crate) mod tasks;
pub(crate) mod terminal;
pub(crate) mod top;
pub(crate) mod trust;
pub(crate) mod watcher;
