//! A person decides from a notification.

use crate::support::ntfy::{Ntfy, button_labels, request_approval};
use crate::support::terminal::Repository;

#[test]
fn approval_is_decided_with_a_button_on_the_phone() {
    let repository = Repository::new();
    let ntfy = Ntfy::start("127.0.0.1:0");
    let terminal = repository.terminal();
    let _notify = terminal.start(&["notify", "--server", &ntfy.url()]);

    let approved = request_approval(&terminal, "version 7", &[]);
    let message = ntfy.message("version 7");
    assert_eq!(
        (&message["title"], button_labels(&message)),
        (&"ann needs approval: deploy (repo)".into(), vec!["Approve", "Reject"])
    );

    ntfy.press(&message, "Approve");
    assert_eq!(approved.finish().exit, 0);

    ntfy.press(&message, "Reject");
    ntfy.message("already been decided");

    let rejected = request_approval(&terminal, "version 8", &[]);
    ntfy.press(&ntfy.message("version 8"), "Reject");
    assert_eq!(rejected.finish().exit, 5);
}
