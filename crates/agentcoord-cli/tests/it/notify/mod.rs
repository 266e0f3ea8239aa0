//! `notify`: messages to phones and webhooks.

use std::os::unix::fs::PermissionsExt;

use agentcoord_testkit::fault_proxy::{FaultProxy, Requests};
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::{TEST_TIMEOUT, wait};
use serde_json::{Value, json};

use crate::support::conversation::Conversation;
use crate::support::ntfy::{Ntfy, button_labels, request_approval, text_shown_on_phone};
use crate::support::terminal::Repository;

#[test]
fn question_is_sent_with_the_repository_name() {
    let repository = Repository::new();
    let ntfy = Ntfy::start("127.0.0.1:0");
    let terminal = repository.terminal();
    let _notify = terminal.start(&["notify", "--server", &ntfy.url()]);

    terminal.agent("ann").data(&[
        "board",
        "post",
        "Which key?",
        "The old one or the new one?",
        "--to",
        "@human",
    ]);
    assert_eq!(
        ntfy.message("The old one or the new one?")["title"],
        "ann: question (repo)"
    );
}

#[test]
fn commands_are_only_sent_with_details_and_prompts_never() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let prompt = json!({"hook_event_name": "UserPromptSubmit", "cwd": repository.root(), "prompt": "Use SECRET-1"});
    let idle = Conversation::new(&repository, "claude-code", "idle");
    idle.answer(prompt);
    idle.edit("a.rs");
    idle.fire("Stop");
    Conversation::new(&repository, "claude-code", "asking").shell("PermissionRequest", "rm -r SECRET-2");
    terminal
        .agent("ann")
        .run(&["approvals", "request", "permission", "Bash: curl -u SECRET-3"]);

    let brief = Ntfy::start("127.0.0.1:0");
    let _brief = terminal.start(&["notify", "--server", &brief.url()]);

    for summary in [
        "has finished its turn",
        "is waiting for your answer",
        "is asking for permission",
    ] {
        let message = brief.message(summary);
        assert!(
            !message.to_string().contains("SECRET") && !message.to_string().contains("\"Approve\""),
            "{message}"
        );
    }

    let detailed = Ntfy::start("127.0.0.1:0");
    let _detailed = terminal.start(&["notify", "--server", &detailed.url(), "--details"]);
    assert!(!detailed.message("its turn is over").to_string().contains("SECRET-1"));
    for secret in ["SECRET-2", "SECRET-3"] {
        detailed.message(secret);
    }
}

#[test]
fn message_about_a_failed_task_has_its_title() {
    let repository = Repository::new();
    let ntfy = Ntfy::start("127.0.0.1:0");
    let terminal = repository.terminal();
    let _notify = terminal.start(&["notify", "--server", &ntfy.url()]);

    let id = terminal.run(&["-o", "id", "tasks", "add", "Rotate the keys"]).stdout;
    terminal.agent("ann").data(&["tasks", "claim", id.trim()]);
    terminal
        .agent("ann")
        .data(&["tasks", "fail", id.trim(), "--no-retry", "--reason", "no key"]);

    assert_eq!(ntfy.message("has failed")["title"], "Rotate the keys: failed (repo)");
}

#[test]
fn approve_button_appears_only_if_the_whole_request_is_shown() {
    let repository = Repository::new();
    let ntfy = Ntfy::start("127.0.0.1:0");
    let terminal = repository.terminal();

    let long = "a very long plan ".repeat(1_000);
    let _long = request_approval(&terminal, "too long", &["--payload", &long]);
    let _diff = request_approval(
        &terminal,
        "with a diff",
        &["--diff", "--- a\n+++ b\n@@ -1 +1 @@\n-yes\n+no\n"],
    );

    let brief = terminal.start(&["notify", "--server", &ntfy.url()]);
    let message = ntfy.message("with a diff");
    assert_eq!(button_labels(&message), ["Reject"]);

    let text = message["message"].as_str().unwrap();
    assert!(
        text.contains("includes a diff. Review it on your computer") && text.contains("agentcoord approve "),
        "{text}"
    );
    drop(brief);

    let server = Ntfy::start("127.0.0.1:0");
    let _whole = terminal.start(&["notify", "--server", &server.url(), "--details"]);
    assert_eq!(button_labels(&server.message("+no")), ["Approve", "Reject"]);
    assert_eq!(button_labels(&server.message("a very long plan")), ["Reject"]);

    let only = Ntfy::start("127.0.0.1:0");
    let _only = terminal.start(&["notify", "--server", &only.url(), "--details", "--only", "format"]);
    assert_eq!(
        button_labels(&only.message("+no")),
        ["Reject"],
        "the type is not listed"
    );

    let none = Ntfy::start("127.0.0.1:0");
    let _none = terminal.start(&["notify", "--server", &none.url(), "--only", "none"]);
    let request = ["approvals", "request", "none", "a sly type", "--wait", "1h"];
    let _sly = terminal.agent("ann").start(&request);
    assert_eq!(button_labels(&none.message("a sly type")), ["Reject"]);
}

#[test]
fn message_that_a_phone_would_truncate_has_no_approve_button() {
    let repository = Repository::new();
    let ntfy = Ntfy::start("127.0.0.1:0");
    let terminal = repository.terminal();
    let _notify = terminal.start(&["notify", "--server", &ntfy.url(), "--details"]);

    for (kind, filler) in [
        ("letters", "a"),
        ("umlauts", "ü"),
        ("quotes", "\""),
        ("markup", "<"),
        ("lines", "\n"),
        ("emoji", "🚀"),
    ] {
        let mut approved = Vec::new();
        for size in (50..=1_250).step_by(150) {
            let name = format!("{kind} {size}");
            let ending = format!("last word of {kind} {size}");
            let payload = format!("plan {}{ending}", filler.repeat(size / filler.len()));
            let requested =
                terminal
                    .agent("ann")
                    .run(&["approvals", "request", "deploy", &name, "--payload", &payload]);
            assert_eq!(requested.exit, 6, "{}", requested.stderr);

            let message = ntfy.message(&name);
            let shown = text_shown_on_phone(&message);
            let may_approve = button_labels(&message) == ["Approve", "Reject"];
            let expected = if may_approve {
                &ending
            } else {
                "agentcoord approvals show "
            };
            assert!(shown.contains(expected), "{name}: {shown}");

            approved.push(may_approve);
        }

        assert!(
            approved.is_sorted_by(|short, long| short >= long),
            "{kind}: {approved:?}"
        );
        assert!(approved[0] && !approved[8], "{kind}: {approved:?}");
    }
}

#[test]
fn notifier_survives_an_approval_deleted_before_it_is_sent() {
    let server = RedisServer::start();
    let repository = Repository::new();
    let ntfy = Ntfy::start("127.0.0.1:0");
    let proxy = FaultProxy::start(server.port());
    let ann = repository.on_redis(&server.url()).agent("ann");

    let ids = ["first", "second", "third"].map(|summary| {
        let requested = ann.run(&[
            "-o",
            "id",
            "approvals",
            "request",
            "deploy",
            summary,
            "--payload",
            "all of it",
        ]);
        requested.stdout.trim().to_owned()
    });

    // Hold the request for the first one's details. By then, the notifier has listed all three.
    proxy.hold_requests(Requests::containing("/payload").times(1));
    let _notify = repository
        .on_redis(&proxy.url())
        .start(&["notify", "--server", &ntfy.url()]);
    assert!(proxy.wait_held(1, TEST_TIMEOUT));
    assert_eq!(
        server.command(&["DEL", &format!("ac:{{shared}}:1:approval:{}", ids[1])]),
        ":1"
    );

    proxy.release_requests();
    ntfy.message("third");
}

#[test]
fn message_arrives_when_the_server_is_back() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let address = Ntfy::free_address();

    let _request = request_approval(&terminal, "during an outage", &[]);
    let mut notify = terminal.start(&["notify", "--server", &format!("http://{address}")]);
    notify.read_error_up_to("retrying");
    let ntfy = Ntfy::start(&address);
    ntfy.message("during an outage");
}

#[test]
fn topics_are_private_and_persist_until_replaced() {
    let repository = Repository::new();
    let ntfy = Ntfy::start("127.0.0.1:0");
    let terminal = repository.terminal();

    let refused = terminal.agent("ann").run(&["notify", "--server", &ntfy.url()]);
    assert!(
        refused.exit == 5 && refused.stdout.is_empty(),
        "an agent's shell: {}",
        refused.stderr
    );

    let _request = request_approval(&terminal, "version 7", &[]);
    let mut topics = Vec::new();

    for flags in [&[][..], &[], &["--new-topics"]] {
        let server = Ntfy::start("127.0.0.1:0");
        let _notify = terminal.start(&[&["notify", "--server", &server.url()], flags].concat());
        topics.push(server.message("version 7")["topic"].clone());
    }

    assert!(topics[0] == topics[1] && topics[1] != topics[2], "{topics:?}");
    let file = repository
        .root()
        .with_file_name("home")
        .join(".local/state/agentcoord/notify");
    assert_eq!(std::fs::metadata(file).unwrap().permissions().mode() & 0o777, 0o600);
}

#[test]
fn access_token_is_sent_by_the_command_and_by_the_buttons() {
    let repository = Repository::new();
    let ntfy = Ntfy::with_token("tk_1");
    let terminal = repository.terminal();

    let mut refused = terminal.start(&["notify", "--server", &ntfy.url()]);
    let request = request_approval(&terminal, "version 7", &[]);
    refused.read_error_up_to("refused the message `ann needs approval: deploy (repo)`: HTTP 403");
    drop(refused);

    let authorized = terminal.clone().variable("AGENTCOORD_NTFY_TOKEN", "tk_1");
    let _notify = authorized.start(&["notify", "--server", &ntfy.url()]);
    ntfy.press(&ntfy.message("version 7"), "Approve");
    assert_eq!(request.finish().exit, 0);

    let invalid = terminal
        .variable("AGENTCOORD_NTFY_TOKEN", "tk 1")
        .run(&["notify", "--server", &ntfy.url()]);
    assert!(
        invalid.exit == 2 && invalid.stderr.contains("AGENTCOORD_NTFY_TOKEN"),
        "{}: {}",
        invalid.exit,
        invalid.stderr
    );
}

#[test]
fn webhook_gets_the_text_without_buttons() {
    let repository = Repository::new();
    let hook = Ntfy::start("127.0.0.1:0");
    let terminal = repository.terminal();
    let _notify = terminal.start(&["notify", "--webhook", &hook.url()]);

    let _request = request_approval(&terminal, "version 9", &[]);
    let message = hook.message("version 9");
    assert_eq!(message["text"], message["content"]);
    assert_eq!(message["actions"], Value::Null);
}

#[test]
fn failed_commands_error_is_redacted_and_only_sent_with_details() {
    let repository = Repository::new();
    let terminal = repository.terminal().variable("SHOP_API_KEY", "made-up-value-of-a-key");
    let work = [
        "tasks",
        "work",
        "--until-empty",
        "--",
        "sh",
        "-c",
        "echo no luck with $SHOP_API_KEY >&2; exit 1",
    ];

    // The second failure joins the first in one incident.
    for (title, brief_text) in [("first", "has failed"), ("second", "have failed with the same error")] {
        terminal.data(&["tasks", "add", title, "--max-attempts", "1"]);
        terminal.run(&work);

        let [brief, detailed] = [Ntfy::start("127.0.0.1:0"), Ntfy::start("127.0.0.1:0")];
        let _brief = terminal.start(&["notify", "--webhook", &brief.url()]);
        let _detailed = terminal.start(&["notify", "--webhook", &detailed.url(), "--details"]);

        assert!(!brief.message(brief_text).to_string().contains("no luck"));
        detailed.message("no luck with [redacted]");
    }

    let log = terminal.run(&["audit", "export"]).stdout;
    assert!(log.contains("dead_letter") && !log.contains("no luck"), "{log}");
}

#[test]
fn chat_services_show_text_verbatim_without_mentions() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let slack = Ntfy::start("127.0.0.1:0");
    let discord = Ntfy::start("127.0.0.1:0");
    let _slack = terminal.start(&["notify", "--webhook", &format!("{}/services/T0/B0/x", slack.url())]);
    let _discord = terminal.start(&["notify", "--webhook", &format!("{}/api/webhooks/1/x", discord.url())]);

    let _request = request_approval(&terminal, "@everyone <https://example.org|ls> ```*.log* && :b:", &[]);
    let message = slack.message("needs approval");
    let shown = "```\nann needs approval: deploy (repo)\n@everyone &lt;https://example.org|ls&gt; \
                 `\u{200b}``*.log* &amp;&amp; :b:\n```";
    assert_eq!(message["text"], shown);

    let message = discord.message("needs approval");
    let shown =
        "```\nann needs approval: deploy (repo)\n@everyone <https://example.org|ls> `\u{200b}``*.log* && :b:\n```";
    assert_eq!(
        (&message["content"], &message["allowed_mentions"]["parse"]),
        (&shown.into(), &serde_json::json!([]))
    );
}

#[test]
fn message_is_shortened_to_fit_a_webhook() {
    let repository = Repository::new();
    let terminal = repository.terminal();

    let _request = request_approval(&terminal, "a long plan", &["--payload", &"step ".repeat(1_000)]);
    let discord = Ntfy::start("127.0.0.1:0");
    let short = Ntfy::with_body_limit(700);
    let _discord = terminal.start(&[
        "notify",
        "--details",
        "--webhook",
        &format!("{}/api/webhooks/1/x", discord.url()),
    ]);
    let _short = terminal.start(&["notify", "--details", "--webhook", &short.url()]);

    for (server, range) in [(&discord, 1_900..=2_000), (&short, 100..=350)] {
        let message = server.message("a long plan");
        let text = message["content"].as_str().unwrap();
        assert!(
            range.contains(&text.chars().count()) && text.contains("agentcoord approvals show "),
            "{text}"
        );
    }

    let none = Ntfy::with_body_limit(0);
    let mut refused = terminal.start(&["notify", "--webhook", &none.url()]);
    refused.read_error_up_to("refused the message `ann needs approval: deploy (repo)`: HTTP 400");
}

#[test]
fn one_command_covers_several_repositories() {
    let repositories = [Repository::new(), Repository::new()];
    let ntfy = Ntfy::start("127.0.0.1:0");
    let other = repositories[1].root();
    let terminal = repositories[0].terminal();
    let _notify = terminal.start(&["notify", other.to_str().unwrap(), "--server", &ntfy.url()]);

    let here = request_approval(&terminal, "version 7", &[]);
    let there = request_approval(&repositories[1].terminal(), "version 8", &[]);
    ntfy.press(&ntfy.message("version 7"), "Approve");
    ntfy.press(&ntfy.message("version 8"), "Reject");
    assert_eq!((here.finish().exit, there.finish().exit), (0, 5));

    let output = terminal.run(&["notify", "nowhere", "--server", &ntfy.url()]);
    assert!(
        output.exit == 2 && output.stderr.contains("nowhere"),
        "{}",
        output.stderr
    );
}

#[test]
fn desktop_shows_messages_as_plain_text() {
    let repository = Repository::new();
    let bin = repository.neighbour("bin");
    let log = repository.neighbour("shown").join("shown");
    let path = format!("{}:/usr/bin:/bin", bin.display());
    let terminal = repository.terminal().variable("PATH", &path);

    let missing_program = repository
        .terminal()
        .variable("PATH", "/nowhere")
        .run(&["notify", "--desktop"]);
    assert!(
        missing_program.exit == 3 && missing_program.stderr.contains("libnotify-bin"),
        "{}",
        missing_program.stderr
    );

    let program = bin.join("notify-send");
    std::fs::write(
        &program,
        format!("#!/bin/sh\nprintf '%s\\n' \"$@\" >> {}\n", log.display()),
    )
    .unwrap();
    std::fs::set_permissions(&program, std::fs::Permissions::from_mode(0o755)).unwrap();

    let _notify = terminal.start(&["notify", "--desktop"]);
    let _request = request_approval(&terminal, "<b>version</b> 9", &[]);
    let text = wait::until_ok("the notification", || {
        let text = std::fs::read_to_string(&log).unwrap_or_default();
        if text.contains("approvals show") {
            Ok(text)
        } else {
            Err(text)
        }
    });

    assert!(
        text.contains("ann needs approval: deploy (repo)\n&lt;b&gt;version&lt;/b&gt; 9"),
        "{text}"
    );
    assert!(text.contains("to approve it: agentcoord approve "), "{text}");
}
