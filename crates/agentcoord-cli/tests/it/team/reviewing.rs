//! People review a run's branch with git: they revert, drop, reword and add commits, in one clone or several.

use super::fixture::{advice, landed, project, read_plan, restore_state, run, save_state, states};
use crate::support::project::Project;

/// Reverts the last change to `T2` on the run's branch.
const REVERT: &str =
    "git switch -q team/plan; git revert --no-edit $(git log -1 --format=%H -- T2); git switch -q main";
const REBASE: &str = "git rebase -q main team/plan; git switch -q main";
/// Takes that change out of the branch's history.
const REMOVE: &str =
    "c=$(git log -1 --format=%H team/plan -- T2); git rebase -q --onto $c~ $c team/plan; git switch -q main";

#[test]
fn work_that_was_undone_with_git_counts_as_dropped_however_the_run_lands() {
    for review in [
        format!("{REMOVE}; agentcoord land team/plan"),
        format!("{REVERT}; {REBASE}; agentcoord land team/plan --squash"),
    ] {
        let project = &project(&["T1", "T2"], "touch $task");
        run(project, 0, &format!("team; change other x; {review}")).assert_mentions(&["taken off team/plan"]);

        let report = run(project, 0, "agentcoord report team/plan --json");
        assert_eq!(states(&report), "landed cancelled");
        assert_eq!(states(&run(project, 0, "team --json")), "landed cancelled");
        run(project, 0, "agentcoord tasks tick");
        assert_eq!(project.sh("repo", "cut -c 3-8 PLAN.md | xargs"), "[x] T1 [ ] T2");

        run(project, 0, "agentcoord tell T2 After all; team");
        assert_eq!(landed(project), "T2");
    }
}

#[test]
fn merge_that_was_undone_or_outdated_is_not_taken_for_a_success() {
    let project = &project(&["T1", "T2"], "echo $task > $task");
    run(project, 0, "team");
    save_state(project);

    let revert = "git merge -q --no-ff --no-edit team/plan; git revert --no-edit -m 1 HEAD";
    run(project, 0, &format!("{revert}; agentcoord tasks tick")).assert_mentions(&["nothing to tick"]);
    assert_eq!(project.sh("repo", "agentcoord tasks | grep -c removed"), "2");

    restore_state(project);
    let reset = "git merge -q team/plan; git reset -q --hard ORIG_HEAD";
    let refusal = run(project, 5, &format!("{reset}; agentcoord land team/plan"));
    run(project, 0, &format!("{}; test -e T1 -a -e T2", advice(&refusal)));

    restore_state(project);
    let drop = "git tag pushed team/plan; agentcoord tasks cancel T2 --revert";
    run(
        project,
        0,
        &format!("{drop}; git merge -q --squash pushed; git commit -q --no-edit"),
    );
    run(project, 8, "agentcoord inbox --check").assert_mentions(&["main has work that you've dropped"]);
    let report = run(project, 0, "agentcoord report team/plan");
    let undo = report.stdout.split('`').nth(1).unwrap();
    run(
        project,
        0,
        &format!("{undo} --no-edit; test ! -e T2; agentcoord inbox --check"),
    );
}

#[test]
fn advice_gets_a_late_change_to_main() {
    let project = &project(&["T1", "T2"], "touch $task");
    let follow = |exit, script: &str, command| {
        let output = run(project, exit, script);
        run(project, 0, output.find_command(command));
        output
    };
    run(project, 0, "git tag before; team; git tag pushed team/plan");
    save_state(project);

    // The person lands the run, and then thinks of something.
    for flag in ["", "--squash"] {
        run(project, 0, &format!("agentcoord land team/plan {flag}"));
        run(project, 5, "agentcoord tell T1 More").assert_mentions(&["-- sh "]);
        follow(
            0,
            "git reset -q --hard before; agentcoord report team/plan",
            "git branch",
        );
        follow(0, "git switch -q team/plan; agentcoord tell T1 More", "git switch");
        follow(5, "agentcoord land team/plan", "agentcoord land");
        assert_eq!(project.files(), "Follow PLAN.md T1 T2 f");
        restore_state(project);
    }

    // Someone merges a copy from before the change.
    let merge = "git merge -q --squash pushed; git commit -qm Improve";
    run(project, 0, &format!("agentcoord tell T1 More; team; {merge}"));
    follow(0, "agentcoord report team/plan", "agentcoord land").assert_mentions(&["main doesn't match it"]);
    assert_eq!(project.files(), "Follow PLAN.md T1 T2 f");
}

#[test]
fn refused_drop_gives_no_advice_that_would_move_the_persons_branch() {
    let project = &project(&["T1", "T2"], "touch $task").with_variable("GIT_AUTHOR_DATE", "2026-01-01T00:00:00Z");
    run(
        project,
        0,
        &format!("team; {REVERT}; git branch -f team/plan team/plan~"),
    );

    // The merge queue takes the new revert for the one that has been removed.
    let refusal = run(project, 5, "agentcoord tasks cancel T2 --revert");
    assert!(!refusal.stderr.contains("git rebase"), "{}", refusal.stderr);
}

#[test]
fn work_that_was_undone_with_git_can_be_left_out_of_the_rest_of_the_run() {
    for (review, tick) in [(REVERT, "agentcoord tasks tick"), (REMOVE, "true")] {
        let project = &project(&["T1", "T2"], "echo $turn > $task");
        let refusal = run(project, 5, &format!("team; {review}; agentcoord tell T1 Again; team"));
        run(
            project,
            0,
            &format!("{tick}; grep -F '[ ] T2' PLAN.md; git checkout -q PLAN.md"),
        );

        let drop = refusal.find_command("agentcoord tasks cancel");
        run(project, 0, &format!("{drop}; team; agentcoord land team/plan"));

        project.sh("repo", "test -e T1 -a ! -e T2");
        assert_eq!(project.sh("repo", "cut -c 3-8 PLAN.md | xargs"), "[x] T1 [ ] T2");
    }
}

#[test]
fn remote_does_not_undo_a_review_that_has_yet_to_be_pushed() {
    for review in [
        REMOVE.to_owned(),
        format!("{REVERT}; change other x; git push -q origin main; {REBASE}"),
        "git branch --force team/plan $(git log -1 --format=%H team/plan -- T1)".to_owned(),
    ] {
        let project =
            &project(&["T1", "T2 (after T1)"], "touch $task").with_variable("AGENTCOORD_LAND_REMOTE", "origin");
        run(project, 0, &format!("add_origin; team; {review}"));
        let reviewed = project.sh("repo", "git rev-parse team/plan");

        let commands = [
            "team",
            "agentcoord tasks cancel T1 --revert",
            "agentcoord land team/plan",
        ];
        let refusals = commands.map(|command| run(project, 5, command));

        assert_eq!(project.sh("repo", "git rev-parse team/plan"), reviewed);
        for refusal in &refusals {
            refusal.assert_mentions(&["you've rewritten team/plan"]);
        }
        run(
            project,
            0,
            &format!("{}; agentcoord land team/plan", advice(&refusals[0])),
        );
        project.sh("repo", "test -e T1 -a ! -e T2");
    }
}

#[test]
fn work_whose_commit_has_lost_its_trailer_is_still_there() {
    for rewrite in [
        "git reset -q --soft main; git commit -qm Everything",
        "git reset -q --hard $(git log -1 --format=%H -- T2); git commit -q --amend -m Reworded",
    ] {
        let agent = "if [ $task = Revert ]; then rm T2; else echo $task > $task; echo $task >> f; fi";
        let project = &project(&["T1", "T2 (after T1)"], agent);
        run(
            project,
            0,
            &format!("team; git switch -q team/plan; {rewrite}; git switch -q main"),
        );
        save_state(project);

        assert_eq!(states(&run(project, 0, "team --json")), "landed landed");
        run(project, 0, "agentcoord land team/plan");
        assert_eq!(read_plan(project, "main"), "[x] T1 [x] T2");

        restore_state(project);
        run(
            project,
            0,
            "agentcoord tasks cancel T2 --revert; team; agentcoord land team/plan",
        );
        project.sh("repo", "test -e T1 -a ! -e T2");
        assert_eq!(read_plan(project, "main"), "[x] T1 [ ] T2");
    }
}

/// Runs a plan, and gives a colleague a copy of its branch in `other`.
fn project_with_colleague() -> Project {
    let project = project(&["T1", "T2"], "touch $task").with_variable("AGENTCOORD_LAND_REMOTE", "origin");
    let clone = "git clone -q ../server ../other; git -C ../other switch -q team/plan";
    run(&project, 0, &format!("add_origin; team; {clone}"));
    project
}

#[test]
fn work_that_a_colleague_has_dropped_is_neither_ticked_nor_landed_from_an_outdated_copy() {
    let project = &project_with_colleague();
    project.sh(
        "other",
        &format!("{REMOVE}; git push -qf origin team/plan; agentcoord land team/plan"),
    );

    run(
        project,
        0,
        "git pull -q origin main; agentcoord tasks tick; grep -F '[ ] T2' PLAN.md",
    );
    let refusal = run(project, 5, "agentcoord land team/plan");
    run(project, 0, &format!("{}; agentcoord inbox --check", advice(&refusal)));

    project.sh("server", "git cat-file -e main:T1; ! git cat-file -e main:T2");
}

#[test]
fn fixes_from_two_reviewers_both_land() {
    let project = &project_with_colleague();
    project.sh("other", "change theirs x; git push -q origin team/plan");

    let refusal = run(
        project,
        5,
        "git switch -q team/plan; change mine x; git switch -q main; team",
    );
    run(
        project,
        0,
        &format!(
            "export GIT_EDITOR=true; {}; team; agentcoord land team/plan",
            advice(&refusal)
        ),
    );

    project.sh("repo", "test -e mine -a -e theirs");
}
