//! A check only counts for those whose environment variables are equivalent to the ones that it ran with.

use crate::support::project::{Gate, Project, expect_exit};

/// Logs each run, and fails on a file named `bad` unless the slow tests are skipped.
const CHECK: &str = r#"echo >> "$TOP/runs"; [ -n "$SKIP_SLOW" ] || [ ! -e bad ]"#;

/// Runs `queue` while the check of ann's branch holds up the others.
fn behind_ann(queue: impl FnOnce(&Project)) -> Project {
    let project = Project::new("branch ann; branch ben; branch cid").with_check(&format!("{}; {CHECK}", Gate::WAIT));
    let gate = Gate::new(&project);
    let first = project.start("ann", "change x x; land");
    gate.wait_for_arrival();

    queue(&project);
    gate.open();
    expect_exit(first, 0);
    project
}

#[test]
fn branch_does_not_land_because_another_agent_skips_tests() {
    let project = behind_ann(|project| {
        project.expect("ben", 6, "change y y; SKIP_SLOW=1 agentcoord land --wait 0");
        project.expect("cid", 6, "change bad z; agentcoord land --wait 0");
    });

    project.land("ben", 0);
    project.land("cid", 8);
    assert_eq!(project.log(), "start, x, y");
}

#[test]
fn resumed_landing_is_not_batched_by_its_former_environment() {
    let project = behind_ann(|project| {
        project.expect("ben", 6, "change y y; agentcoord land --wait 0");
        let queue = std::fs::read(project.path("repo/.git/agentcoord/land/submissions.json")).unwrap();
        let queue: serde_json::Value = serde_json::from_slice(&queue).unwrap();
        let ben = &queue["submissions"][1];
        project.sh("ben", &format!("kill -KILL {}", ben["process"]));
        let dir = project.path("repo/.git/agentcoord/land/branches");
        let lock = dir.join(&ben["id"].as_str().unwrap()[..16]).join("worker.lock");
        std::fs::File::open(lock).unwrap().lock_shared().unwrap();

        project.expect("ben", 6, "SKIP_SLOW=1 agentcoord land --wait 0");
        project.expect("cid", 6, "change bad z; agentcoord land --wait 0");
    });

    project.land("ben", 0);
    project.land("cid", 8);
}

#[test]
fn agents_in_different_terminals_and_worktrees_share_a_check() {
    let project = behind_ann(|project| {
        for (number, name) in ["ben", "cid"].into_iter().enumerate() {
            let script = format!(
                r#"change {name} x
                mkdir -p "$TOP/node" "$TOP/arg0/codex-arg0{name}"; ln -s node "$TOP/shell-{name}"
                export PATH="$TOP/arg0/codex-arg0{name}:$TOP/shell-{name}:$PWD/.venv/bin:$PATH" VIRTUAL_ENV="$PWD/.venv"
                export SHLVL={number} OLDPWD=/{name} TMUX_PANE=%{number} TERM_SESSION_ID={name} CODEX_THREAD_ID={name}
                agentcoord land --wait 0"#
            );
            project.expect(name, 6, &script);
        }
    });

    project.land("ben", 0);
    project.land("cid", 0);
    assert_eq!(project.count_lines("runs"), 2);
}

#[test]
fn pass_with_skipped_tests_does_not_count_for_another_landing() {
    let project = Project::new("branch ann; branch ben").with_check(CHECK);
    project.sh("ann", "change bad x; export SKIP_SLOW=1; land");

    // The same files once more, on another commit.
    project.expect("ben", 8, "git merge --quiet main; change bad y; change bad x; land");
}

#[test]
fn pass_with_skipped_tests_does_not_count_for_another_try() {
    let project = Project::new("").with_check(CHECK);
    project.sh("repo", "agentcoord locks acquire bad; put bad x");

    project.sh("repo", "SKIP_SLOW=1 agentcoord try");
    project.sh("repo", "SKIP_SLOW=1 TMUX_PANE=%1 agentcoord try");
    assert_eq!(project.count_lines("runs"), 1);

    project.expect("repo", 1, "agentcoord commit --try --message bad");
}

#[test]
fn dependencies_are_only_reused_in_an_equivalent_environment() {
    let settings = r#"settings 'setup = "echo >> $TOP/setups; echo $MODE > installed"' 'setup_inputs = ["f"]'"#;
    let project = Project::new(&format!("change .gitignore installed; {settings}; branch ann"));

    project.sh("ann", "export MODE=production; change x x; land; change y y; land");
    assert_eq!(project.count_lines("setups"), 1);

    project.sh("ann", "change z z; land");
    assert_eq!(project.count_lines("setups"), 2);
}
