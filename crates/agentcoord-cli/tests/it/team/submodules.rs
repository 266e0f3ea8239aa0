//! Submodules, and other repositories inside an agent's worktree.

use super::fixture::{landed, project, run, states};

#[test]
fn new_repository_lands_as_files() {
    let agent = "git init -q $task; touch $task/file
        [ $task = Empty ] || (cd $task; git add .; git -c user.name=a -c user.email=a@b commit -qm a)
        [ $task != Linked ] || { git add .; git commit -qm link
            git clone -q $task $task/a; git clone -q $task $task/a/b; }";
    let project = project(&["Empty", "Committed", "Linked"], agent);

    run(&project, 0, "team");

    assert_eq!(
        landed(&project),
        "Committed/file Empty/file Linked/a/b/file Linked/a/file Linked/file"
    );
}

#[test]
fn new_repository_lands_as_files_whatever_had_its_name() {
    let agent = "case $task in Deleted) rm $task;; Removed | Submodule) git rm -qf $task;; esac
        git init -q $task; cd $task; echo $task > file; git add .; git -c user.name=a -c user.email=a@b commit -qm a
        [ $task != Branch ] || (cd ..; git add .)";
    let project = project(&["Deleted", "Removed", "Submodule", "Branch"], agent);
    let script = "git branch Branch; touch Deleted Removed
        git -c protocol.file.allow=always submodule -q add \"$PWD\" Submodule
        git -c protocol.file.allow=always submodule -q add -b Branch \"$PWD\" lib; save old; team -j 1";

    run(&project, 0, script);

    let files = project.sh("repo", "git grep -h . team/plan -- '*/file' | xargs");
    assert_eq!(files, "Branch Deleted Removed Submodule");
}

#[test]
fn new_submodule_is_never_turned_into_files_however_it_is_declared() {
    let agent = "git init -q lib; (cd lib; touch file; git add .; git -c user.name=a -c user.email=a@b commit -qm a)
        printf '[submodule \"lib\"]\\nPath = lib # ours\\nurl = ./lib\\n' > .gitmodules; git add .; exit 77";
    let project = project(&["One"], agent);

    let summary = run(&project, 1, "team --json").data();

    let worktree = summary["tasks"][0]["worktree"].as_str().unwrap();
    assert!(std::fs::exists(format!("{worktree}/lib/.git")).unwrap());
}

#[test]
fn work_in_a_submodule_keeps_its_worktree() {
    // The submodule is still there once nothing declares it.
    let agent = "git -c protocol.file.allow=always submodule -q update --init; echo precious > lib/f
        rm .gitmodules; exit 77";
    let project = project(&["One"], agent);
    let script = "git -c protocol.file.allow=always submodule -q add \"$PWD\" lib; save lib; team --json";

    let summary = run(&project, 1, script).data();

    let worktree = summary["tasks"][0]["worktree"].as_str().unwrap();
    assert_eq!(
        std::fs::read_to_string(format!("{worktree}/lib/f")).unwrap(),
        "precious\n"
    );
}

#[test]
fn files_in_a_submodule_that_is_not_checked_out_keep_their_worktree() {
    let agent = "rm -rf $task/.git; echo precious > $task/file; touch beside-$task";
    let project = project(&["Absent", "Undeclared", "Emptied"], agent);
    let script = "git submodule -q add \"$PWD\" Absent; git submodule -q add \"$PWD\" Emptied
        git submodule -q deinit -f Absent; git clone -q . Undeclared; save submodules; team --json";

    let output = run(&project, 8, script);

    assert_eq!(states(&output), "failed failed failed");
    for task in output.data()["tasks"].as_array().unwrap() {
        assert_eq!(task["reason"], "its agent changed files inside a submodule");
        let [worktree, title] = ["worktree", "title"].map(|field| task[field].as_str().unwrap());
        let content = std::fs::read_to_string(format!("{worktree}/{title}/file"));
        assert_eq!(content.unwrap(), "precious\n");
    }
}

#[test]
fn agent_can_move_its_files_out_of_a_submodule_or_make_that_an_ordinary_directory() {
    let agent = "case $task$turn in
            *1) touch $task/file;;
            Moved2) grep -q \"Your changes in Moved can't land\" $prompt; mv Moved/file moved;;
            Vendored2) git rm -q --cached Vendored;;
        esac; say 'DONE: it'";
    let project = project(&["Moved", "Vendored"], agent);
    let script = "git clone -q . Moved; git clone -q . Vendored; save submodules
        rm -rf Moved Vendored; mkdir Moved Vendored
        AGENTCOORD_SETUP='touch Moved/from-setup' crew claude";

    run(&project, 0, script);

    assert_eq!(landed(&project), "Vendored Vendored/file moved");
}

/// Adds the submodule `lib`, which has the submodule `inner`. Only `lib` is checked out.
const NESTED: &str = r#"git init -q $TOP/inner; (cd $TOP/inner; change f old); add_submodule old
    (cd $TOP/lib; git submodule -q add $TOP/inner inner; save inner); git submodule -q update --remote; save inner"#;

#[test]
fn changes_at_any_depth_keep_their_worktree() {
    let agent = "touch $task; case $task in
        Absent) echo precious > lib/inner/f;;
        Edited) rm -rf lib/inner/src; git submodule -q update --init --recursive; echo precious > lib/inner/f;;
        Committed) rm -rf lib/inner/src; git submodule -q update --init --recursive
            cd lib/inner; echo precious > f; git commit -qam new --allow-empty;;
        Beside) echo precious > lib/inner/src/f;;
    esac";
    let project = project(&["Absent", "Edited", "Committed", "Beside"], agent);
    let setup = "mkdir -p lib/inner/src; touch lib/inner/src/from-setup";

    let output = run(
        &project,
        8,
        &format!("{NESTED}; AGENTCOORD_SETUP='{setup}' team --json"),
    );

    assert_eq!(states(&output), "failed failed failed failed");
    for task in output.data()["tasks"].as_array().unwrap() {
        assert_eq!(task["reason"], "its agent changed files inside a submodule");
        project.sh("repo", &format!("grep -rq precious {}/lib/inner", task["worktree"]));
    }
}

#[test]
fn what_the_setup_and_tools_leave_in_a_submodule_does_not_stop_a_task() {
    let agent = "touch $task; mkdir -p lib/__pycache__; touch lib/__pycache__/$task.pyc";
    let setup = "echo patched > lib/lib.sh; touch lib/from-setup";
    let project = project(&["One", "Two"], agent).with_variable("AGENTCOORD_SETUP", setup);

    let output = run(&project, 0, "add_submodule old; team -j 1");

    assert_eq!(landed(&project), "One Two");
    assert!(!output.text().contains("haven't landed"), "{}", output.text());
}

#[test]
fn task_that_catches_up_does_not_undo_what_another_did_to_a_submodule() {
    let upgrade = "git submodule -q update --init --remote";
    let cases = [
        ("", upgrade, "touch bad"),
        ("", upgrade, "echo Two > One"),
        ("git submodule -q deinit lib", upgrade, "touch bad"),
        ("", "git rm -q lib", "echo Two > One"),
        ("", "git rm -q lib; mkdir lib; touch lib/own", "touch bad"),
        ("", "git rm -q --cached lib; rm -rf lib/.git", "echo Two > One"),
    ];
    for (before, change, mistake) in cases {
        // The first two turns of Two end in a failed check or a conflict, either of which brings in One's work.
        let agent = format!(
            "case $task$turn in
                One1) until [ -e $TOP/ready ]; do sleep 0.01; done; {change}; echo One > One;;
                One*) touch $TOP/failed; exit 1;;
                Two1) git submodule -q update --init; touch $TOP/ready
                    until git cat-file -e team/plan:One || [ -e $TOP/failed ]; do sleep 0.1; done; touch Two; {mistake};;
                Two2) echo One > One; touch bad; git add --all;;
                *) rm bad;;
            esac"
        );
        let project = project(&["One", "Two"], &agent);
        let script = format!("add_submodule old; (cd ../lib; change lib.sh new)\n{before}\nteam -j 2");

        run(&project, 0, &script);

        let touched = project.sh("repo", "git log --format=%s main..team/plan -- lib");
        assert_eq!(touched, "One", "{before}; {change}; {mistake}");
    }
}

#[test]
fn upgrade_lands_even_if_it_is_made_while_resolving_a_conflict() {
    let agent = r#"case $turn in
        1) echo mine > f; git worktree add -q $TOP/other team/plan; cd $TOP/other; echo theirs > f
            git commit -qam theirs; git switch -q --detach;;
        *) echo both > f; git submodule -q update --remote;;
    esac"#;
    let project = project(&["One"], agent);

    run(&project, 0, "add_submodule old; (cd ../lib; change lib.sh new); team");

    assert_eq!(landed(&project), "f lib");
}

#[test]
fn submodule_that_the_agent_adds_and_then_untracks_lands_as_files() {
    let agent = "if [ $turn = 1 ]; then git submodule -q add $TOP/repo lib; touch bad
        else git rm -qf --cached lib; rm bad .gitmodules; fi";
    let project = project(&["One"], agent);

    run(&project, 0, "team");

    assert_eq!(landed(&project), "lib/PLAN.md lib/f");
}

#[test]
fn commit_inside_a_submodule_only_fails_its_own_task() {
    let agent = "touch $task; [ $task$turn != One1 ] || (cd lib; echo new > lib.sh; git commit -qam new)";
    let project = project(&["One", "Two"], agent);

    let output = run(&project, 8, "add_submodule old; team --json");

    assert_eq!(states(&output), "failed landed");
    assert!(output.data()["tasks"][0]["worktree"].is_string());
}
