//! The dashboard's HTTP server, tested with a raw client that doesn't follow browser rules.

use std::io::BufRead;
use std::net::TcpListener;

use agentcoord_testkit::redis_server::RedisServer;
use agentcoord_testkit::wait;
use serde_json::{Value, json};

use crate::crowd;
use crate::support::dashboard::request_approval;
use crate::support::http::{JSON, Reply, Server, bearer, open};
use crate::support::terminal::{Repository, Terminal};

#[test]
fn requests_with_the_wrong_host_header_are_refused() {
    let repository = Repository::new();
    let server = Server::start(&repository.terminal(), &[]);
    let port = server.address.split_once(':').unwrap().1;
    let status = |host: &str| server.send("GET /", &[&format!("Host: {host}"), &bearer()], "").status;

    for host in ["127.0.0.1", "localhost", "[::1]"] {
        assert_eq!(status(&format!("{host}:{port}")), 200, "{host}");
    }

    for host in [
        format!("evil.example:{port}"),
        "127.0.0.1".to_owned(),
        "127.0.0.1:1".to_owned(),
        String::new(),
    ] {
        assert_eq!(status(&host), 403, "{host}");
    }

    assert_eq!(
        server.send("GET /page.css", &["Host: evil.example"], "").status,
        403,
        "even for static files"
    );
}

#[test]
fn cross_origin_requests_are_refused() {
    let repository = Repository::new();
    let server = Server::start(&repository.terminal(), &[]);
    let is_allowed = |origin: &str, header: &str| {
        let origin = format!("Origin: {origin}");
        let mut connection = open(
            &server.address,
            "GET /",
            &[&server.host(), &bearer(), &origin, header],
            "",
        );
        let mut line = String::new();
        connection.read_line(&mut line).unwrap();
        line.contains(" 200 ")
    };

    for header in ["X: y", "If-None-Match: 1"] {
        assert!(is_allowed(&format!("http://{}", server.address), header));
        for other in ["http://evil.example", "null", "http://127.0.0.1:1", "http://localhost"] {
            assert!(!is_allowed(other, header), "{other}, {header}");
        }
    }
}

#[test]
fn nothing_is_shown_without_the_session_secret_or_the_token() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    terminal.run(&["tasks", "add", "secret-title"]);
    let mut server = Server::start(&terminal, &[]);
    let host = server.host();

    for path in [
        "/",
        "/tasks",
        "/log",
        "/metrics",
        "/tasks/1",
        "/timeline",
        "/graph",
        "/merge-queue",
    ] {
        for header in [
            "X: y",
            "Authorization: Bearer wrong",
            "AgentCoord-Session: 1",
            "AgentCoord-Session: ",
            "If-None-Match: 1",
        ] {
            let reply = server.send(&format!("GET {path}"), &[&host, header], "");
            assert_eq!(
                (reply.status, reply.body.contains("secret")),
                (401, false),
                "{path} {header}"
            );
        }
    }

    let code = server.code.clone();
    assert_eq!(server.enter("0").status, 403);
    let welcome = server.enter(&code);
    assert_eq!(welcome.status, 200);
    assert!(
        !welcome.head.contains("cookie"),
        "other ports would get it: {welcome:?}"
    );

    let session = format!("AgentCoord-Session: {}", welcome.body);
    let page = server.send("GET /tasks", &[&host, &session], "");
    assert!(page.status == 200 && page.body.contains("secret-title"), "{page:?}");

    assert_eq!(server.enter(&code).status, 403, "a code works once");
    let audit = terminal.data(&["audit"]);
    assert_eq!(audit["items"][0]["decision_type"], "security", "{audit}");

    server.read_up_to("://");
    assert_ne!(server.code, code, "the terminal shows the code for another browser");
    assert_eq!(server.enter(&server.code).status, 200);
}

#[test]
fn changes_require_a_post_with_a_small_json_body() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let (id, digest) = request_approval(&terminal, "v2");
    let server = Server::start(&terminal, &[]);
    let host = server.host();
    let path = format!("/approvals/{id}");
    let vote = json!({"action": "approve", "digest": digest}).to_string();

    for content_type in [
        "X: y",
        "Content-Type: text/plain",
        "Content-Type: application/x-www-form-urlencoded",
    ] {
        assert_eq!(
            server
                .send(&format!("POST {path}"), &[&host, &bearer(), content_type], &vote)
                .status,
            415,
            "{content_type}"
        );
    }

    for method in ["PUT", "DELETE", "OPTIONS"] {
        let reply = server.send(&format!("{method} {path}"), &[&host, &bearer(), JSON], &vote);
        assert!(
            reply.status == 405 && !reply.head.contains("access-control"),
            "{method}: {reply:?}"
        );
    }

    let oversized = json!({"action": "reject", "digest": digest, "text": "x".repeat(2 << 20)});
    assert_eq!(server.post(&path, &oversized).status, 413);
    assert_eq!(
        server.post(&path, &json!({"action": "purge"})).status,
        409,
        "only the dashboard's own actions are allowed"
    );
    assert_eq!(
        terminal.data(&["approvals", "show", &id])["approval"]["status"],
        "pending"
    );

    assert_eq!(
        server
            .send(&format!("POST {path}"), &[&host, &bearer(), JSON], &vote)
            .status,
        200
    );
    assert_eq!(
        terminal.data(&["approvals", "show", &id])["approval"]["status"],
        "approved"
    );
}

#[test]
fn responses_forbid_third_party_scripts_and_caching() {
    let repository = Repository::new();
    let server = Server::start(&repository.terminal(), &[]);
    let refused = server.send("GET /", &["Host: evil.example"], "");

    for reply in [server.get("/"), refused] {
        for header in [
            "default-src 'none'; script-src 'self'",
            "no-store",
            "no-referrer",
            "nosniff",
        ] {
            assert!(reply.head.contains(header), "{header}: {}", reply.head);
        }
        assert!(!reply.head.contains("unsafe") && !reply.head.contains("access-control"));
    }
}

#[test]
fn dashboard_started_by_an_agent_cannot_vote() {
    let repository = Repository::new();
    let (id, digest) = request_approval(&repository.terminal(), "v2");
    let server = Server::start(&repository.terminal().variable("CODEX_THREAD_ID", "1"), &[]);

    let reply = server.post(
        &format!("/approvals/{id}"),
        &json!({"action": "approve", "digest": digest}),
    );
    assert!(reply.status == 409 && reply.body.contains("people only"), "{reply:?}");
}

#[test]
fn remote_dashboard_is_read_only_by_default() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let (id, digest) = request_approval(&terminal, "v2");
    let path = format!("/approvals/{id}");
    let vote = json!({"action": "approve", "digest": digest});

    // The server warns before it prints an address that's reachable without a proxy.
    let mut server = Server::start(&terminal, &["--host", "http://desk.example"]);
    assert!(server.read_up_to("warning").contains("not encrypted"));

    let server = ProxiedServer::start(&terminal, &[]);
    let page = server.get(&path);
    assert!(page.status == 200 && !page.body.contains("<form"), "{page:?}");
    assert!(page.body.contains("is read-only"), "{page:?}");

    let refused = server.post(&path, &vote);
    assert!(
        refused.status == 409 && refused.body.contains("--allow-changes"),
        "{refused:?}"
    );
    assert_eq!(
        ProxiedServer::start(&terminal, &["--allow-changes"])
            .post(&path, &vote)
            .status,
        200
    );

    let output = terminal.run(&["serve", "--address", "0.0.0.0:0"]);
    assert!(
        output.exit == 2 && output.stderr.contains("--host NAME"),
        "{}",
        output.stderr
    );
}

/// A server behind a proxy for `https://desk.example`, which sets the `Host` header as nginx does by default.
struct ProxiedServer(Server);

impl ProxiedServer {
    fn start(terminal: &Terminal, flags: &[&str]) -> Self {
        let address = TcpListener::bind("127.0.0.1:0")
            .unwrap()
            .local_addr()
            .unwrap()
            .to_string();
        let args = [&["serve", "--address", &address, "--host", "desk.example"], flags].concat();

        let mut server = Server::run(terminal, &args);
        assert_eq!(server.address, "desk.example", "the proxy has its own port");

        server.address = address;
        Self(server)
    }

    fn get(&self, path: &str) -> Reply {
        self.0.get(path)
    }

    fn post(&self, path: &str, body: &Value) -> Reply {
        let origin = "Origin: https://desk.example";
        self.0.send(
            &format!("POST {path}"),
            &[&self.0.host(), &bearer(), JSON, origin],
            &body.to_string(),
        )
    }
}

#[test]
fn each_repository_gets_its_own_port() {
    let first = Repository::new();
    let second = Repository::new();
    let mut servers = [&first, &second].map(|repository| Server::run(&repository.terminal(), &["serve"]));
    assert_ne!(servers[0].address, servers[1].address);
    assert!(servers.iter_mut().all(|server| server.get("/").status == 200));

    let taken = second.terminal().run(&["serve", "--address", &servers[0].address]);
    assert!(taken.exit == 2 && taken.stderr.contains("in use"), "{}", taken.stderr);
}

#[test]
fn metrics_describe_the_workspace() {
    let repository = Repository::new();
    let terminal = repository.terminal();

    request_approval(&terminal, "v2");
    terminal.run(&["tasks", "add", "one"]);
    terminal.agent("ann").run(&["locks", "acquire", "a.rs"]);
    let server = Server::start(&terminal, &[]);
    let metrics = server.get("/metrics").body;

    for line in [
        "agentcoord_agents{state=\"active\"} 1",
        "agentcoord_locks{state=\"held\"} 1",
        "agentcoord_tasks{state=\"pending\"} 1",
        "agentcoord_approvals_pending 1",
        "agentcoord_engine_info{engine=\"sqlite\"} 1",
        "agentcoord_degraded 0",
    ] {
        assert!(metrics.lines().any(|metric| metric == line), "{line}\n{metrics}");
    }
}

#[test]
fn pages_with_two_hundred_agents_are_small_and_self_contained() {
    let repository = Repository::new();
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    runtime.block_on(crowd::fill(&repository)).unwrap();
    let server = Server::start(&repository.terminal(), &[]);

    let files = ["/agents", "/", "/page.css", "/page.js"].map(|path| server.get(path).body);
    assert!(files[0].contains("agent-000") && files[0].contains("agent-199"));
    assert!(files[1].contains("agent-000") && files[1].contains("180 more"));

    let size: usize = files.iter().map(String::len).sum();
    assert!(size <= 116_000, "{size} bytes");

    let charts = ["/charts.css", "/charts.js", "/story.css", "/tasks.css"].map(|path| server.get(path).body);
    assert!(charts.concat().len() <= 42_000);
    assert!(
        files
            .iter()
            .chain(&charts)
            .all(|file| !file.contains("//") || !file.contains("http")),
        "a link to another server"
    );
}

/// Returns the ETag that's embedded in a page.
fn find_etag(page: &str) -> &str {
    page.split_once("data-shown=\"").unwrap().1.split_once('"').unwrap().0
}

#[test]
fn any_number_of_open_pages_see_changes() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let server = Server::start(&terminal, &[]);

    let page = server.get("/tasks").body;
    assert!(page.contains("no tasks"), "{page}");

    let if_none_match = format!("If-None-Match: {}", find_etag(&page));
    let long_poll = || {
        open(
            &server.address,
            "GET /tasks",
            &[&server.host(), &bearer(), &if_none_match],
            "",
        )
        .lines()
    };

    let mut pages: Vec<_> = (0..8).map(|_| long_poll()).collect();
    // Requests beyond the limit on long polls get an immediate response, and have to poll again.
    let mut answered = 0;
    for page in &mut pages[3..] {
        answered += usize::from(page.next().unwrap().unwrap().contains("304"));
    }
    assert_eq!(answered, 5);

    terminal.run(&["tasks", "add", "new-task"]);

    for mut page in pages.into_iter().take(3).chain([long_poll()]) {
        assert!(page.any(|line| line.unwrap().contains("new-task")));
    }
}

#[test]
fn outage_is_shown_above_the_last_known_state() {
    let mut redis = RedisServer::start();
    let repository = Repository::new();
    let terminal = repository.on_redis(&redis.url());
    terminal.agent("ann").data(&["agents", "register"]);
    let server = Server::start(&terminal, &[]);
    let mut page = server.get("/agents").body;

    redis.kill9();
    wait::until("an alert on the page", || {
        let if_none_match = format!("If-None-Match: {}", find_etag(&page));
        let next = server.send("GET /agents", &[&server.host(), &bearer(), &if_none_match], "");
        if next.status != 304 {
            page = next.body;
        }
        page.contains("role=\"alert\"")
    });

    assert!(page.contains("ann</span>"), "{page}");
}

#[test]
fn search_matches_rows_that_contain_every_word() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    for title in ["Rotate the keys", "Fix the login"] {
        terminal.run(&["tasks", "add", title, "--tag", "shop"]);
    }
    terminal
        .agent("ann")
        .run(&["locks", "acquire", "src/a.rs", "src/b.rs", "-m", "rotation"]);
    let server = Server::start(&terminal, &[]);

    let found = server.get("/tasks?find=KEYS%20shop").body;
    assert!(
        found.contains("Rotate the keys") && !found.contains("Fix the login"),
        "{found}"
    );
    assert!(server.get("/tasks?find=nobody").body.contains("nothing found"));

    let found = server.get("/locks?find=b.rs").body;
    assert!(found.contains("b.rs") && found.contains("1 file<"), "{found}");
    assert!(server.get("/locks").body.contains("2 files"));

    let log = server.get("/log?find=login").body;
    assert!(log.contains("Fix the login") && !log.contains("Rotate"), "{log}");
}

#[test]
fn scheduled_tasks_say_when_they_start() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    terminal.run(&["tasks", "add", "later", "--not-before", "3h"]);
    let page = Server::start(&terminal, &[]).get("/tasks").body;
    assert!(page.contains("starts in 3h"), "{page}");
}

#[test]
fn blocked_agent_and_its_repeated_refusals_are_shown_once() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    terminal.agent("raven").data(&["locks", "acquire", "src/"]);
    for _ in 0..3 {
        terminal.agent("wren").run(&["locks", "acquire", "src/<b>.rs"]);
    }
    let server = Server::start(&terminal, &[]);

    let home = server.get("/").body;
    assert!(home.contains("raven: src/&lt;b&gt;.rs"), "{home}");
    let log = server.get("/log").body;
    assert!(
        log.matches("was blocked").count() == 1 && log.contains("(3 times)"),
        "{log}"
    );
}

#[test]
fn task_can_be_added_unless_the_dashboard_is_read_only() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let server = Server::start(&terminal, &[]);
    let add = |title: &str, description: &str| {
        let form = json!({"action": "add", "text": title, "description": description});
        server.post("/tasks", &form).status
    };

    for (title, description) in [("--help", "--json"), ("-", "-")] {
        assert_eq!(add(title, description), 200, "{title}");
        let claimed = terminal.agent("ann").data(&["tasks", "claim"]);
        let task = terminal.data(&["tasks", "show", claimed["task"]["id"].as_str().unwrap()])["task"].take();
        assert_eq!(task["title"], title);
        assert_eq!(task["description"].as_str().unwrap().trim(), description);
    }
    assert_eq!(add(" ", ""), 409);

    let read_only = ProxiedServer::start(&terminal, &[]);
    assert!(server.get("/tasks").body.contains("add task"));
    assert!(!read_only.get("/tasks").body.contains("add task"));
    assert_eq!(
        read_only
            .post("/tasks", &json!({"action": "add", "text": "More"}))
            .status,
        409
    );
    assert_eq!(terminal.data(&["tasks"])["items"].as_array().unwrap().len(), 2);
}

#[test]
fn backticks_are_shown_as_code_except_in_what_a_person_approves() {
    let repository = Repository::new();
    let terminal = repository.terminal();
    let text = "Run `<b>` now";
    let run_as_ann = |args: &[&str]| terminal.agent("ann").run(&[&["-o", "id"], args].concat()).stdout;
    let task = run_as_ann(&["tasks", "add", text]);
    let thread = run_as_ann(&["board", "post", "Question", text]);
    run_as_ann(&["locks", "acquire", "a.rs", "-m", text]);
    let (approval, _) = request_approval(&terminal, "rm `ls`");
    let server = Server::start(&terminal, &[]);

    for path in [
        "/",
        "/tasks",
        "/locks",
        &format!("/tasks/{}", task.trim()),
        &format!("/board/{}", thread.trim()),
    ] {
        let body = server.get(path).body;
        assert!(
            body.contains(r#"Run <code class="inline">&lt;b&gt;</code> now"#),
            "{path}: {body}"
        );
    }

    for path in ["/", &format!("/approvals/{approval}")] {
        let body = server.get(path).body;
        assert!(
            body.contains("rm `ls`") && !body.contains(">ls</code>"),
            "{path}: {body}"
        );
    }
}
