//! A task that's claimed with a branch is completed by that branch alone, and `switch` moves between such branches.

use crate::support::project::{Gate, Project};

/// Defines `$ONE`, `$TWO` and `$THREE` for later scripts.
fn with_tasks(check: &str) -> Project {
    let mut project = Project::new("branch ann; branch bob").with_check(check);
    for name in ["ONE", "TWO", "THREE"] {
        let id = project.sh("repo", &format!("agentcoord tasks add 'Task {name}' -o id"));
        project = project.with_variable(name, &id);
    }
    project
}

fn statuses(project: &Project) -> String {
    let script = r#"for id in $ONE $TWO $THREE; do
        agentcoord --json tasks show $id | grep -o '"status": *"[a-z_]*' | head -n 1 | cut -d '"' -f 4
    done"#;
    project.sh("repo", script).replace('\n', " ")
}

#[test]
fn next_starts_a_branch_and_returns_to_it_after_a_fix() {
    let project = with_tasks("test ! -e bad");
    project.sh(
        "ann",
        "agentcoord tasks claim --branch login; change bad x; agentcoord land --no-wait --next",
    );
    let second = project.sh("ann", "git branch --show-current");
    assert!(second.starts_with("task-two-"), "{second}");
    project.sh("ann", "put f staged; git add f; put f edited; put new/file x");
    let work = "git status --porcelain -uall; git diff; git diff --cached";
    let before = project.sh("ann", work);

    project.land("ann", 8).assert_mentions(&["agentcoord switch"]);
    project.sh(
        "ann",
        "agentcoord switch $ONE; test ! -e new; git rm -q bad; change login x",
    );
    project.sh("ann", "agentcoord land --no-wait --next");

    assert_eq!(project.sh("ann", "git branch --show-current"), second);
    assert_eq!(project.sh("ann", work), before);
    project.sh("ann", "save two; land");
    assert_eq!(statuses(&project), "completed completed pending");
    assert_eq!(
        project.sh(
            "ann",
            "git for-each-ref refs/agentcoord/aside refs/agentcoord/submitted"
        ),
        ""
    );
}

#[test]
fn leaving_a_queued_branch_mentions_commits_that_will_not_land() {
    let project = with_tasks(Gate::WAIT);
    let _gate = Gate::new(&project);
    project.sh(
        "ann",
        "agentcoord tasks claim --branch login; change a a; agentcoord land --no-wait",
    );

    let without_commits = project.sh("ann", "agentcoord switch ann; agentcoord switch login");
    let with_commits = project.sh("ann", "change late x; agentcoord switch ann");

    assert!(!without_commits.contains("won't land"), "{without_commits}");
    assert!(
        with_commits.contains("on login after queuing it won't land"),
        "{with_commits}"
    );
}

#[test]
fn only_the_bound_branch_completes_its_task_even_after_a_rename_and_for_an_unknown_caller() {
    let project = with_tasks("true");
    project.sh(
        "ann",
        "agentcoord tasks claim --branch login; change login x; git branch -m renamed",
    );

    project.sh("ann", "agentcoord switch ann; change typo x");
    project
        .expect("ann", 5, "land --task $ONE")
        .assert_mentions(&["renamed"]);
    project.land("ann", 0);
    assert_eq!(statuses(&project), "claimed pending pending");

    project.sh("ann", "agentcoord switch $ONE");
    assert_eq!(project.person("ann").run(&["land"]).exit, 0);
    project.sh("ann", "agentcoord tasks claim; change follow-up x; land");
    assert_eq!(statuses(&project), "completed claimed pending");
}

#[test]
fn task_can_start_on_top_of_a_queued_branch() {
    let project = with_tasks(Gate::WAIT);
    let gate = Gate::new(&project);
    project.sh(
        "ann",
        "agentcoord tasks claim; change a a; agentcoord land --no-wait; change unfinished x",
    );

    project.sh(
        "bob",
        "agentcoord tasks claim --branch --from ann; change b b; agentcoord land --no-wait",
    );
    gate.open();
    project.land("bob", 0);
    project.sh("ann", "agentcoord tasks wait $ONE");

    assert_eq!(project.log(), "start, a, b");
    assert_eq!(statuses(&project), "completed completed pending");
}

#[test]
fn bad_requests_are_refused_before_anything_is_claimed_or_landed() {
    let project = with_tasks("true");

    project.expect("ann", 2, "agentcoord tasks claim --branch 'a b'");
    project.expect("ann", 3, "agentcoord tasks claim --branch --from nowhere");
    project.expect("repo", 5, "put f edited; agentcoord tasks claim --branch");
    project.expect("ann", 9, "agentcoord switch $ONE");
    let ambiguous = "for id in $ONE $TWO; do agentcoord tasks edit $id --title 'T1 Paint'; done";
    project.expect("ann", 2, &format!("{ambiguous}; agentcoord switch T1 --from main"));
    project.expect("ann", 3, "change a a; land --task 00000000");
    project.expect("ann", 9, "land --task $ONE");

    assert_eq!(statuses(&project), "pending pending pending");
    assert_eq!(project.log(), "start");
}

#[test]
fn branch_does_not_land_without_the_work_that_was_set_aside() {
    let project = with_tasks("true");
    project.sh(
        "ann",
        "change a a; put b b; agentcoord tasks claim --branch; git switch -q ann",
    );

    project.land("ann", 5).assert_mentions(&["agentcoord switch ann"]);

    project.sh("ann", "change c c; agentcoord switch ann; save b; land");
    assert_eq!(project.files(), "a b c f");
}

#[test]
fn work_that_was_set_aside_follows_a_renamed_branch() {
    let project = with_tasks("true");
    project.sh("ann", "put b b; agentcoord tasks claim --branch; git branch -m ann new");

    project.sh("ann", "agentcoord switch new; save b; land --no-task");

    assert_eq!(project.files(), "b f");
}

#[test]
fn staged_work_stays_with_its_branch_even_if_that_moves() {
    for work in [
        "put f staged; git add f; put f unstaged",
        "(cd lib; change lib.sh new); git add lib",
    ] {
        let project = Project::new("add_submodule old; git branch other; git switch -qc ann");
        let staged = project.sh("repo", &format!("{work}; git diff --cached"));

        assert_eq!(project.sh("repo", "agentcoord switch other >&2; git diff --cached"), "");
        project.sh(
            "repo",
            "git commit -q --allow-empty -m more; git branch -f ann; agentcoord switch ann",
        );

        assert_eq!(project.sh("repo", "git diff --cached"), staged);
    }
}

#[test]
fn staged_work_that_conflicts_with_its_moved_branch_is_kept_in_a_ref() {
    let project = Project::new("git branch other; git switch -qc ann; put f staged; git add f; put f unstaged");
    project.sh("repo", "agentcoord switch other; change f theirs; git branch -f ann");

    let error = project.sh("repo", "! agentcoord switch ann 2>&1");

    let name = project.sh("repo", "git for-each-ref --format='%(refname)' refs/agentcoord");
    assert!(error.contains(&name), "{error}");
    assert_eq!(
        project.sh("repo", &format!("git show {name}^2:f {name}:f")),
        "staged\nunstaged"
    );
}

#[test]
fn reset_branch_with_changes_to_the_same_files_has_to_say_what_they_are() {
    for (flag, log, expected) in [
        ("--task $ONE", "start, second", "completed claimed pending"),
        ("--task $TWO", "start, first, second", "completed completed pending"),
    ] {
        let project = with_tasks(Gate::WAIT);
        let gate = Gate::new(&project);
        project.sh(
            "ann",
            "agentcoord tasks claim; put f new; change first x; agentcoord land --no-wait --next",
        );
        gate.wait_for_arrival();

        project.expect(
            "ann",
            5,
            "git reset -q --hard main; put f new; change second x; agentcoord land --no-wait",
        );
        project.sh("ann", &format!("agentcoord land --no-wait {flag}"));
        gate.open();
        project.land("ann", 0);

        assert_eq!((project.log().as_str(), statuses(&project).as_str()), (log, expected));
    }
}

#[test]
fn task_branch_that_is_reset_for_another_task_does_not_replace_its_submission() {
    let project = with_tasks(Gate::WAIT);
    let gate = Gate::new(&project);
    project.sh(
        "ann",
        "agentcoord tasks claim --branch; change a a; agentcoord land --no-wait",
    );

    project.expect(
        "ann",
        5,
        "agentcoord tasks claim; git reset -q --hard main; change b b; land",
    );
    gate.open();
    project.sh("ann", "land --task $TWO");

    assert_eq!(statuses(&project), "completed completed pending");
}

#[test]
fn repeating_next_claims_one_task_and_uncommitted_work_is_never_taken_as_queued() {
    let project = with_tasks(Gate::WAIT);
    let gate = Gate::new(&project);

    project.sh(
        "ann",
        "agentcoord tasks claim; change a a; for _ in 1 2; do agentcoord land --no-wait --next; done",
    );
    for flags in ["--no-wait --next", "--next"] {
        project.expect(
            "ann",
            5,
            &format!("git switch -qC next; put b b; agentcoord land {flags}"),
        );
    }

    assert_eq!(statuses(&project), "claimed claimed pending");
    gate.open();
    project.sh("ann", "agentcoord tasks wait $ONE");
}

#[test]
fn switch_never_destroys_what_git_has_no_copy_of() {
    for (work, precious) in [
        ("git rm -q --cached f; put .gitignore f; put f key", "f"),
        ("put .gitignore '*.env'; rm f; put f/new x; put f/a.env key", "f/a.env"),
        ("rm f; git init -q f; put f/a key; (cd f; save a)", "f/.git/HEAD"),
    ] {
        let project = with_tasks("true");
        let before = project.sh("ann", &format!("{work}; cat {precious}"));

        project.expect("ann", 5, "agentcoord tasks claim --branch");

        assert_eq!(project.sh("ann", &format!("cat {precious}")), before);
        assert_eq!(statuses(&project), "pending pending pending");
    }
}

#[test]
fn files_that_another_branch_ignores_are_not_set_aside() {
    let project = with_tasks("true");
    project.sh("ann", "git switch -qc new; change .gitignore deps; put deps/a x");

    project.sh("ann", "agentcoord switch ann; put b b; agentcoord switch new");

    assert_eq!(project.sh("ann", "ls"), "deps\nf");
}

#[test]
fn new_branch_does_not_inherit_the_work_of_a_deleted_one() {
    let project = with_tasks("true");
    project.sh(
        "ann",
        "agentcoord tasks claim --branch fix; put junk x; agentcoord switch ann",
    );

    project.sh("ann", "git branch -qD fix; agentcoord tasks claim --branch fix");

    assert_eq!(project.sh("ann", "ls"), "f");
}

#[test]
fn branch_on_top_of_another_task_waits_until_that_is_queued() {
    let project = with_tasks(Gate::WAIT);
    let gate = Gate::new(&project);
    project.sh("ann", "agentcoord tasks claim --branch one; change a a");
    project.sh("bob", "agentcoord tasks claim --branch two --from one; change b b");

    project.land("bob", 5).assert_mentions(&["commits from one"]);

    project.sh("ann", "agentcoord land --no-wait");
    project.sh("bob", "agentcoord land --no-wait");
    gate.open();
    project.land("bob", 0).assert_mentions(&["two on main: 1 commit"]);
}

#[test]
fn advice_for_a_branch_on_top_of_a_cancelled_task_works() {
    let project = with_tasks("test ! -e a");
    project.expect("ann", 8, "agentcoord tasks claim --branch one; change a a; land");
    project.sh("ann", "agentcoord tasks claim $TWO --branch two --from one; change b b");
    project.sh("repo", "agentcoord tasks cancel $ONE");

    let advice = "agentcoord switch one && agentcoord land --no-task --no-wait";
    project.land("ann", 5).assert_mentions(&[advice]);

    project.sh("ann", advice);
}

#[test]
fn landing_is_reported_although_next_cannot_switch() {
    let project = with_tasks(Gate::WAIT);
    project.sh(
        "ann",
        "agentcoord tasks claim --branch one; git rm -q --cached f; change .gitignore f",
    );
    let _gate = Gate::new(&project);

    let output = project.expect("ann", 1, "agentcoord land --no-wait --next");

    output.assert_mentions(&["queued one", "agentcoord switch"]);
}

#[test]
fn people_hear_of_a_task_that_was_cancelled_during_its_push() {
    let project = with_tasks("true").with_variable("AGENTCOORD_LAND_REMOTE", "origin");
    let hook = r#"printf '#!/bin/sh\nunset GIT_DIR; cd $TOP/repo; agentcoord tasks cancel $ONE' > $TOP/server/hooks/post-receive"#;
    project.sh(
        "repo",
        &format!("add_origin; {hook}; chmod +x $TOP/server/hooks/post-receive"),
    );

    project.sh("ann", "agentcoord tasks claim; change a a; land");

    let inbox = project.person("repo").data(&["inbox"]).to_string();
    assert!(inbox.contains("was cancelled too late"), "{inbox}");
}

#[test]
fn commits_for_an_earlier_task_do_not_complete_the_next_one() {
    for script in [
        "change one x; agentcoord tasks done --next",
        "change one x; agentcoord tasks done --next; git rebase -q main",
        "change one x; agentcoord tasks done --next; git merge -q --no-edit main",
        "change one x; agentcoord tasks done --next; git commit -q --amend -m Reworded",
        "change bad x; agentcoord tasks done --next; ! land; git rm -q bad; change one x",
        // A late fix looks just like work on the second task.
        "change one x; agentcoord tasks done --next; change fix x",
        "change one x; land --next; change fix x",
        "change one x; agentcoord tasks done; agentcoord tasks claim; change fix x; git rebase -q main",
        "put one x; agentcoord tasks done; save one; agentcoord tasks claim",
        "change one x; agentcoord tasks release $ONE; agentcoord tasks claim $TWO",
        "change one x; agentcoord tasks claim $TWO; agentcoord tasks done $ONE",
        "change one x; agentcoord tasks done; agentcoord tasks claim $THREE; agentcoord tasks done --next",
    ] {
        let project = with_tasks("test ! -e bad");
        project.sh("repo", "change other x");

        project.sh("ann", &format!("agentcoord tasks claim $ONE; {script}"));
        project.land("ann", 0).assert_mentions(&["doesn't complete task"]);
        assert_eq!(statuses(&project).split(' ').nth(1), Some("claimed"), "{script}");
    }
}

#[test]
fn an_earlier_task_does_not_keep_a_landing_from_completing_the_next_one() {
    for script in [
        // The first task needs no changes.
        "agentcoord tasks done; agentcoord tasks claim; change two x",
        "change one x; land; agentcoord tasks claim; change two x",
        "change one x; land --next; git switch -qc two; change two x",
        "agentcoord tasks claim $TWO; change both x; agentcoord tasks done $ONE",
        // The second task is claimed after its work is done, or claimed again.
        "change one x; land; change two x; agentcoord tasks claim",
        "agentcoord tasks done --next; change two x; agentcoord tasks release $TWO; agentcoord tasks claim $TWO",
    ] {
        let project = with_tasks("true");

        project.sh("ann", &format!("agentcoord tasks claim $ONE; {script}; land"));
        assert_eq!(statuses(&project), "completed completed pending", "{script}");
    }
}

#[test]
fn bare_done_after_landing_with_next_completes_nothing() {
    for claim in ["claim --branch", "claim $ONE --branch; agentcoord tasks claim"] {
        let project = with_tasks("true");
        project.sh("ann", &format!("agentcoord tasks {claim}; change one x; land --next"));

        project.expect("ann", 2, "agentcoord tasks done");
        assert_eq!(statuses(&project), "completed claimed pending");

        project.sh("ann", "change two x; land");
        assert_eq!(statuses(&project), "completed completed pending");
    }
}

#[test]
fn landing_says_how_to_complete_a_task_that_it_leaves_open() {
    let project = with_tasks("true");
    project.sh("ann", "agentcoord tasks claim --branch; change one x; land");
    let id = project.sh("ann", "agentcoord tasks claim -o id; change two x");

    let advice = format!("agentcoord tasks done {id}");
    project.land("ann", 0).assert_mentions(&[&advice]);
    let again = project.sh("ann", &format!("land --task {id} 2>&1"));
    assert!(again.contains("no task was completed"), "{again}");
    project.sh("ann", &advice);
    assert_eq!(statuses(&project), "completed completed pending");
}

#[test]
fn leaving_a_branch_says_if_its_commits_are_nowhere_else() {
    for (script, is_warned) in [
        ("change one x; agentcoord tasks done", true),
        (
            "git switch -q -c plain; git branch -q -D one; git branch -m one; change one x",
            true,
        ),
        ("agentcoord tasks done", false),
        ("change one x; land --squash", false),
        ("change one x; agentcoord land --no-wait", false),
        ("change one x; git update-ref refs/remotes/origin/one HEAD", false),
    ] {
        let project = with_tasks("true");
        project.sh("ann", "agentcoord tasks claim --branch one");
        project.sh("repo", "change other x");
        project.sh("ann", script);

        let output = project.sh("ann", "agentcoord tasks claim --branch");
        assert_eq!(
            output.contains("on one haven't landed"),
            is_warned,
            "{script}: {output}"
        );
        if is_warned {
            project.sh("ann", "agentcoord switch one; land; git cat-file -e main:one");
        }
        // This waits for any landing that's still in the queue.
        project.sh("ann", "land");
    }
}
