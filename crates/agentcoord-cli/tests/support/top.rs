//! Starts and quits `top`.

use super::screen::Screen;
use super::terminal::{Repository, Running};

pub(crate) const SMALL: (u16, u16) = (80, 24);

/// Starts an agent that waits for approval, and then `top`.
pub(crate) fn start_top_with_request() -> (Repository, Running, Running, Screen) {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let agent = terminal
        .agent("ann")
        .start(&["approvals", "request", "deploy", "v2", "--wait", "10m"]);

    let (top, mut screen) = terminal.on_screen(SMALL, &["top"]);
    screen.shows("deploy: v2");
    (repository, agent, top, screen)
}

pub(crate) fn quit(top: Running, mut screen: Screen) {
    screen.press("q");
    screen.drain();
    assert!(screen.is_restored());
    assert_eq!(top.finish().exit, 0);
}
