//! The user interfaces: the web [`dashboard`], [`top`] in the terminal, and [`notifications`].
//!
//! They sit above the commands. What they show is the output of a command, and every action runs a command through the
//! [`runner`], so they can't do anything that the command line can't. The [`feed`] tells them when to refresh, and
//! [`panes`] defines the lists and actions that the dashboard and `top` share.

#[cfg(feature = "serve")]
pub(crate) mod dashboard;
mod feed;
#[cfg(feature = "notify")]
pub(crate) mod notifications;
mod panes;
mod runner;
#[cfg(feature = "top")]
pub(crate) mod top;
