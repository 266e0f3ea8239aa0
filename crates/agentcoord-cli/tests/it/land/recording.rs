//! What landings add to the event log.

use agentcoord::backend::{BackendChoice, Config, Connection, ProcessLifetime};
use agentcoord::monitoring::outcome::{Landing, LandingResult};
use agentcoord_history::{History, Span, SpanKind, Wait};
use agentcoord_testkit::redis_server::RedisServer;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use crate::support::project::{Gate, Project};

const QUEUE_FILE: &str = "repo/.git/agentcoord/land/submissions.json";
const SECRET: &str = concat!("ghp", "_0123456789abcdefXYZ0123456789abcdefX");

/// The spans of a project's timeline, each with its agent or person.
struct Recorded(Vec<(String, Span)>);

impl Recorded {
    fn read(project: &Project, redis: Option<&RedisServer>) -> Self {
        let mut config = Config::new(project.path("repo"), project.path("repo/.git/agentcoord"));
        config.backend = BackendChoice::Sqlite;
        if let Some(server) = redis {
            config.backend = BackendChoice::Redis;
            config.redis_url = Some(server.url());
            config.namespace = Some("shared".to_owned());
        }

        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .unwrap();
        let timeline = runtime.block_on(async {
            let connection = Connection::open(config, ProcessLifetime::OneShot).await.unwrap();
            History::read(&connection.store().await.unwrap(), 0)
                .await
                .unwrap()
                .timeline()
        });

        let lanes = timeline.lanes.into_iter();
        Self(
            lanes
                .flat_map(|lane| lane.spans.into_iter().map(move |span| (lane.who.clone(), span)))
                .collect(),
        )
    }

    fn landings(&self, who: &str) -> Vec<(&Landing, Option<&LandingResult>)> {
        let spans = self.0.iter().filter(|(owner, _)| owner == who);
        spans
            .filter_map(|(_, span)| match &span.kind {
                SpanKind::Landing { landing, result } => Some((landing, result.as_ref())),
                _ => None,
            })
            .collect()
    }

    fn results(&self, who: &str) -> Vec<Option<LandingResult>> {
        self.landings(who)
            .into_iter()
            .map(|(_, result)| result.cloned())
            .collect()
    }

    fn count_waits(&self, who: &str) -> usize {
        let is_wait = |span: &Span| matches!(span.kind, SpanKind::Wait(Wait::Landing(_)));
        self.0
            .iter()
            .filter(|(owner, span)| owner == who && is_wait(span))
            .count()
    }
}

/// The result of a landing that put this revision on main.
fn landed(project: &Project, revision: &str) -> LandingResult {
    let commit = project.sh("repo", &format!("git rev-parse '{revision}'"));
    LandingResult::Landed { commit }
}

fn conflict() -> LandingResult {
    LandingResult::Conflict {
        paths: vec!["f".to_owned()],
    }
}

fn check_each_outcome_is_recorded_once(redis: Option<&RedisServer>) {
    let mut project = Project::new("branch ann; branch bob; branch cid; branch dot; branch eve")
        .with_check(r#"sh "$TOP/check""#)
        .with_variable("LOGNAME", "ada");
    if let Some(server) = redis {
        project = project
            .with_variable("AGENTCOORD_BACKEND", "redis")
            .with_variable("AGENTCOORD_NAMESPACE", "shared")
            .with_variable("AGENTCOORD_REDIS_URL", &server.url());
    }
    let gate = Gate::new(&project);
    let check = format!(
        "{}; test -e bad || exit 0; echo FAIL login {SECRET}; echo done; exit 3",
        Gate::WAIT
    );
    std::fs::write(project.path("check"), check).unwrap();

    // While ann is checked, bob and cid queue up as one batch, dot heads for a conflict, and eve gives up.
    let task = project.sh(
        "ann",
        "agentcoord tasks add first > /dev/null; agentcoord tasks claim -o id",
    );
    project.expect("ann", 6, "change f ann; agentcoord land --wait 0");
    gate.wait_for_arrival();
    for (name, file) in [("bob", "b"), ("cid", "c"), ("dot", "f"), ("eve", "e")] {
        project.expect(name, 6, &format!("change {file} {name}; agentcoord land --wait 0"));
    }
    project.sh("eve", "agentcoord land --cancel");

    // On a busy machine, the time can be up before the wait begins.
    let mut attempts = ["300ms", "3s", "30s"].into_iter().map(|wait| {
        project.expect("bob", 6, &format!("agentcoord land --wait {wait}"));
        Recorded::read(&project, redis)
    });
    let running = attempts.find(|running| running.count_waits("agent:bob") > 0).unwrap();
    assert_eq!(running.results("agent:ann"), [None]);
    assert_eq!(
        [running.count_waits("agent:ann"), running.count_waits("agent:bob")],
        [0, 1]
    );

    gate.open();
    for (name, exit) in [("ann", 0), ("bob", 0), ("cid", 0), ("dot", 12), ("dot", 12)] {
        project.land(name, exit);
    }

    // A person's branch fails its check, and then conflicts before it's queued.
    let person = project.person("eve");
    project.sh("eve", "change bad x");
    assert_eq!(person.run(&["land"]).exit, 8);
    project.sh("eve", "change f eve");
    assert_eq!([person.run(&["land"]).exit, person.run(&["land"]).exit], [12, 12]);

    let recorded = Recorded::read(&project, redis);
    let expected = Landing {
        branch: "ann".to_owned(),
        target: "main".to_owned(),
        task: Some(task[..8].to_owned()),
    };
    assert_eq!(
        recorded.landings("agent:ann"),
        [(&expected, Some(&landed(&project, "main~2")))]
    );
    assert_eq!(recorded.results("agent:bob"), [Some(landed(&project, "main^{/^b}"))]);
    assert_eq!(recorded.results("agent:cid"), [Some(landed(&project, "main^{/^c}"))]);
    assert_eq!(recorded.results("agent:dot"), [Some(conflict())]);

    let reason = "cancelled".to_owned();
    assert_eq!(
        recorded.results("agent:eve"),
        [Some(LandingResult::Withdrawn { reason })]
    );

    let results = recorded.results("human:ada");
    let [Some(LandingResult::CheckFailed { reason }), second] = results.as_slice() else {
        panic!("{results:?}");
    };
    assert!(
        reason.starts_with("`sh") && reason.ends_with("` failed (exit code 3): FAIL login ***"),
        "{reason}"
    );
    assert_eq!(*second, Some(conflict()));
    assert_eq!(recorded.count_waits("human:ada"), 1);
    assert_eq!(recorded.results("agent:land"), []);
    assert!(!person.run(&["agents", "--all"]).stdout.contains("ada"));
}

#[test]
fn each_outcome_is_recorded_once_on_sqlite() {
    check_each_outcome_is_recorded_once(None);
}

#[test]
fn each_outcome_is_recorded_once_on_redis() {
    check_each_outcome_is_recorded_once(Some(&RedisServer::start()));
}

#[test]
fn error_is_recorded() {
    let project = Project::new("add_origin; branch ann; hook pre-push 'exit 1'; settings 'land.remote = \"origin\"'");

    project.expect("ann", 5, "change a a; land");

    let results = Recorded::read(&project, None).results("agent:ann");
    assert!(
        matches!(results.as_slice(), [Some(LandingResult::Error { reason })] if reason.contains("could not push")),
        "{results:?}"
    );
}

#[test]
fn killed_landing_is_recorded_as_landed_once() {
    let project = Project::new("branch ann; branch bob").with_check(Gate::WAIT);
    let gate = Gate::new(&project);
    let read_queue = || serde_json::from_slice::<Value>(&std::fs::read(project.path(QUEUE_FILE)).unwrap()).unwrap();

    project.expect("ann", 6, "change a a; agentcoord land --wait 0");
    gate.wait_for_arrival();
    let worker = read_queue()["submissions"][0]["process"].as_i64().unwrap();
    kill_process(Pid::from_raw(worker.try_into().unwrap()).unwrap(), Signal::KILL).unwrap();
    let mut dirs = std::fs::read_dir(project.path("repo/.git/agentcoord/land/branches")).unwrap();
    let lock = dirs.next().unwrap().unwrap().path().join("worker.lock");
    std::fs::File::open(lock).unwrap().lock_shared().unwrap();

    // A branch that's stacked on it resumes it.
    project.sh("bob", "git merge --quiet ann; change b b; land");
    project.land("ann", 0);
    let results = Recorded::read(&project, None).results("agent:ann");
    assert!(
        matches!(results.as_slice(), [None, Some(LandingResult::Landed { .. })]),
        "{results:?}"
    );

    // This is what's left if a worker is killed between recording its outcome and storing it in the queue.
    let mut queue = read_queue();
    let mut entries = queue["submissions"].as_array_mut().unwrap().iter_mut();
    let entry = entries.find(|entry| entry["branch"] == "ann").unwrap();
    entry["is_settled"] = false.into();
    entry["seen"] = "nothing".into();
    std::fs::write(project.path(QUEUE_FILE), queue.to_string()).unwrap();

    project.land("ann", 0).assert_mentions(&["landed ann"]);
    assert_eq!(Recorded::read(&project, None).results("agent:ann"), results);
}
