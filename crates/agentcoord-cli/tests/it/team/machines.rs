//! Several clones work on one plan.

use agentcoord_testkit::redis_server::RedisServer;

use super::fixture::{SPLITTER, TEAM, advice, project, run, states, tasks};
use crate::support::manual::code_blocks;
use crate::support::project::{Project, expect_exit};

/// Neither of the first two tasks finishes before both have started, so each clone gets one.
const MEETING: &str = "until [ -e $TOP/turns-T1 -a -e $TOP/turns-T2 ]; do sleep 0.01; done";

/// Creates a second clone in `other`, and returns the guides' recipe for sharing a run.
fn share(project: &Project, redis: &RedisServer) -> String {
    project.sh("repo", "add_origin; git clone --quiet ../server ../other");
    let blocks = ["docs/guides/redis.md", "docs/guides/team.md"].map(|guide| code_blocks(guide, "sh"));
    let recipe: String = blocks
        .concat()
        .into_iter()
        .filter(|block| block.starts_with("export AGENTCOORD_"))
        .map(|block| block + "\n")
        .collect();
    format!(
        "{TEAM}unset AGENTCOORD_BACKEND\n{}",
        recipe.replace("redis://:PASSWORD@HOST:6379", &redis.url())
    )
}

#[test]
fn clones_share_one_split_and_each_ends_with_all_the_work() {
    let redis = RedisServer::start();
    let project = project(&["T1", "T2", "T3"], &format!("{SPLITTER}{MEETING}; touch $task"));
    let recipe = share(&project, &redis);
    run(&project, 5, &format!("{recipe}unset AGENTCOORD_LAND_REMOTE; team")).assert_mentions(&["git remote"]);

    let script = format!("{recipe}team --split agent --json");
    for runner in ["repo", "other"].map(|clone| project.start(clone, &script)) {
        assert_eq!(states(&expect_exit(runner, 0)), "landed landed landed");
    }

    assert_eq!(project.count_lines("turns-"), 1);
    for clone in ["repo", "other", "server"] {
        let changed = project.sh(clone, "git diff --name-only main team/plan | xargs");
        assert_eq!(changed, "PLAN.md T1 T2 T3", "{clone}");
    }
}

#[test]
fn run_can_be_landed_from_a_clone_that_took_no_part_in_it() {
    let redis = RedisServer::start();
    let project = project(&["A"], "echo $turn >> $task");
    let recipe = share(&project, &redis);
    run(&project, 0, &format!("{recipe}team"));

    project.sh("other", &format!("{recipe}agentcoord land team/plan"));

    assert_eq!(project.sh("server", "git show main:A"), "1");
}

#[test]
fn next_run_reaches_a_clone_that_still_has_the_last_ones_branch() {
    let redis = RedisServer::start();
    let project = project(&["A"], "echo $turn >> $task");
    let recipe = share(&project, &redis);
    project.sh("other", &format!("{recipe}team"));

    let merge = "git fetch -q; git merge -q --squash origin/team/plan; echo '- [ ] B' >> PLAN.md; save squash";
    run(&project, 0, &format!("{recipe}{merge}; git push -q origin main; team")).assert_mentions(&["1 done"]);

    let refusal = project.expect("other", 5, &format!("{recipe}team"));
    project.sh(
        "other",
        &format!("{recipe}git branch --unset-upstream; {}; team", advice(&refusal)),
    );
    assert_eq!(project.sh("other", "git show team/plan:A team/plan:B | xargs"), "1 1");
}

#[test]
fn machine_that_joins_leaves_the_target_and_the_running_tasks_alone() {
    let redis = RedisServer::start();
    let agent = "[ $task != T1 ] || until [ -e $TOP/turns-T2 ]; do sleep 0.01; done; touch $task";
    let project = project(&["T1", "T2"], agent);
    let recipe = share(&project, &redis);
    let first = project.start("repo", &format!("{recipe}team --json"));
    project.sh(
        "other",
        "until [ -e $TOP/turns-T1 ]; do sleep 0.01; done; change moved x; git push -q",
    );

    let other_plan = format!("{recipe}put PLAN.md '- [ ] T2'; team");
    project
        .expect("other", 4, &other_plan)
        .assert_mentions(&["another machine"]);
    project.sh("other", &format!("{recipe}git checkout -q PLAN.md; team"));

    assert_eq!(states(&expect_exit(first, 0)), "landed landed");
    assert_eq!(
        project.sh("server", "git ls-tree --name-only team/plan | xargs"),
        "PLAN.md T1 T2 f"
    );
}

#[test]
fn remote_decides_whether_the_target_exists_and_ticks_in_one_clone_are_its_own() {
    let redis = RedisServer::start();
    let project = project(&["A"], "echo $turn >> $task");
    let recipe = share(&project, &redis);
    run(&project, 0, &format!("{recipe}team; agentcoord tasks tick"));

    project.sh("other", &format!("{recipe}team"));
    assert_eq!(project.count_lines("turns-A"), 1);

    let refusal = project.expect("other", 5, &format!("{recipe}git push -q origin :team/plan; team"));
    project.sh("other", &format!("{recipe}{}\nteam", advice(&refusal)));
    assert_eq!(project.sh("server", "git show team/plan:A"), "1");
}

#[test]
fn what_was_done_without_the_remote_is_not_repeated_with_it() {
    let project = project(&["A"], "echo $turn >> $task");
    let online = "export AGENTCOORD_LAND_REMOTE=origin; team";
    run(&project, 0, &format!("add_origin; {online}"));

    run(&project, 0, &format!("echo '- [ ] B' >> PLAN.md; team; {online}"));

    assert_eq!(project.sh("server", "git show team/plan:A team/plan:B | xargs"), "1 1");
}

#[test]
fn remote_with_a_relative_path_is_refused_before_any_agent_starts() {
    let online = "export AGENTCOORD_LAND_REMOTE=origin; team";

    // Git adds the suffix `.git` if it has to.
    for url in ["../server", "../link", "--push ../server"] {
        let project = project(&["A"], "echo $turn >> $task");
        project.sh(
            "repo",
            &format!("add_origin; ln -s server ../link.git; git remote set-url origin {url}"),
        );

        let refusal = run(&project, 5, online);
        run(&project, 0, &format!("{}; {online}", advice(&refusal)));

        assert_eq!(project.sh("server", "git show team/plan:A"), "1", "{url}");
    }
}

#[test]
fn task_has_the_work_that_it_waited_for_even_if_that_lands_while_it_starts() {
    let agent =
        "case $task$turn in T11) touch T1; echo 'WAIT FOR: T2';; T21) echo 'QUESTION: who?';; *) cp T2 T1;; esac";
    let project = project(&["T1", "T2"], agent);
    let online = "export AGENTCOORD_LAND_REMOTE=origin; team";
    run(&project, 6, &format!("add_origin; {online}"));

    // Someone else finishes T2 just after the fetch with which a seat begins T1.
    let server = r#"git upload-pack "$1"; exec >&2; cd $TOP/repo
        [ -n "$(agentcoord tasks list --status claimed -o id)" ] && mkdir $TOP/raced || exit 0
        git -C ../other push -q origin HEAD:team/plan
        agentcoord tasks done $(agentcoord tasks list --status scheduled -o id)"#;
    project.sh(
        "repo",
        &format!(
            "program $TOP/upload '{server}'; git config remote.origin.uploadpack $TOP/upload
            git clone -q -b team/plan ../server ../other; cd ../other; change T2 done"
        ),
    );
    run(&project, 0, online);

    assert_eq!(project.sh("server", "git show team/plan:T1"), "done");
    assert_eq!(project.count_lines("turns-T1"), 2);
}

/// Returns a project whose runner was killed between landing T1 and completing it, and the command that started it.
fn kill_runner_as_it_lands() -> (Project, &'static str) {
    let project = project(&["T1", "T2 (depends on T1)"], "echo $PPID > $TOP/runner; touch $task");
    let online = "export AGENTCOORD_LAND_REMOTE=origin; team";
    let hook = "git cat-file -e team/plan:T1 && mkdir $TOP/killed && kill -9 $(cat $TOP/runner) && sleep 600";
    project.sh(
        "repo",
        &format!("add_origin; program ../server/hooks/post-receive '{hook}'"),
    );

    run(&project, 137, online);
    (project, online)
}

#[test]
fn tasks_stay_the_same_if_a_runner_dies_between_landing_a_dependency_and_completing_it() {
    let (project, online) = kill_runner_as_it_lands();

    run(&project, 0, online);

    let statuses = Vec::from_iter(tasks(&project).iter().map(|task| task["status"].clone()));
    assert_eq!(statuses, ["completed"; 2]);
}

#[test]
fn fresh_start_does_not_continue_a_task_that_has_landed_without_being_completed() {
    let (project, online) = kill_runner_as_it_lands();

    run(&project, 0, &format!("{online} --fresh"));

    let completed = tasks(&project).into_iter().filter(|task| task["status"] == "completed");
    assert_eq!(completed.count(), 2);
}

#[test]
fn task_lands_once_even_from_a_clone_with_a_queue_of_its_own() {
    // Both clones have their own work in the check at the same time.
    let check = "ls work-* || exit 0; touch $TOP/checking-$(ls work-*)
        until [ $(ls $TOP/checking-* | wc -l) = 2 ]; do sleep 0.01; done";
    let project = project(&["A"], "touch work-$$").with_check(check);
    project.sh("repo", "add_origin; git clone --quiet ../server ../other");
    project.sh("repo", "settings '[machine]' 'build = 0'");

    let script = format!("{TEAM} export AGENTCOORD_LAND_REMOTE=origin; team --json");
    for runner in ["repo", "other"].map(|clone| project.start(clone, &script)) {
        assert_eq!(states(&expect_exit(runner, 0)), "landed");
    }

    assert_eq!(
        project.sh("server", "git ls-tree --name-only team/plan | grep -c work"),
        "1"
    );
}

/// This takes as long as the dead machine's claim lasts.
#[test]
fn survivor_takes_over_a_task_from_a_dead_machines_merge_queue() {
    let redis = RedisServer::start();
    let check = "[ ! -e work ] || ! mkdir $TOP/killed || kill -9 $(cat $TOP/runner)";
    let project = project(&["A"], "echo $PPID > $TOP/runner; echo $turn > work").with_check(check);
    let recipe = share(&project, &redis);
    project.expect("other", 137, &format!("{recipe}team || exit $?"));

    run(&project, 0, &format!("{recipe}team --deadline 2m"));

    // The machine comes back with its submission.
    assert_eq!(
        states(&project.expect("other", 0, &format!("{recipe}team --json"))),
        "landed"
    );
    assert_eq!(
        project.sh(
            "server",
            "git show team/plan:work; git log --oneline team/plan -- work | wc -l | xargs"
        ),
        "2\n1"
    );
}
