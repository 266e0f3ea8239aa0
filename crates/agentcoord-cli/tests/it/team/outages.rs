//! Whatever stops a run costs no attempt and no work, and running the same command again continues it.

use agentcoord_testkit::redis_server::RedisServer;

use super::fixture::{landed, project, run, states, tasks};

/// Does half of its work, and then has its runner sent the signal in `$TOP/signal`, if there is one.
const INTERRUPTING: &str = r#"echo $turn >> work
    if [ -s $TOP/signal ]; then signal=$(cat $TOP/signal); echo $$ > $TOP/pid; kill -$signal $PPID; sleep 600; fi"#;

const FORGET_TASKS: &str =
    "open=$(agentcoord tasks -o id --status pending --status scheduled --status claimed --status in_progress)
    for id in $open; do agentcoord tasks cancel $id; done
    agentcoord store prune --older-than 0s";

#[test]
fn limit_pauses_an_agent_and_a_missing_login_ends_the_run() {
    let agent = "echo $turn >> work; case $turn in 1 | 2 | 3 | 4) exit 75;; 5) exit 77;; esac";
    let project = project(&["Slow"], agent);

    run(&project, 1, "team").assert_mentions(&["usage limit", "isn't logged in", "team/plan-"]);
    run(&project, 0, "team");

    assert_eq!(project.sh("repo", "git show team/plan:work | xargs"), "1 2 3 4 5 6");
    assert_eq!(tasks(&project)[0]["attempt"], 1);
}

#[test]
fn run_continues_after_any_number_of_signals() {
    let project = project(&["Long"], INTERRUPTING);

    run(&project, 143, "echo TERM > ../signal; team").assert_mentions(&["1 unfinished", "team/plan-"]);
    assert_eq!(project.sh("repo", "git worktree list | wc -l | xargs"), "1");
    // Three crashes would be the end of any other task.
    for _ in 0..4 {
        run(&project, 137, "echo KILL > ../signal; team || exit $?");
    }
    run(
        &project,
        0,
        "rm ../signal; team; ! ps -o stat= -p $(cat ../pid) | grep -v Z",
    );

    assert_eq!(project.sh("repo", "git show team/plan:work | xargs"), "1 2 3 4 5 6");
}

#[test]
fn landing_continues_after_its_runner_is_killed() {
    let check = r#"[ ! -e work ] || ! mkdir $TOP/killed || kill -9 $(cat $TOP/runner)"#;
    let project = project(&["Once"], "echo $PPID > $TOP/runner; echo $turn > work").with_check(check);

    run(&project, 137, "team || exit $?");
    run(&project, 0, "team");

    assert_eq!(project.sh("repo", "git show team/plan:work"), "1");
}

#[test]
fn unfinished_work_follows_a_repository_that_was_moved_after_a_kill() {
    for repair in ["true", "git worktree repair"] {
        let project = project(&["Once"], "touch work$turn; [ $turn != 1 ] || kill -9 $PPID");
        run(&project, 137, "team || exit $?");

        let script = format!("mv ../repo ../moved; cd ../moved; {repair}; team; mv ../moved ../repo");
        run(&project, 0, &script);

        assert_eq!(landed(&project), "work1 work2", "{repair}");
    }
}

#[test]
fn unfinished_work_follows_the_setting_for_worktrees() {
    let project = project(&["Once"], "touch work$turn; [ $turn != 1 ] || kill -9 $PPID");
    run(&project, 137, "team || exit $?");

    run(&project, 0, "export AGENTCOORD_WORKTREE_DIR=$TOP/trees; team");

    assert_eq!(landed(&project), "work1 work2");
}

#[test]
fn silent_agent_is_stopped_and_the_deadline_stops_the_run() {
    let project = project(&["Hang"], "echo $turn >> work; sleep 600");

    run(&project, 6, "team --deadline 1s").assert_mentions(&["reached its deadline"]);
    run(&project, 8, "team --idle-timeout 200ms").assert_mentions(&["printed nothing"]);
}

#[test]
fn target_that_breaks_during_the_run_costs_no_attempt() {
    let project = project(&["Fine"], "touch work $TOP/outage").with_check("test ! -e $TOP/outage");
    run(&project, 1, "team").assert_mentions(&["fails on team/plan without the branch too"]);

    run(&project, 0, "rm ../outage; team");

    assert_eq!(
        (landed(&project), project.count_lines("turns-Fine")),
        ("work".into(), 1)
    );
    assert_eq!(tasks(&project)[0]["attempt"], 1);
}

#[test]
fn tasks_that_the_backend_loses_end_the_run_and_keep_their_work() {
    let flush = "if [ -e T2 ] && mkdir $TOP/flushed; then redis-cli -u $SERVER flushall; fi";

    for (in_agent, in_check) in [(flush, "true"), ("true", flush)] {
        let redis = RedisServer::start();
        let items = ["T1", "T2 (depends on T1)", "T3 (depends on T2)"];
        let project = project(&items, &format!("echo $turn >> $task; {in_agent}"))
            .with_check(in_check)
            .with_variable("SERVER", &redis.url())
            .with_variable("AGENTCOORD_REDIS_URL", &redis.url())
            .with_variable("AGENTCOORD_BACKEND", "redis");

        let first = states(&run(&project, 1, "team --json"));
        assert!(first.starts_with("landed ") && first.ends_with(" lost"), "{first}");

        assert_eq!(states(&run(&project, 0, "team --json")), "landed landed landed");
        assert_eq!(project.sh("repo", "git show team/plan:T2 | head -1"), "1");
        assert_eq!(project.count_lines("turns-T1"), 1);
    }
}

#[test]
fn summary_names_the_lost_tasks_that_no_plan_can_bring_back() {
    let redis = RedisServer::start();
    let project = project(&[], &format!("redis-cli -u {} flushall", redis.url()))
        .with_variable("AGENTCOORD_REDIS_URL", &redis.url())
        .with_variable("AGENTCOORD_BACKEND", "redis");

    let script = "agentcoord tasks add First; agentcoord tasks add Second; agentcoord team --yes -- sh $TOP/agent";
    run(&project, 1, script).assert_mentions(&["2 gone from the queue", "add it again"]);
}

#[test]
fn run_says_that_it_is_waiting_for_the_backend() {
    let redis = RedisServer::start();
    let agent = format!(
        "if [ $turn = 1 ]; then kill -STOP {0}; until grep -q 'waiting until' $TOP/said; do sleep 0.1; done; fi
        kill -CONT {0}; touch work",
        redis.pid()
    );
    let project = project(&["Once"], &agent)
        .with_variable("AGENTCOORD_REDIS_URL", &redis.url())
        .with_variable("AGENTCOORD_BACKEND", "redis");

    run(&project, 0, "team > ../said 2>&1");

    assert_eq!(landed(&project), "work");
}

#[test]
fn task_is_only_done_once_an_agent_has_worked_on_its_current_text() {
    let agent = r#"echo $PPID > $TOP/runner; echo "$AGENTCOORD_TASK" | grep -o 'Use [a-z]*ish' > color"#;

    for (in_check, exit, between_runs) in [
        ("true", 0, FORGET_TASKS),
        ("touch $TOP/outage", 1, FORGET_TASKS),
        ("touch $TOP/outage", 1, "true"),
        ("kill -9 $(cat $TOP/runner); false", 137, FORGET_TASKS),
    ] {
        let check = format!("if [ -e color ] && mkdir $TOP/once; then {in_check}; fi && test ! -e $TOP/outage");
        let project = project(&["Paint\n\n  Use reddish"], agent).with_check(&check);
        run(&project, exit, "team || exit $?");

        let edit = "put PLAN.md '- [ ] Paint' '' '  Use bluish'";
        run(&project, 0, &format!("rm -f ../outage; {between_runs}; {edit}; team"));

        let color = project.sh("repo", "git show team/plan:color");
        assert_eq!(color, "Use bluish", "{in_check}; {between_runs}");
    }
}

#[test]
fn commit_that_cannot_be_signed_costs_no_attempt() {
    let project = project(&["One", "Two", "Three"], "touch $task");
    let script = "git config commit.gpgSign true; git config gpg.program false; team";
    run(&project, 1, script).assert_mentions(&["failed to sign"]);

    assert!(tasks(&project).iter().all(|task| task["attempt"] == 0));
    run(&project, 0, "git config commit.gpgSign false; team");
}

#[test]
fn deadline_stops_a_commit_hook() {
    let project = project(&["One"], "touch $task");
    let script = "echo 'sleep 600' > .git/hooks/pre-commit; chmod +x .git/hooks/pre-commit; team --deadline 2s";

    run(&project, 6, script).assert_mentions(&["deadline"]);
}

#[test]
fn ten_agents_fit_into_the_open_files_that_a_mac_starts_with() {
    let items: Vec<String> = (1..=14).map(|number| format!("T{number}")).collect();
    // Nothing lands until every task is in the merge queue.
    let check = "! ls T* || until [ $(grep -c -e ': landing' $TOP/said) -ge 14 ]; do sleep 0.1; done";
    let project = project(&Vec::from_iter(items.iter().map(String::as_str)), "touch $task").with_check(check);

    let said = run(&project, 0, "ulimit -Sn 256; team -j 10 2> ../said; cat ../said").text();

    assert!(said.contains("14 done") && !said.contains("open files"), "{said}");
}
