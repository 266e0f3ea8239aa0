//! `report`: its three formats, and its history on real backends, across failovers and pruning.

use agentcoord::CoordinationClient;
use agentcoord::backend::BackendChoice;
use agentcoord::core::op::Actor;
use agentcoord::monitoring::outcome::{self, Outcome};
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::size;
use pulldown_cmark::{Event, Options, Parser, Tag};
use serde_json::{Value, json};

use crate::support::conversation::Conversation;
use crate::support::report::{column, record_outcomes, start_task};
use crate::support::terminal::{Repository, Terminal};

const HOSTILE: &str = "\u{1b}[2J\u{202e}| <img src=x> [a](http://b) `c` **d**\n# e";

fn finish_task(agent: &Terminal, title: &str) {
    let id = start_task(agent, title);
    agent.data(&["tasks", "done", &id]);
}

#[test]
fn empty_workspace_has_an_empty_report_and_registers_no_agent() {
    let repository = Repository::new();
    let ada = repository.terminal().agent("ada");

    assert_eq!(ada.run(&["report"]).stdout, "Last 24h: no recorded work.\n");
    assert_eq!(ada.data(&["report"])["complete_since"], Value::Null);
    assert_eq!(repository.terminal().data(&["agents", "--all"])["items"], json!([]));

    for (arguments, error) in [
        (["--since", "2999-01-01"], "must be in the past"),
        (["--since", "lunch"], "a time such as"),
        (["--markdown", "--json"], "can't be combined"),
    ] {
        let output = ada.run(&[&["report"], &arguments[..]].concat());
        assert_eq!(output.exit, 2, "{arguments:?}");
        assert!(output.stderr.contains(error), "{}", output.stderr);
    }
}

#[test]
fn coding_agent_only_counts_as_working_during_its_turn() {
    let repository = Repository::new();
    let conversation = Conversation::new(&repository, "claude-code", "one");
    conversation.fire("UserPromptSubmit");
    conversation.write("src/a.rs", "fn b() {}\n");
    conversation.fire("Stop");

    let agents = || repository.terminal().data(&["report"])["agents"].take();
    let after_turn = agents();
    assert_eq!(column(&after_turn, "name"), [conversation.name()]);
    assert!(after_turn[0]["working_ms"].as_u64() > Some(0));
    assert_eq!(agents(), after_turn);
}

#[tokio::test]
async fn hostile_text_is_only_ever_shown_as_text() {
    let repository = Repository::new();
    let person = repository.terminal();
    let agent = person.agent("<b>*x*|");
    let one_line = "| <img src=x> [a](http://b) `c` **d**";
    finish_task(&agent, one_line);
    let task = start_task(&agent, one_line);
    agent.data(&["tasks", "fail", &task, "-m", HOSTILE]);
    record_outcomes(&repository, &format!("agent:{HOSTILE}"), HOSTILE, |_| {
        HOSTILE.to_owned()
    })
    .await;

    let [text, markdown, json] = [&[][..], &["--markdown"], &["--json"]].map(|flags| {
        let output = person.run(&[&["report"], flags].concat());
        assert_eq!(output.exit, 0, "{}", output.stderr);
        output.stdout
    });
    for output in [&text, &markdown, &json] {
        assert!(!output.contains(['\u{1b}', '\u{202e}']), "{output}");
        assert!(!output.contains("\n# e"), "{output}");
    }
    assert_eq!(person.data(&["report"])["landed"][0]["branch"], HOSTILE);

    let mut cells_with_the_whole_text = 0;
    let mut cell = String::new();
    for event in Parser::new_ext(&markdown, Options::all() - Options::ENABLE_SMART_PUNCTUATION) {
        match event {
            Event::Text(part) => cell += &part,
            Event::End(_) => cells_with_the_whole_text += usize::from(std::mem::take(&mut cell).contains(one_line)),
            Event::Start(
                Tag::Heading { .. } | Tag::Paragraph | Tag::Table(_) | Tag::TableHead | Tag::TableRow | Tag::TableCell,
            ) => {}
            other => panic!("{other:?} in {markdown}"),
        }
    }
    assert!(cells_with_the_whole_text > 10, "{markdown}");
}

#[tokio::test]
async fn long_lists_are_only_truncated_in_text() {
    let repository = Repository::new();
    let builder = CoordinationClient::session("ada").isolated().dir(repository.root());
    let ada = builder.backend(BackendChoice::Sqlite).await.unwrap();
    for number in 0..13 {
        ada.create_task(format!("Job {number}").as_str()).await.unwrap();
        let task = ada.claim_task([]).await.unwrap().unwrap();
        task.complete("done").await.unwrap();
    }

    let person = repository.terminal();
    let text = person.run(&["report"]).stdout;
    assert!(text.contains("Job 3\nand 3 more\n"), "{text}");
    assert_eq!(person.run(&["report", "--markdown"]).stdout.matches("Job").count(), 13);
    assert_eq!(column(&person.data(&["report"])["finished"], "title").len(), 13);
}

#[test]
fn report_says_when_its_range_has_been_pruned() {
    let server = RedisServer::start();
    let repository = Repository::new();
    let person = repository.on_redis(&server.url());
    finish_task(&person.agent("ada"), "Pruned");
    server.command(&["XTRIM", "ac:{shared}:1:events", "MAXLEN", "0"]);
    assert!(person.data(&["report"])["complete_since"].is_string());

    finish_task(&person.agent("ada"), "Kept");
    let report = person.data(&["report"]);
    assert_eq!(column(&report["finished"], "title"), ["Kept"]);
    assert!(report["complete_since"].is_string());
    assert!(person.run(&["report"]).stdout.contains("only complete since"));

    let after_the_gap = report["finished"][0]["at"].as_str().unwrap();
    let recent = person.data(&["report", "--since", after_the_gap]);
    assert_eq!(recent["complete_since"], Value::Null);
}

/// Logs more events than a failback copies to Redis.
async fn overflow_copied_log(repository: &Repository, url: &str) {
    let builder = CoordinationClient::session("builder").isolated().dir(repository.root());
    let session = builder.redis_url(url).namespace("shared").await.unwrap();

    for _ in 0..5_100 {
        let checked = Outcome::Checked {
            failure: None,
            millis: 0,
        };
        outcome::record(session.connection(), &Actor::System, "human:eve", checked).await;
    }
    session.close().await.unwrap();
}

/// Has the same effect on Redis as a log that was too long to copy, but takes no time.
fn truncate_copied_log(server: &RedisServer) {
    let script = "for _, key in ipairs(redis.call('KEYS', '*:events')) do redis.call('XTRIM', key, 'MAXLEN', 1) end";
    server.command(&["EVAL", script, "0"]);
}

#[tokio::test]
async fn history_survives_failover_and_failback_on_the_machine_with_the_replica() {
    let mut server = RedisServer::start();
    let repository = Repository::new();
    let person = repository
        .bare()
        .variable("AGENTCOORD_REDIS_URL", &server.url())
        .variable("AGENTCOORD_BACKEND", "fallback")
        .variable("AGENTCOORD_NAMESPACE", "shared");
    let ada = person.agent("ada");

    finish_task(&ada, "On Redis");
    let across = start_task(&ada, "Across");
    server.kill9();
    finish_task(&ada, "On SQLite");
    if size::is_full() {
        overflow_copied_log(&repository, &server.url()).await;
    }

    let fail_back = |server: &RedisServer| {
        person.data(&["store", "use", "redis"]);
        if !size::is_full() {
            truncate_copied_log(server);
        }
    };
    server.restart_empty();
    fail_back(&server);
    ada.data(&["tasks", "done", &across]);

    let check = |switches: &[&str]| {
        let report = person.data(&["report"]);
        assert_eq!(
            column(&report["finished"], "title"),
            ["On Redis", "On SQLite", "Across"]
        );
        assert!(report["finished"][2]["duration_ms"].is_u64());
        assert_eq!(column(&report["backend_switches"], "to"), switches);
        assert_eq!(report["complete_since"], Value::Null);

        let log = person.data(&["log", "-n", "10000"]).to_string();
        assert!(log.contains("On Redis") && log.contains("On SQLite"), "{log}");
    };
    check(&["sqlite", "redis"]);
    assert!(
        person
            .run(&["report"])
            .stdout
            .contains("3 tasks finished, 1 fallback to SQLite.")
    );

    person.data(&["store", "use", "sqlite"]);
    check(&["sqlite", "redis", "sqlite"]);
    fail_back(&server);
    check(&["sqlite", "redis", "sqlite", "redis"]);

    // A shared workspace has no replica, on any machine.
    person.data(&["store", "share"]);
    let other_machine = Repository::new();
    for terminal in [person, other_machine.on_redis(&server.url())] {
        let report = terminal.data(&["report"]);
        assert!(!column(&report["finished"], "title").contains(&"On Redis"));
        assert!(report["complete_since"].is_string());
    }
}
