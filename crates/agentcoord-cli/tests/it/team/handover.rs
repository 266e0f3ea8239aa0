//! `land team/plan`.

use super::fixture::{advice, project, restore_state, run, save_state};

const BRANCHES: &str = "git branch --format='%(refname:short)' | xargs; git worktree list | wc -l | xargs";

#[test]
fn run_lands_on_todays_base_from_anywhere_and_leaves_only_unlanded_work() {
    let project = project(
        &["A", "B", "Fails"],
        "touch $task; [ $task != Fails ] || [ -e $TOP/fixed ] || exit 1",
    );
    run(&project, 8, "team");
    save_state(&project);

    for (flag, commits) in [("", "3"), ("--squash", "1")] {
        restore_state(&project);
        let script = "change later x; git tag later; put f edited; put sub/draft x; cd sub";

        let output = run(&project, 0, &format!("{script}; agentcoord land team/plan {flag}"));

        output.assert_mentions(&["landed team/plan on main", "these branches stay"]);
        assert_eq!(project.files(), "A B PLAN.md f later");
        assert_eq!(project.sh("repo", "git rev-list --count later..main"), commits);
        assert_eq!(
            project.sh("repo", "git status --short --branch"),
            "## main\n M f\n?? sub/"
        );
        let left = project.sh("repo", BRANCHES);
        assert!(
            left.starts_with("main team/plan-") && left.split(' ').count() == 2 && left.ends_with("\n1"),
            "{left}"
        );

        run(&project, 3, "agentcoord land team/plan");
        run(&project, 0, "touch ../fixed; team --retry; agentcoord land team/plan");
        assert_eq!(
            (project.files(), project.count_lines("turns-A")),
            ("A B Fails PLAN.md f later".into(), 1)
        );
        assert_eq!(project.sh("repo", BRANCHES), "main\n1");
    }
}

#[test]
fn plan_that_is_not_committed_is_ticked_in_place() {
    let project = project(&["A"], "touch $task");

    run(
        &project,
        0,
        "git rm -q --cached PLAN.md; git commit -qm untrack; team; agentcoord land team/plan",
    );

    assert_eq!(
        project.sh("repo", "cat PLAN.md; git status --short"),
        "- [x] A\n?? PLAN.md"
    );
    run(&project, 0, "team").assert_mentions(&["nothing new"]);
    run(&project, 0, "team --dry-run").assert_mentions(&["nothing new"]);
}

#[test]
fn committed_edit_is_ticked_again_unless_it_may_be_a_new_plan() {
    let project = project(&[], "touch $task");
    run(&project, 0, "change PLAN.md '# Shop' '- [ ] A' '- [ ] B'; team -j 2");
    save_state(&project);

    // The tests of `Ticker` have more kinds of edit.
    for (edit, expected) in [
        (
            "put PLAN.md '# Shop' '- [ ] C' '- [ ] D' '- [ ] B'",
            "# Shop - [ ] C - [ ] D - [ ] B",
        ),
        (
            "git mv PLAN.md NEXT.md; echo '- [ ] C' >> NEXT.md",
            "# Shop - [x] A - [x] B - [ ] C",
        ),
    ] {
        restore_state(&project);

        let output = run(&project, 0, &format!("{edit}; save edit; agentcoord land team/plan"));

        let show = "git status --short --branch; git rev-list --merges main; cat A B *.md | xargs";
        assert_eq!(project.sh("repo", show), format!("## main\n{expected}"));
        assert_eq!(output.stderr.contains("stay open: "), expected.ends_with("[ ] B"));
    }
}

#[test]
fn plan_outside_the_repository_names_its_run_and_is_ticked_if_it_can_be() {
    for (item, ticked) in [("- [ ] A", "- [x] A"), ("1. A", "1. A")] {
        let project = project(&[], "touch $task");
        let team = "agentcoord team $TOP/plans/shop.md --yes -- sh $TOP/agent";

        let script = format!("put ../plans/shop.md '{item}'; {team}; agentcoord land team/shop");
        let output = run(&project, 0, &script);

        assert!(!output.stderr.contains("failed") && !output.stderr.contains("could not"));
        assert_eq!(project.sh("repo", "cat A ../plans/shop.md"), ticked);
    }
}

#[test]
fn squash_is_named_after_the_plan_and_our_commits_follow_the_convention() {
    let project = project(&[], "touch $task; echo \"DONE: feat: add $task\"");
    let edit = "echo '- [ ] C' >> PLAN.md; save 'docs: plan more'";
    run(
        &project,
        0,
        &format!("change PLAN.md '# Add payments' '- [ ] A' '- [ ] B'; git tag start; team; {edit}; team"),
    );
    let subjects = "git log --no-merges --format=%s start..team/plan | cut -d : -f 1 | sort -u | xargs";
    assert_eq!(project.sh("repo", subjects), "chore docs feat");

    run(&project, 0, "agentcoord land team/plan --squash");
    assert_eq!(project.sh("repo", "git log -1 --format=%s"), "feat: add payments");
}

#[test]
fn other_edits_to_the_plan_on_the_branch_land_with_the_persons() {
    let plan = "change PLAN.md Intro '' '- [ ] A' '- [ ] ~~B~~' '' Notes";
    let project = project(&[], "touch $task");
    run(&project, 0, &format!("{plan}; team"));
    save_state(&project);

    let edit = |change: &str| format!("sed '{change}' PLAN.md > p; mv p PLAN.md");
    // The tests of `merge_texts` have more pairs of edits.
    for (on_branch, then, expected) in [
        (r"s/\[ \] ~/[x] ~/", "save edit", "Mine - [x] A - [x] ~~B~~ Notes"),
        ("s/Notes/Theirs/", "true", "Mine - [x] A - [ ] ~~B~~ Theirs"),
        ("s/Intro/Theirs/", "true", "Mine - [x] A - [ ] ~~B~~ Notes"),
    ] {
        restore_state(&project);
        let review = format!(
            "git switch -q team/plan; {}; save review; git switch -q main",
            edit(on_branch)
        );
        run(&project, 0, &format!("{review}; {}; {then}", edit("s/Intro/Mine/")));

        let output = run(&project, 0, "agentcoord land team/plan");

        assert_eq!(project.sh("repo", "xargs < PLAN.md"), expected);
        assert_eq!(
            output.stderr.contains("kept your wording"),
            on_branch == "s/Intro/Theirs/"
        );
    }
}

#[test]
fn checkout_is_never_left_behind_for_other_files_that_are_in_the_way() {
    // The check stands in for a person who saves the file while it's running.
    let check = "echo >> $TOP/checks; [ ! -e $TOP/typing ] || echo mine > $TOP/repo/A";
    for remote in ["", "origin"] {
        let project = project(&["A"], "touch $task").with_check(check);
        let project = project.with_variable("AGENTCOORD_LAND_REMOTE", remote);
        run(
            &project,
            0,
            "add_origin; team; change later x; git push -q origin main; rm ../checks",
        );
        let show = "git symbolic-ref HEAD; git rev-parse main; git -C ../server rev-parse main";
        let before = project.sh("repo", show);

        run(&project, 5, "echo mine > A; agentcoord land team/plan").assert_mentions(&["uncommitted changes to A"]);
        assert!(!project.path("checks").exists());
        let refusal = run(&project, 5, "rm A; touch ../typing; agentcoord land team/plan --squash");

        assert_eq!(
            (project.sh("repo", show), project.sh("repo", "cat A")),
            (before, "mine".into())
        );
        run(
            &project,
            0,
            &format!("rm A ../typing; {}", refusal.find_command("agentcoord land")),
        );
        assert_eq!(
            project.sh("repo", "git diff --name-only main~ main | xargs"),
            "A PLAN.md"
        );
    }
}

#[test]
fn work_that_is_on_the_remote_has_landed_even_if_the_checkout_cannot_follow() {
    let project = project(&["A"], "touch $task").with_variable("AGENTCOORD_LAND_REMOTE", "origin");
    let save_during_push = "program .git/hooks/pre-push 'echo mine > $TOP/repo/A'";

    let script = format!("add_origin; team; {save_during_push}; agentcoord land team/plan");
    run(&project, 0, &script).assert_mentions(&["the local main wasn't updated"]);

    project.sh("server", "git show main:A");
    let show = "git symbolic-ref HEAD; cat A PLAN.md";
    assert_eq!(project.sh("repo", show), "refs/heads/main\nmine\n- [ ] A");
}

#[test]
fn kill_at_any_point_of_a_landing_loses_no_uncommitted_edit() {
    // Kills `land` right after each of the git commands that change the person's checkout or their branch.
    let git = r#"PATH=${PATH#*:} git "$@"; code=$?
        case " $* " in *" $KILL_AT "*) [ -e $TOP/killed ] || { touch $TOP/killed; kill -9 $(cat $TOP/pid); };; esac; exit $code"#;
    for command in ["reset --quiet", "--ff-only", "cat-file --filters"] {
        let project = project(&["A"], "touch $task");
        std::fs::write(project.path("git"), git).unwrap();
        run(
            &project,
            0,
            r#"program $TOP/trap/git 'exec sh $TOP/git "$@"'; team; echo '- [ ] B' >> PLAN.md"#,
        );

        let land = "sh -c 'echo $$ > $TOP/pid; exec agentcoord land team/plan'";
        run(
            &project,
            0,
            &format!("KILL_AT='{command}' PATH=$TOP/trap:$PATH {land} || test -e ../killed"),
        );
        project.sh("repo", "test -e ../killed; grep B PLAN.md");

        run(&project, 0, "agentcoord land team/plan");
        assert_eq!(
            project.sh(
                "repo",
                "git status --short --branch; cat A PLAN.md; git show HEAD:PLAN.md"
            ),
            "## main\n M PLAN.md\n- [x] A\n- [ ] B\n- [x] A",
            "{command}"
        );
    }
}

#[test]
fn conflict_or_failed_check_lands_nothing_and_the_advice_works() {
    let check = "test ! -e A -o ! -e rival -o -e peace";
    let project = project(&["A"], "echo $task > A; [ ! -e rival ] || touch peace").with_check(check);
    run(&project, 0, "team");
    save_state(&project);

    for (meanwhile, exit) in [("change A mine", 12), ("change rival x", 8)] {
        restore_state(&project);
        let before = project.sh("repo", &format!("{meanwhile}; git rev-parse main team/plan"));

        run(&project, exit, "agentcoord land team/plan").assert_mentions(&["agentcoord team PLAN.md"]);

        assert_eq!(project.sh("repo", "git rev-parse main team/plan"), before);
        assert_eq!(project.sh("repo", BRANCHES), "main team/plan\n1");
        run(&project, 0, "team; agentcoord land team/plan; agentcoord inbox --check");
        assert!(project.files().starts_with("A PLAN.md f"));
    }
}

#[test]
fn work_that_a_reviewer_dropped_is_neither_ticked_nor_brought_back() {
    for setup in ["true", "git rm -q --cached PLAN.md; git commit -qm untrack"] {
        let project = project(&["A", "B (after A)"], "touch $task").with_variable("AGENTCOORD_LAND_REMOTE", "origin");
        let review = "git branch --force team/plan $(git log --format=%H team/plan -- A)";
        run(&project, 0, &format!("{setup}; add_origin; team; {review}"));
        run(&project, 0, "agentcoord report team/plan").assert_mentions(&["1 removed"]);

        let refusal = run(&project, 5, "agentcoord land team/plan");
        let script = format!("{}; agentcoord land team/plan", advice(&refusal));
        run(&project, 0, &script).assert_mentions(&["taken off team/plan"]);

        project.sh("repo", "test -e A -a ! -e B");
        assert!(project.sh("repo", "cat PLAN.md").contains("[ ] B"));
    }
}

#[test]
fn work_that_was_dropped_in_another_clone_is_not_brought_back() {
    let project = project(&["A", "B (after A)"], "touch $task").with_variable("AGENTCOORD_LAND_REMOTE", "origin");
    let review = "git -C ../server branch --force team/plan $(git log --format=%H team/plan -- A)";
    run(&project, 0, &format!("add_origin; team; {review}"));

    let refusal = run(&project, 5, "agentcoord land team/plan");
    run(&project, 0, &format!("{}; agentcoord land team/plan", advice(&refusal)));

    project.sh("repo", "test -e A -a ! -e B");
}

#[test]
fn commit_that_was_amended_away_after_the_run_stays_away() {
    let project = project(&["A"], "touch $task");
    let amend = "git rm -q secret; git commit -q --amend --allow-empty -m clean";
    run(&project, 0, &format!("change secret x; team; {amend}"));

    let refusal = run(&project, 5, "agentcoord land team/plan");
    run(&project, 0, &format!("{}; agentcoord land team/plan", advice(&refusal)));

    assert_eq!(project.files(), "A PLAN.md f");
}

#[test]
fn run_that_is_going_on_or_unknown_is_refused() {
    let agent = "touch $task; cd $TOP/repo; env -u AGENTCOORD_TEAM agentcoord land team/plan || echo $? > $TOP/exit";
    let project = project(&["A"], agent);
    run(&project, 0, "team");

    assert_eq!(project.sh(".", "cat exit"), "4");
    run(&project, 3, "agentcoord land plan").assert_mentions(&["agentcoord land team/plan"]);
}

#[test]
fn run_with_a_remote_lands_there_and_its_branch_goes() {
    let project = project(&["A"], "touch $task").with_variable("AGENTCOORD_LAND_REMOTE", "origin");

    run(
        &project,
        0,
        "add_origin; team; agentcoord land team/plan; agentcoord inbox --check",
    );

    assert_eq!(
        project.sh(
            "server",
            "git branch --format='%(refname:short)'; git ls-tree --name-only main | xargs"
        ),
        "main\nA PLAN.md f"
    );
}

#[test]
fn run_whose_remote_branch_is_gone_lands_unless_the_base_has_moved() {
    let project = project(&["A"], "touch $task").with_variable("AGENTCOORD_LAND_REMOTE", "origin");
    run(&project, 0, "add_origin; team; git push -q origin :team/plan");
    save_state(&project);
    run(
        &project,
        5,
        "change later x; git push -q origin main; agentcoord land team/plan",
    );

    restore_state(&project);
    run(
        &project,
        0,
        "agentcoord land team/plan; git -C ../server cat-file -e main:A",
    );
}

#[test]
fn run_does_not_catch_up_with_a_base_that_has_lost_commits() {
    let project = project(&["A", "B"], "touch $task; [ $task = A ] || [ -e $TOP/fixed ] || exit 1");
    run(&project, 8, "change secret x; team");
    save_state(&project);

    for rewrite in [
        "git rm -q secret; git commit -q --amend --allow-empty -m clean",
        "git reset -q --hard HEAD~",
    ] {
        restore_state(&project);

        let refusal = run(&project, 5, &format!("{rewrite}; touch ../fixed; team --retry"));
        let script = format!("{}; team --retry; agentcoord land team/plan", advice(&refusal));
        run(&project, 0, &script);

        assert_eq!(project.files(), "A B PLAN.md f");
    }
}
