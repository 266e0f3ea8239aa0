//! How tasks are presented: their history, labels and states, and any overlapping work.

use agentcoord::backend::BackendChoice;
use agentcoord::core::op::Actor;
use agentcoord::monitoring::outcome::{self, Evidence, Landing, LandingResult, Outcome};
use agentcoord::{CoordinationClient, NewTask};
use agentcoord_testkit::{TEST_TIMEOUT, wait};

use crate::support::http::{Server, send};
use crate::support::project::{Gate, Project};
use crate::team::fixture::{project, run};

const HOSTILE: &str = r"<script>alert(1)</script>\033]0;title\007";

fn assert_in_order(text: &str, parts: &[&str]) {
    parts.iter().fold(text, |rest, part| {
        let found = rest.split_once(part);
        found
            .unwrap_or_else(|| panic!("`{part}` is missing or out of order:\n{text}"))
            .1
    });
}

fn find_link<'a>(page: &'a str, prefix: &str) -> &'a str {
    let start = page
        .find(&format!("href=\"{prefix}"))
        .unwrap_or_else(|| panic!("{page}"));
    page[start..].split('"').nth(1).unwrap()
}

#[test]
fn task_history_is_shown_in_the_terminal_and_the_dashboard() {
    let agent = format!(
        "printf '{HOSTILE}\\n'
        case $turn in 1) echo 'QUESTION: Which color?';; 2) touch bad;; *) rm bad; echo teal > paint; echo painted;; esac"
    );
    let project = project(&["T1 Paint the shed"], &agent)
        .with_check(&format!(
            "! test -e bad || {{ printf 'the paint is bad {HOSTILE}'; false; }}"
        ))
        .with_variable("AGENTCOORD_LAND_REVIEW", "true");
    run(&project, 6, "team");
    run(
        &project,
        0,
        "agentcoord board reply $(agentcoord board -o id) Teal; team",
    );

    let story = [
        "added it",
        "claimed it",
        "Which color?",
        "Teal",
        "check failed: ",
        "! test -e bad",
        "the paint is bad",
        "worked on a fix",
        "passed the review and landed",
    ];
    let shown = project.sh("repo", "agentcoord tasks show T1");
    assert_in_order(&shown, &story);
    assert!(
        !shown.contains(['\u{1b}', '\u{7}']) && !shown.contains("\"commit\"") && !shown.contains("progress"),
        "{shown}"
    );
    assert_in_order(&project.sh("repo", "COLUMNS=999 agentcoord log T1 | tac"), &story);
    assert_in_order(&project.sh("repo", "agentcoord agents show agent-1"), &story[7..]);

    let server = Server::start(&project.person("repo"), &[]);
    let overview = server.get("/").body;
    assert_in_order(&overview, &["1 of 1 task done", "Latest landings", "T1 Paint the shed"]);

    let path = find_link(&overview, "/tasks/");
    let page = server.get(path).body;
    let transcript = [
        "not on main yet",
        "Transcript",
        "&lt;script&gt;",
        "Teal",
        "painted",
        "History",
    ];
    assert_in_order(&page, &[&transcript[..], &story].concat());
    assert!(!page.contains("<script>alert") && !page.contains('\u{1b}'), "{page}");
    assert!(
        server
            .get(find_link(&page, "/agents/"))
            .body
            .contains("worked on a fix")
    );

    let diff = find_link(&page, "/commits/");
    assert!(server.get(diff).body.contains("<i>+</i>teal"));
    for path in [path, diff] {
        let reply = send(&server.address, &format!("GET {path}"), &[&server.host()], "");
        assert!(!reply.body.to_lowercase().contains("teal"), "{}", reply.body);
    }

    for path in [
        "/?find=shed",
        "/locks?find=shed",
        "/agents/agent-1?find=shed",
        "/log?kind=task",
    ] {
        assert!(server.get(path).body.contains("T1 Paint the shed"), "{path}");
    }
    assert!(!server.get("/log?kind=board").body.contains("claimed"));
}

#[tokio::test]
async fn history_is_whole_if_a_worker_was_waiting_for_the_task() {
    let project = Project::new("branch ann");
    let open = |name| {
        CoordinationClient::session(name)
            .isolated()
            .dir(project.path("repo"))
            .backend(BackendChoice::Sqlite)
    };
    let (lead, worker) = (open("lead").await.unwrap(), open("worker").await.unwrap());

    let add = async {
        wait::until_async("a waiting claim", async || {
            lead.store().await.unwrap().now().await.unwrap().0.task_waiters > 0
        })
        .await;
        lead.create_task(NewTask::titled("T1 One")).await
    };
    let (_claim, _) = tokio::try_join!(worker.claim_task([]).wait(TEST_TIMEOUT).into_future(), add).unwrap();

    let shown = project.sh("repo", "agentcoord tasks show T1");
    assert_in_order(&shown, &["added it", "claimed it"]);
    assert!(!shown.contains("pruned"), "{shown}");
}

#[tokio::test]
async fn logs_and_diffs_are_bounded_and_cannot_expose_other_files() {
    let project = Project::new("branch ann").with_check("true");
    let script =
        "mkdir many; (cd many; touch 0ß; seq 4999 | xargs -n 500 sh -c 'for f; do echo $f > $f; done' -); save many
        agentcoord tasks add 'T1 Many' -o id; agentcoord tasks claim > /dev/null; land > /dev/null
        cd $TOP/repo/.git/agentcoord; echo SECRET > $TOP/secret.log; ln -s $TOP/secret.log land/link.log
        (yes | head -c 100000000; echo the end) > land/huge.log";
    let key = project.sh("ann", script);
    project.sh("repo", "git config diff.noprefix true");

    let session = CoordinationClient::session("mallory")
        .isolated()
        .dir(project.path("repo"));
    let client = session.backend(BackendChoice::Sqlite).await.unwrap();
    let secret = project.path("secret.log").display().to_string();
    for log in [
        &secret[..],
        "../../../../secret.log",
        "link.log",
        "submissions.json",
        "huge.log",
    ] {
        let finished = Outcome::LandingFinished {
            landing: Landing {
                branch: "ann".into(),
                target: "main".into(),
                task: Some(key.clone()),
            },
            result: LandingResult::CheckFailed {
                reason: "forged".into(),
            },
            millis: 0,
            evidence: Evidence {
                log: Some(log.into()),
                ..Evidence::default()
            },
        };
        outcome::record(client.connection(), &Actor::System, "agent:mallory", finished).await;
    }

    let server = Server::start(&project.person("repo"), &[]);
    let page = server.get("/tasks/T1").body;
    assert_eq!(page.matches("has been pruned, or is on another machine").count(), 4);
    assert!(page.contains("the end") && page.len() < 100_000);
    assert!(!project.sh("repo", "agentcoord tasks show T1").contains("SECRET"));

    let diff = server.get(find_link(&page, "/commits/")).body;
    assert!(diff.contains("5000 files changed") && diff.contains("too long") && diff.len() < 1_000_000);
    assert!(diff.contains("<code>many/0ß</code>"));
    for range in ["main", "--output=x", "HEAD..HEAD", "../../secret.log"] {
        let reply = server.get(&format!("/commits/{range}"));
        assert!(!reply.body.contains("changed-file"), "{range}");
    }
}

#[test]
fn labels_work_wherever_ids_do_but_ids_take_precedence() {
    let project = Project::new("branch ann").with_check("true");
    let script = "agentcoord tasks add 'T001 Lay the base' > /dev/null
        agentcoord tasks add 'T2 Build on it (depends on T1)' --depends-on t1 > /dev/null
        agentcoord tasks claim T1 > /dev/null; change a a; land --task T1 > /dev/null; agentcoord tasks ls";
    assert_in_order(&project.sh("ann", script), &["ready", "T2 Build on it  ", "done"]);

    project
        .expect(
            "ann",
            2,
            "agentcoord tasks add 'Task 2: Again'; agentcoord tasks show T2",
        )
        .assert_mentions(&["T2 Build on it", "Task 2: Again"]);
    project
        .expect("ann", 2, "agentcoord tasks show T9")
        .assert_mentions(&["no task has the ID or label `T9`", "list the tasks"]);

    // An ID that starts with a letter and digits is also a label. No other task's random ID may start like it.
    let script = "decoy=$(agentcoord tasks add Decoy -o id)
        until label=$(agentcoord tasks add other -o id | grep -o '^[a-f][0-9][0-9]') &&
            agentcoord tasks show $label > /dev/null 2>&1; do :; done
        agentcoord tasks edit $decoy --title \"$label Decoy\" > /dev/null
        agentcoord tasks show $label";
    assert!(project.sh("ann", script).contains("other"));

    let script =
        "agentcoord tasks cancel $(agentcoord tasks --text Decoy | grep -o '... Decoy' | cut -c 1-3 | tr a-f A-F)";
    project.expect("ann", 2, script).assert_mentions(&["Decoy", "other"]);
    project.expect("ann", 2, "agentcoord log T2");
}

#[test]
fn queued_task_shows_as_landing_everywhere_with_its_files() {
    let project = Project::new("branch ann; branch bob").with_check(Gate::WAIT);
    let gate = Gate::new(&project);
    let script = "agentcoord tasks add 'T1 First'; agentcoord tasks add 'T2 Blocked' --depends-on T1
        agentcoord tasks claim T1; change a ugly; agentcoord land --no-wait; agentcoord tasks add 'T3 Ready' --touches a";
    project.sh("ann", script);
    gate.wait_for_arrival();

    let run_as_bob = |command: &str| project.sh("bob", &format!("agentcoord {command} 2>&1 || true"));
    assert_in_order(&run_as_bob("tasks"), &["landing", "ready", "blocked"]);
    assert_in_order(
        &run_as_bob("status"),
        &["1 landing, 1 ready, 1 blocked", "landing ann (ann, checking", "): a"],
    );
    assert_in_order(&run_as_bob("queue"), &["ann", "checking", "T1 First"]);
    assert!(run_as_bob("tasks graph").contains("landing (ann)"));
    for (word, count) in [
        ("landing", 1),
        ("claimed", 1),
        ("active", 0),
        ("ready", 1),
        ("pending", 1),
    ] {
        assert_eq!(
            run_as_bob(&format!("tasks --status {word} -o id")).lines().count(),
            count,
            "{word}"
        );
    }

    assert!(run_as_bob("tasks claim").contains("overlap on a: ann has ann in the merge queue"));
    assert!(run_as_bob("tasks claim").contains("\"T1 First\" is landing"));
    gate.open();
    project.land("ann", 0);

    project.expect("bob", 12, "change a other; land");
    assert!(run_as_bob("status").contains("bob (bob, conflict)"));

    project.sh("bob", "agentcoord tasks cancel T3");
    assert_eq!(run_as_bob("queue"), "the merge queue is empty");
}

#[test]
fn claim_names_running_tasks_and_locks_on_its_files() {
    let project = Project::new("branch ann; branch bob");
    project.sh(
        "ann",
        "agentcoord tasks add One --touches src/; agentcoord tasks claim; agentcoord lock f",
    );

    let claimed = project.sh(
        "bob",
        "agentcoord tasks add Two --touches src/a --touches f; agentcoord tasks claim",
    );

    assert_in_order(
        &claimed,
        &["overlap on src/: ann is working on", "overlap on f: ann holds a lock"],
    );
}

#[test]
fn history_shows_what_blocked_a_task_and_who_reassigned_it() {
    let project = Project::new("branch ann; branch bob");
    project.sh("bob", "agentcoord lock @db");
    let script = "agentcoord tasks add 'T1 One'; agentcoord tasks claim; ! agentcoord lock @db
        ! agentcoord approvals request deploy 'Ship it'
        unset AGENTCOORD_AGENT; agentcoord tasks assign T1 bob; agentcoord tasks show T1";

    let shown = project.sh("ann", script);

    assert_in_order(
        &shown,
        &[
            "ann claimed it",
            "blocked on @db by bob",
            "Ship it",
            "assigned it to bob",
        ],
    );
}

#[test]
fn landing_without_the_agents_name_mentions_its_open_task() {
    let project = Project::new("branch ann").with_check("true");
    let script = "agentcoord tasks add One; agentcoord tasks claim; change a a; unset AGENTCOORD_AGENT; land";

    project
        .expect("ann", 0, script)
        .assert_mentions(&["--as ann tasks done"]);
}

#[test]
fn graph_follows_changes_without_being_read_again() {
    let project = Project::new("branch ann");
    project.sh("ann", "agentcoord tasks add 'T1 One'");
    let server = Server::start(&project.person("repo"), &[]);
    assert!(server.get("/graph").body.contains("1 ready"));

    project.sh(
        "ann",
        "agentcoord tasks add 'T2 Two' --depends-on T1; agentcoord tasks claim",
    );
    // Another query is another view, which shares the graph but not the rendered page.
    assert_in_order(
        &server.get("/graph?open=1").body,
        &["1 active", "1 blocked", "Waits for <i>T1 One"],
    );

    project.sh(
        "ann",
        "agentcoord tasks add Three; agentcoord tasks done T1; agentcoord tasks claim T2; agentcoord tasks done T2
        unset AGENTCOORD_AGENT; agentcoord store prune --older-than 0s",
    );
    let page = server.get("/graph?open=2").body;
    assert!(page.contains("1 ready") && !page.contains("T1 One"), "{page}");
}

#[test]
fn report_hides_secrets_and_does_not_call_a_cancellation_a_failure() {
    let project = Project::new("branch ann");
    let script = "agentcoord tasks add 'T1 One'; agentcoord tasks add 'T2 Two'; agentcoord tasks claim T1
        agentcoord tasks fail T1 -m 'the password is swordfish'; agentcoord tasks cancel T2";
    project.sh("ann", script);

    let report = project.sh("ann", "agentcoord report");

    assert!(
        report.contains("1 failure, 1 task cancelled") && !report.contains("swordfish"),
        "{report}"
    );
}

#[test]
fn inbox_counts_the_same_waiting_tasks_for_each_failure() {
    let project = Project::new("branch ann");
    let script = r"printf '%s\n' '## Phase 1' '- [ ] A' '- [ ] B' '## Phase 2' '- [ ] C' '## Phase 3' '- [ ] D' > PLAN.md
        agentcoord tasks import PLAN.md; agentcoord tasks work --until-empty -- sh -c 'exit 65' || true";
    project.sh("ann", script);

    let inbox = project.sh(
        "repo",
        "unset AGENTCOORD_AGENT; agentcoord inbox; agentcoord inbox --json",
    );

    assert!(inbox.contains("they block 2 other tasks"), "{inbox}");
    assert_eq!(inbox.matches("2 tasks are waiting").count(), 2, "{inbox}");
}

#[test]
fn done_without_an_id_completes_the_only_claim() {
    let project = Project::new("branch ann");
    project.expect(
        "ann",
        2,
        "for t in One Two; do agentcoord tasks add $t; agentcoord tasks claim; done; agentcoord tasks done",
    );

    let script = "agentcoord tasks done $(agentcoord tasks --text One -o id); agentcoord tasks done";
    project.expect("ann", 0, script).assert_mentions(&["Two"]);
    project
        .expect("ann", 3, "agentcoord tasks done")
        .assert_mentions(&["no claimed task"]);
}
