//! The dashboard's timeline: what it reads, and how it shows failovers and pruning. The browser tests cover the rest.

use agentcoord::backend::BackendChoice;
use agentcoord::monitoring::outcome::Outcome;
use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::wait;

use crate::recorder::Recorder;
use crate::support::http::{Server, bearer};
use crate::support::project::Project;
use crate::support::terminal::Repository;

fn build(command: &str) -> Outcome {
    Outcome::Built {
        command: command.to_owned(),
        millis: 1,
    }
}

/// Follows the timeline, as an open page does, until it contains `text`.
fn wait_for_timeline(server: &Server, text: &str) {
    let mut page = server.get("/timeline").body;

    wait::until(&format!("`{text}` on the timeline"), || {
        if page.contains(text) {
            return true;
        }

        let etag = page.split_once("data-shown=\"").unwrap().1.split_once('"').unwrap().0;
        let if_none_match = format!("If-None-Match: {etag}");
        let next = server.send("GET /timeline", &[&server.host(), &bearer(), &if_none_match], "");
        if next.status != 304 {
            page = next.body;
        }
        false
    });
}

#[test]
fn history_is_read_once_and_only_for_a_page_that_shows_it() {
    let redis = RedisServer::start();
    let repository = Repository::new();
    let recorder = Recorder::open_with(&repository.root(), |config| {
        config.backend = BackendChoice::Redis;
        config.redis_url = Some(redis.url());
        config.namespace = Some("shared".to_owned());
    });
    for _ in 0..1_000 {
        recorder.record("ann", build(&"make ".repeat(60)));
    }

    let mut observer = redis::Client::open(redis.url()).unwrap().get_connection().unwrap();
    let mut bytes_sent = || -> u64 {
        let stats: redis::InfoDict = redis::cmd("INFO").arg("stats").query(&mut observer).unwrap();
        stats.get("total_net_output_bytes").unwrap()
    };

    let at_start = bytes_sent();
    let server = Server::start(&repository.on_redis(&redis.url()), &[]);
    server.get("/agents");
    let without_timeline = bytes_sent();
    wait_for_timeline(&server, "ann</span>");
    let after_first_load = bytes_sent();
    recorder.record("bob", build("make"));
    wait_for_timeline(&server, "bob</span>");

    let first_load = after_first_load - without_timeline;
    let others = [without_timeline - at_start, bytes_sent() - after_first_load];
    assert!(
        others.iter().all(|bytes| bytes * 2 < first_load),
        "{others:?} and {first_load} bytes"
    );
}

#[test]
fn failover_is_marked_and_earlier_work_stays() {
    let mut redis = RedisServer::start();
    let repository = Repository::new();
    let terminal = repository.bare().variable("AGENTCOORD_REDIS_URL", &redis.url());
    terminal.data(&["tasks", "add", "Rotate the keys"]);
    terminal.agent("ann").data(&["tasks", "claim"]);
    let server = Server::start(&terminal, &[]);
    assert!(!server.get("/timeline").body.contains("Switched to SQLite"));

    redis.kill9();
    terminal.agent("bob").data(&["locks", "acquire", "a.rs"]);

    wait_for_timeline(&server, "Lock on a.rs");
    let page = server.get("/timeline").body;
    assert!(
        page.contains("Switched to SQLite") && page.contains("Rotate the keys"),
        "{page}"
    );
}

#[test]
fn pruned_range_and_unknown_range_are_explained() {
    let repository = Repository::new();
    let recorder = Recorder::open(&repository.root());
    for agent in ["ann", "bob", "cy"] {
        recorder.record(agent, build("make"));
    }

    let mut files = walkdir::WalkDir::new(repository.root().join(".git/agentcoord"))
        .into_iter()
        .flatten();
    let database = files.find(|file| file.file_name() == "agentcoord.db").unwrap();
    let database = rusqlite::Connection::open(database.path()).unwrap();
    database
        .execute("DELETE FROM event WHERE csn < (SELECT max(csn) FROM event)", [])
        .unwrap();

    let server = Server::start(&repository.terminal(), &[]);
    for path in ["/timeline", "/merge-queue"] {
        let page = server.get(path).body;
        assert!(page.contains("no longer in the log"), "{page}");
    }

    let refused = server.get("/timeline?range=3y");
    assert!(refused.status == 400 && refused.body.contains("`24h`"), "{refused:?}");
}

#[test]
fn waits_name_the_dependency_or_the_holder_that_they_are_behind() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let server = Server::start(&terminal, &[]);
    let schema = terminal.run(&["-o", "id", "tasks", "add", "Schema"]).expect_success();
    terminal.agent("ann").data(&["tasks", "claim"]);
    terminal.agent("ann").data(&["locks", "acquire", "docs/"]);

    let _idle = terminal.agent("bob").start(&["tasks", "claim", "--wait", "10m"]);
    wait_for_timeline(&server, "Waiting for a task");
    terminal.data(&["tasks", "add", "API", "--depends-on", schema.trim()]);
    wait_for_timeline(&server, "Waiting for a dependency\nIt's holding up API");

    let _queued = terminal
        .agent("cy")
        .start(&["locks", "acquire", "docs/a.md", "--wait", "10m"]);
    wait_for_timeline(&server, "Waiting for a lock, behind ann");
}

#[test]
fn team_shows_its_fix_and_its_wait_for_an_answer() {
    let project = Project::new("change PLAN.md '- [ ] Ask' '- [ ] Break'").with_check("test ! -e bad");
    let agent = "cat > /dev/null; case $AGENTCOORD_TASK in
        *Break*) if [ -e bad ]; then mv bad good; else echo x > bad; fi;;
        *) echo 'QUESTION: which one?';;
    esac";
    std::fs::write(project.path("agent"), agent).unwrap();
    project
        .start("repo", "agentcoord team PLAN.md --yes -- sh $TOP/agent")
        .finish();

    let server = Server::start(&project.person("repo"), &[]);
    for (search, text) in [
        ("fixing", "Fixing task"),
        ("answer", "Waiting for an answer\nIt's holding up Ask"),
    ] {
        let page = server.get(&format!("/timeline?find={search}")).body;
        assert!(page.contains(text), "{page}");
    }
}
