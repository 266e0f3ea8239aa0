//! The printed steps fix a failed landing from wherever the agent is, and its newer work is safe.

use super::scene::Scene;

/// The ways to start the next task.
const STARTS: [&str; 3] = ["git switch -qc next main", "git switch -qc next", "true"];
const FIX_CHECK: &str = "git rm -q bad; save fix";
const RESOLVE: &str = "if $LAND; then exit 1; fi; put f both";

/// Fails the first landing while the agent has newer work, both committed and not, then lands everything.
fn recover(start: &str, trouble: &str, work: &str, fix: &str) -> Scene {
    let scene = Scene::new(work);
    scene.sh("ann", &format!("{start}; change g g; put g edited; put h untracked"));
    let branch = scene.sh("ann", "git branch --show-current");
    scene.sh("repo", trouble);
    scene.finish();

    scene.follow_steps(&scene.hear(), "ann", fix);

    assert_eq!(scene.sh("ann", "git branch --show-current"), branch);
    assert_eq!(scene.sh("ann", "git status --porcelain"), " M g\n?? h");
    // On the first task's own branch, these commits could be more fixes for that.
    let task = format!("--task {}", scene.id("two"));
    let task = if start == "true" { task.as_str() } else { "" };
    scene.sh("ann", &format!("save h; agentcoord land --no-wait {task}; land"));
    assert_eq!(scene.statuses(), ["completed", "completed"], "{start}");

    scene.sh("ann", "agentcoord agents deregister");
    assert_eq!(scene.inbox(), "[]");
    scene
}

#[test]
fn steps_fix_a_failed_check() {
    for start in STARTS {
        let scene = recover(start, "true", "put f new; change bad x", FIX_CHECK);
        assert_eq!(scene.log(), "start, bad, fix, g, h", "{start}");
    }
}

#[test]
fn steps_resolve_a_conflict() {
    for start in STARTS {
        let scene = recover(start, "put f theirs; save theirs", "change f mine", RESOLVE);
        assert_eq!(scene.log(), "start, theirs, f, g, h", "{start}");
        assert_eq!(scene.show("f"), "both");
    }
}

#[test]
fn steps_never_set_work_aside_on_main() {
    let scene = Scene::new("put f new; change bad x");
    scene.sh("repo", "git switch -q --detach");
    scene.sh("ann", "git switch -q main; put h untracked");
    scene.finish();

    scene.follow_steps(&scene.hear(), "ann", FIX_CHECK);
    scene.wait_for_workers();

    assert_eq!(scene.sh("ann", "git branch --show-current"), "wip");
    assert_eq!(scene.log(), "start, bad, fix");
    assert_eq!(scene.sh("ann", "git status --porcelain"), "?? h");
}

#[test]
fn steps_recreate_a_removed_worktree_and_leave_the_main_checkout_alone() {
    let scene = Scene::new("put f new; change bad x");
    scene.sh("repo", "rm -r ../ann; put h untracked");
    scene.finish();

    let report = scene.person("repo").agent("ann").run(&["locks"]).stderr;
    let recreate = report.split('`').find(|step| step.starts_with("git ")).unwrap();
    let retry = format!("land --task {}", scene.id("one"));
    scene.sh(
        "repo",
        &format!("export AGENTCOORD_AGENT=ann; {recreate}; {FIX_CHECK}; {retry}"),
    );

    assert_eq!(scene.log(), "start, bad, fix");
    assert_eq!(scene.statuses(), ["completed", "claimed"]);
    assert_eq!(scene.sh("repo", "git status --porcelain"), "?? h");
}

#[test]
fn stacked_branch_does_not_land_the_commits_that_failed() {
    for start in ["git switch -qc next", "true"] {
        let scene = Scene::new("put f new; change bad x");
        // Together, the two branches would pass the check.
        scene.sh("ann", &format!("{start}; git rm -q bad; change g g"));
        let land = format!(
            "AGENTCOORD_CHECK=true agentcoord land --no-wait --task {}",
            scene.id("two")
        );
        scene.sh("ann", &land);
        scene.finish();

        let report = scene.hear();
        assert_eq!(scene.log(), "start");
        assert_eq!(scene.statuses(), ["claimed", "claimed"]);

        scene.follow_steps(&report, "ann", FIX_CHECK);
        scene.sh("ann", &format!("agentcoord land --no-wait --task {}", scene.id("two")));
        scene.land("ann", 0);

        assert_eq!(scene.log(), "start, bad, fix, g");
        assert_eq!(scene.statuses(), ["completed", "completed"]);
    }
}

#[test]
fn branch_on_top_of_a_failure_is_refused_until_it_drops_those_commits() {
    let scene = Scene::new("change bad x");
    scene.sh("ann", "git switch -qc next; change g g");
    scene.finish();
    scene.hear();

    let refusal = scene.land("ann", 5).text();
    let drop = &refusal[refusal.find("git rebase").unwrap()..];
    scene.sh("ann", &format!("{}; land", drop.lines().next().unwrap()));

    assert_eq!(scene.log(), "start, g");
    assert_eq!(scene.statuses(), ["claimed", "completed"]);
}

#[test]
fn branch_that_was_reset_for_other_work_does_not_complete_the_failed_task() {
    let scene = Scene::new("change f mine");
    scene.sh("repo", "change f theirs");
    scene.finish();
    scene.hear();

    scene.sh("ann", "git reset -q --hard main; change g g; land");

    assert_eq!(scene.statuses(), ["claimed", "claimed"]);
}

#[test]
fn plain_land_fails_if_an_earlier_landing_does() {
    let scene = Scene::new("change bad x");
    scene.sh("ann", "git switch -qc next main; change g g; agentcoord land --no-wait");
    scene.finish();

    scene
        .land("ann", 8)
        .assert_mentions(&["next has landed", "agentcoord switch", &scene.id("one")]);

    // The exit code comes from the state, however often the failure has been shown.
    assert_eq!(scene.hear(), "");
    scene.land("ann", 8);
    scene.sh("ann", "agentcoord land --cancel; land");
}

#[test]
fn more_commits_on_a_queued_branch_belong_to_its_task_and_can_repair_it() {
    let scene = Scene::new("put f new; change bad x");

    let queued = scene.expect("ann", 0, &format!("{FIX_CHECK}; agentcoord land --no-wait"));
    scene.finish();

    queued.assert_mentions(&["--task", "agentcoord tasks done", &scene.id("one")]);
    assert_eq!(scene.log(), "start, bad, fix");
    assert_eq!(scene.statuses(), ["completed", "claimed"]);
}

#[test]
fn conflict_only_names_the_files_that_need_resolving() {
    let add = |item: &str| format!("echo '- {item}' >> NEWS.md; put code {item}; save {item}");
    let start = "(cd ../repo; put NEWS.md '- start'; put code old; save news); git merge -q --ff-only main";
    let scene = Scene::new(&format!("{start}; {}", add("apples")));
    scene.sh("repo", &add("pears"));
    scene.finish();

    let report = scene.hear();
    assert!(report.contains("code") && !report.contains("NEWS.md"), "{report}");
}

#[test]
fn branch_completes_its_new_task_once_the_fix_for_its_earlier_one_has_landed() {
    let scene = Scene::new("change f mine");
    scene.sh("ann", "change g g");
    scene.sh("repo", "put f theirs; save theirs");
    scene.finish();
    scene.follow_steps(&scene.hear(), "ann", RESOLVE);
    scene.wait_for_workers();

    scene.sh(
        "ann",
        &format!("agentcoord land --no-wait --task {}; land", scene.id("two")),
    );

    assert_eq!(scene.statuses(), ["completed", "completed"]);
}
