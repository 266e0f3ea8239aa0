//! People reply to a task's questions, with an option or in their editor.

use serde_json::json;

use crate::support::approvers::{Project, path_str, ssh_keygen};
use crate::support::desk::{Desk, ORDER};
use crate::support::ntfy::{Ntfy, button_labels};
use crate::support::service::assert_contains;
use crate::support::terminal::{Repository, Terminal, run_with_input};

/// Returns a terminal whose editor is a shell script, which has the file in `$1`.
fn with_editor(terminal: &Terminal, script: &str) -> Terminal {
    terminal.clone().variable("VISUAL", &format!("sh -c '{script}' editor"))
}

fn with_sed(terminal: &Terminal, command: &str) -> Terminal {
    with_editor(
        terminal,
        &format!(r#"sed "{command}" "$1" > "$1.new" && mv "$1.new" "$1""#),
    )
}

#[test]
fn a_string_is_edited_as_text() {
    let repository = Repository::new();
    let desk = Desk::new(&repository);
    let task = desk.start("letter");
    let id = desk.find_question(&task);
    assert_contains(&desk.person.run(&["approvals"]).stdout, &["question"]);
    assert_contains(
        &desk.person.run(&["approvals", "show", &id]).stdout,
        &["a question", "--edit"],
    );

    let edit = ["approve", &id, "--edit"];
    for (script, reason) in [
        ("true", "nothing was changed"),
        ("false", "exited with an error"),
        (r#": > "$1""#, "is empty"),
    ] {
        with_editor(&desk.person, script).run(&edit).assert_exit(6, reason);
    }
    let editor = with_sed(&desk.person, "s/^No./Yes!/");
    editor.agent("ann").run(&edit).assert_exit(5, "people only");

    assert_contains(
        &editor.run(&edit).expect_success(),
        &["approved", "  - No.\n  + Yes!\n"],
    );
    assert_eq!(desk.finish(&task), "Dear Ada,\nYes!");
    assert_contains(
        &desk.person.run(&["tasks", "show", &task]).stdout,
        &["asked question", "replied to"],
    );
}

#[test]
fn the_next_edit_starts_from_a_reply_that_did_not_fit() {
    let repository = Repository::new();
    let desk = Desk::new(&repository);
    let task = desk.start("refund");
    let first = desk.find_question(&task);

    let editor = with_sed(&desk.person, "s/Sorry!/So sorry!/; s/: 40,/: 4000,/");
    editor.run(&["approve", &first, "--edit"]).expect_success();
    desk.work();

    let second = desk.find_question(&task);
    assert_contains(
        &desk.person.run(&["approvals", "show", &first]).stdout,
        &["asked again", &second],
    );
    assert_contains(
        &desk.person.run(&["approvals", "show", &second]).stdout,
        &["So sorry!", "expected u8"],
    );
    let question = desk.person.data(&["approvals", "show", &second])["approval"]["question"].take();
    assert_eq!(
        (&question["previous"], &question["previous_reply"]["dollars"]),
        (&json!(first), &json!(4000))
    );

    // Only the second edit is confirmed.
    let said = with_sed(&desk.person, "s/: 400/: 40/").typing("e\ne\na", &["approve"]);
    assert_contains(&said.stderr, &["[e]dit the reply", "+ 400\r", "counted"]);
    let result = desk.finish(&task);
    assert_eq!(
        [&result["text"], &result["dollars"], &result["order"]],
        [&json!("So sorry!"), &json!(40), &json!(ORDER)]
    );
}

#[test]
fn an_edit_that_is_not_sent_is_kept() {
    let repository = Repository::new();
    let desk = Desk::new(&repository);
    let person = desk.person.clone().variable("TMPDIR", path_str(&repository.root()));
    let task = desk.start("refund");
    let id = desk.find_question(&task);
    let find_file = |text: &str| {
        text.split_once("--reply @")
            .unwrap()
            .1
            .split_whitespace()
            .next()
            .unwrap()
            .to_owned()
    };

    let broken = with_sed(&person, "s/: 40,/: forty,/").run(&["approve", &id, "--edit"]);
    broken.assert_exit(2, "not valid JSON");
    assert!(
        std::fs::read_to_string(find_file(&broken.stderr))
            .unwrap()
            .contains("forty")
    );

    let cancelled = with_sed(&person, "s/: 40,/: 45,/").typing("c", &["approve", &id, "--edit"]);
    cancelled.assert_exit(6, "still waiting");
    person.data(&["approve", &id, "--reply", &format!("@{}", find_file(&cancelled.stderr))]);
    assert_eq!(desk.finish(&task)["dollars"], 45);
}

#[test]
fn approving_several_never_makes_up_a_reply() {
    let repository = Repository::new();
    let desk = Desk::new(&repository);
    let tasks = ["letter", "stock", "research"].map(|title| desk.start(title));
    let [letter, stock, plain] = tasks.each_ref().map(|task| desk.find_question(task));
    let person = &desk.person;

    person
        .run(&["approve", &letter, &stock])
        .assert_exit(2, "nothing was approved");
    person
        .run(&["approve", &letter, &stock, "--reply", "1"])
        .assert_exit(2, "one at a time");
    person
        .run(&["approve", &plain, "--reply", "1"])
        .assert_exit(2, "takes no reply");
    person.run(&["approve", "--reply", "1"]).assert_exit(2, "needs the ID");

    let ntfy = Ntfy::start("127.0.0.1:0");
    let notify = person.start(&["notify", "--details", "--server", &ntfy.url()]);
    assert_eq!(button_labels(&ntfy.message("Check the letter")), ["Approve", "Reject"]);
    assert_eq!(button_labels(&ntfy.message("Count the stock")), ["Reject"]);
    drop(notify);

    assert_contains(
        &person.run(&["approve", &letter, &plain]).expect_success(),
        &["without changes"],
    );
    run_with_input(
        &mut person.command(&["approve", &stock, "--reply", "-"]),
        b"{\"mugs\": 7}\n",
    )
    .expect_success();
    assert_eq!(desk.finish(&tasks[0]), "Dear Ada,\nNo.");
    assert_eq!(desk.show(&tasks[1])["result"], json!({"mugs": 7}));
}

#[test]
fn a_signature_covers_the_reply() {
    let project = Project::new();
    let ada = project.person("ada");
    let desk = Desk::new(&project.repository);
    let [here, elsewhere] = ["letter", "stock"].map(|title| desk.find_question(&desk.start(title)));

    let voted = ada.data(&["approve", &here, "--reply-text", "42"])["items"][0].take();
    assert_eq!(
        (&voted["votes"][0]["signed"], &voted["question"]["reply"]),
        (&json!(true), &json!("42"))
    );

    let statement = ada.run(&["approvals", "statement", &elsewhere, "--reply", r#"{"mugs": 7}"#]);
    let file = project.path("vote");
    std::fs::write(&file, statement.expect_success()).unwrap();
    let key = format!("{}/.ssh/id_ed25519", project.home("ada"));
    ssh_keygen(&[
        "-q",
        "-Y",
        "sign",
        "-n",
        "agentcoord-approval",
        "-f",
        &key,
        path_str(&file),
    ]);

    let vote = |reply| ada.run(&["approve", &elsewhere, "--signature", "vote.sig", "--reply", reply]);
    assert_eq!(vote(r#"{"mugs":8}"#).exit, 5);
    assert_contains(&vote(r#"{"mugs":7}"#).expect_success(), &["signed"]);
}
