//! What passes the check is what's committed, and one task leaves nothing behind for the next.

use super::fixture::{landed, project, prompt, run, states};

#[test]
fn check_sees_the_persons_ignored_files_but_not_the_agents() {
    let agent = "mkdir -p src/lib build; touch uses-lib src/lib/util build/out
        if [ $turn = 2 ]; then mv src/lib/util src; touch notes.local; fi";
    let check = "test -e own.local && { test ! -e uses-lib || test -e src/lib/util || test -e src/util; }";
    let project = project(&["One"], agent).with_check(check);

    let output = run(
        &project,
        0,
        "change .gitignore lib/ build/ '*.local'; touch own.local; team",
    );

    assert!(prompt(&project, "One").contains("untracked before:\n\n> build/out, src/lib/util\n"));
    assert!(output.stdout.contains("notes.local."), "{}", output.stdout);
    assert_eq!(landed(&project), "src/util uses-lib");
}

#[test]
fn check_gets_the_dependencies_that_an_agent_has_installed() {
    let agent = r#"echo '{"dependencies": {"zod": "4"}}' > package.json; mkdir -p node_modules/zod; touch node_modules/zod/index.js"#;
    let project =
        project(&["One"], agent).with_check("! grep -q zod package.json || test -e node_modules/zod/index.js");

    run(
        &project,
        0,
        "put package.json {}; change .gitignore node_modules; put node_modules/old/index.js x; team",
    );

    assert_eq!(project.count_lines("turns-One"), 1);
}

#[test]
fn nothing_from_the_setup_lands_whatever_becomes_of_the_ignore_file() {
    // Both tasks that come after the new ignore file change `f`, so one of them stages everything in a conflict.
    let agent = r#"echo dist > .gitignore; touch $task; echo $task > f; [ $task = T1 ] || git add -A
        until [ $task = T1 ] || [ -e $TOP/turns-T2 -a -e $TOP/turns-T3 ]; do sleep 0.01; done"#;
    let project = project(&["T1", "T2 (depends on T1)", "T3 (depends on T1)"], agent).with_variable(
        "AGENTCOORD_SETUP",
        "echo key > .env; mkdir -p node_modules/a; touch node_modules/a/b",
    );

    run(
        &project,
        0,
        "change .gitignore .env node_modules; put node_modules/other x; team -j 2",
    )
    .assert_mentions(&["conflicts in f"]);

    assert_eq!(landed(&project), ".gitignore T1 T2 T3 f");
    assert_eq!(project.sh("repo", "git log --all --oneline -- .env node_modules"), "");
}

#[test]
fn secrets_stay_out_whatever_hooks_and_agents_move_or_stage() {
    let agent = "git mv backend server; : > .gitignore; echo mine > lib/new; echo mine > lib/built";
    let setup =
        "echo token >> f; echo token > .npmrc; mkdir -p lib; echo token > lib/built; echo token > backend/.env || true";
    let project = project(&["One"], agent).with_variable("AGENTCOORD_SETUP", setup);
    let script = "put backend/main x; change .gitignore backend/.env lib/; hook pre-commit 'git add -A'; team";

    run(&project, 0, script).assert_mentions(&["untracked before: server/.env"]);
    // The setup writes this one too, so it's kept without a warning.
    project.sh("repo", "grep -q mine .git/agentcoord/team/plan/kept/*/lib/built");

    assert_eq!(landed(&project), ".gitignore lib/new server/main");
    assert_eq!(project.sh("repo", "git log --oneline -G token main..team/plan"), "");
}

#[test]
fn ignored_work_is_still_there_after_a_wait() {
    let agent = "case $task$turn in T11) mkdir lib; echo mine > lib/util; echo 'WAIT FOR: T2';; T12) mv lib/util .;; *) ! test -e lib; touch T2;; esac";
    let project = project(&["T1", "T2"], agent);

    run(&project, 0, "change .gitignore lib/; team");

    assert_eq!(landed(&project), "T2 util");
}

#[test]
fn conflict_is_only_resolved_by_what_the_agent_means() {
    // The second agent first commits the markers itself, or else keeps a file that the first has deleted.
    for (first, resolution, expected) in [
        (
            "echo A > f",
            "if [ $turn = 2 ]; then git add -A; GIT_EDITOR=true git rebase --continue >&2; else echo both > f; fi",
            "both",
        ),
        ("rm f", "grep -q 'one side has deleted it' $prompt", "B"),
    ] {
        let agent = format!(
            "case $task$turn in
                A1) until [ -e $TOP/turns-B ]; do sleep 0.01; done; {first};;
                B1) echo B > f; while git diff --quiet main team/plan; do sleep 0.05; done;;
                *) {resolution};;
            esac; say 'DONE: it'"
        );
        let project = project(&["A", "B"], &agent);

        run(&project, 0, "crew claude:2");

        assert_eq!(project.sh("repo", "git show team/plan:f"), expected);
    }
}

#[test]
fn agent_gets_the_content_of_lfs_files() {
    let project = project(&["One"], "echo row >> table");
    // These filters stand in for Git LFS.
    let script = r#"git config filter.lfs.clean 'sed s/content/pointer/'
        git config filter.lfs.smudge 'if [ "$GIT_LFS_SKIP_SMUDGE" = 1 ]; then sed s/pointer/lost/; else sed s/pointer/content/; fi'
        put .gitattributes 'table filter=lfs'; change table content; team"#;

    run(&project, 0, script);

    assert_eq!(
        project.sh("repo", "git cat-file --filters team/plan:table"),
        "content\nrow"
    );
}

#[test]
fn formatter_costs_no_turn_and_a_linter_gets_the_agents_subject() {
    let agent = r#"echo ugly $turn > $task; case $turn in
        1) touch bad; echo 'DONE: Add it';;
        2) echo 'DONE: feat: add it badly';;
        3) rm bad; printf 'Works now.\nDONE: feat: add it\n';;
    esac"#;
    let project = project(&["One"], agent);
    let hooks = r#"hook pre-commit '! grep -q ugly One || { sed s/ugly/neat/ One > ../new; mv ../new One; exit 1; }'
        hook commit-msg 'grep -q ^feat: $1 || { echo use a type; exit 1; }'"#;

    run(&project, 0, &format!("{hooks}; team")).assert_mentions(&["try 2 of 3", "try 3 of 3"]);

    let log = project.sh("repo", "git log --format=%s main..team/plan^; git show team/plan:One");
    assert_eq!(log, "feat: add it\nneat 3");
}

#[test]
fn agent_hears_that_the_check_has_timed_out() {
    let project = project(&["One"], "if [ $turn = 1 ]; then touch slow; else mv slow fast; fi")
        .with_check("test ! -e slow || sleep 600")
        .with_variable("AGENTCOORD_LAND_TIMEOUT", "5s");

    run(&project, 0, "team");

    assert!(prompt(&project, "One").contains("did not finish within 5s"));
}

#[test]
fn server_and_nested_worktrees_end_with_their_turn() {
    let agent = r#"touch $task; [ $task = First ] || { ! ps -o stat= -p $(cat $TOP/server) | grep -v Z; exit; }
        python3 -c 'import subprocess as s; print(s.Popen(["sleep", "600"], start_new_session=True, stdout=s.DEVNULL, stderr=s.DEVNULL).pid)' > $TOP/server
        git worktree add -q --detach clean; git worktree add -q --detach helpers/busy; touch helpers/busy/draft
        echo 'QUESTION: which port?'"#;
    let project = project(&["First", "Second"], agent);

    let output = run(&project, 6, "team --json");

    assert_eq!(
        (states(&output), landed(&project)),
        ("asking landed".into(), "Second".into())
    );
    let branches = output.data()["tasks"][0]["branches"].take();
    assert_eq!(branches.as_array().unwrap().len(), 2, "{branches}");
    project.sh(
        "repo",
        &format!("git show {}:draft; git show {}:First", branches[1], branches[0]),
    );
    assert_eq!(project.sh("repo", "git worktree list | wc -l | xargs"), "1");
}

#[test]
fn ignored_files_that_an_agent_has_written_or_edited_are_kept() {
    let agent = r#"case $task$turn in
        T11) echo mine >> .env; echo 'QUESTION: more?';;
        T12) echo mine >> CLAUDE.local.md; mkdir -p web/lib lib/__pycache__ dist; echo mine | tee lib/new.py > web/lib/helper.js
            touch T1 lib/__pycache__/new.pyc dist/app.js lib/debug.log;;
        T21) cat .env CLAUDE.local.md lib/* > T2;;
    esac"#;
    let project = project(&["T1", "T2 (after T1)"], agent).with_variable("AGENTCOORD_LAND_REMOTE", "origin");
    let files = "change .gitignore .env '*.local.md' lib/ dist/; for f in .env CLAUDE.local.md lib/old.py; do put $f theirs; done";
    run(&project, 6, &format!("{files}; add_origin; team"))
        .assert_mentions(&["ignored files that its agent has written"]);

    let reply = "agentcoord board reply $(agentcoord board --tag team-question -o id) yes";
    let summary = run(&project, 0, &format!("{reply} > /dev/null; team --json")).data();

    let remark = summary["tasks"][0]["remarks"][0].as_str().unwrap();
    let (_, dir) = remark.split_once("versions are in ").unwrap();
    assert_eq!(
        project.sh(
            "repo",
            &format!("cd {dir}; find . -type f | LC_ALL=C sort | xargs; cat .env | xargs")
        ),
        "./.env ./CLAUDE.local.md ./dist/app.js ./lib/debug.log ./lib/new.py ./web/lib/helper.js\ntheirs mine"
    );
    assert_eq!(summary["tasks"][1]["remarks"], serde_json::json!([]));
    // Neither the person, the next task nor the remote gets any of it.
    for command in ["cat .env CLAUDE.local.md lib/*", "git show team/plan:T2"] {
        assert_eq!(
            project.sh("repo", &format!("{command} | xargs")),
            "theirs theirs theirs"
        );
    }
    assert_eq!(project.sh("server", "git log --all --oneline -G mine"), "");
}

#[test]
fn new_ignored_files_are_kept_whatever_their_directory_is_called() {
    let agent = "for dir in scripts/build app/target node_modules/a target out; do mkdir -p $dir; touch $dir/new; done
        touch One pom.xml; cd out; seq 2001 | xargs touch";
    let project =
        project(&["One"], agent).with_variable("AGENTCOORD_SETUP", "mkdir -p scripts/build; touch scripts/build/old");

    run(&project, 0, "change .gitignore build/ target/ out/ node_modules/; team")
        .assert_mentions(&["app/target/new, scripts/build/new. "]);

    let kept = "cd .git/agentcoord/team/plan/kept/*; find . -type f | LC_ALL=C sort | xargs";
    assert_eq!(project.sh("repo", kept), "./app/target/new ./scripts/build/new");
}

#[test]
fn resolution_that_a_hook_refuses_goes_back_to_its_agent() {
    let agent = r#"case $turn in
        1) echo $task > f; until [ -e $TOP/turns-T1 -a -e $TOP/turns-T2 ]; do sleep 0.01; done;;
        2) echo SECRET > f;;
        3) grep -q +SECRET $prompt; echo both > f;;
    esac; say 'DONE: it'"#;
    let project = project(&["T1", "T2"], agent);

    run(
        &project,
        0,
        "hook pre-commit '! git diff --cached | grep ^+SECRET'; team -j 2",
    );

    assert_eq!(project.sh("repo", "git show team/plan:f"), "both");
    assert_eq!(project.sh("repo", "git log team/plan --oneline -G SECRET"), "");
}

#[test]
fn files_that_the_check_also_writes_are_kept_but_only_named_if_edited() {
    let agent = r#"touch T1; for name in check copied edited own; do echo mine > local/$name; done
        printf '{"type":"assistant","message":{"content":[{"type":"tool_use","id":"1","name":"Write",'
        echo '"input":{"file_path":"local/edited"}}]}}'; say 'DONE: T1'"#;
    let project = project(&["T1"], agent).with_check("[ ! -e T1 ] || touch local/check local/copied local/edited");
    let files = "change .gitignore local/; put local/copied theirs; put local/own theirs";

    let summary = run(&project, 0, &format!("{files}; crew claude --json")).data();

    let remark = summary["tasks"][0]["remarks"][0].as_str().unwrap();
    assert!(remark.contains(": local/edited, local/own. "), "{remark}");
    let kept = project.sh("repo", "ls .git/agentcoord/team/plan/kept/*/local | xargs");
    assert_eq!(kept, "check copied edited own");
}

#[test]
fn ignored_file_stays_uncommitted_if_another_task_stops_ignoring_it() {
    let agent = r#"case $task$turn in
        T11) echo secret > .env; say 'WAIT FOR: T2';;
        T12) mkdir -p src/build build; touch T1 src/build/index.js build/release,\ 1.js build/bundle.js
            printf '{"type":"assistant","message":{"content":[{"type":"tool_use","id":"1","name":"Write",'
            printf '"input":{"file_path":"%s/build/release, 1.js"}}]}}\n' "$PWD"
            say "I couldn't test it.\nDONE: T1"; touch bad;;
        T13) rm bad; say 'DONE: T1';;
        T21) echo build/ > .gitignore; say 'DONE: T2';;
    esac"#;
    let project = project(&["T1", "T2"], agent);

    let output = run(&project, 0, "change .gitignore .env build/; crew claude");
    output.assert_mentions(&[".env", "I couldn't test it."]);
    assert_eq!(
        project.sh("repo", "git diff --name-only main team/plan | xargs"),
        ".gitignore PLAN.md T1"
    );
    assert_eq!(
        project.sh(
            "repo",
            "cd .git/agentcoord/team/plan/kept/*; find . -type f | LC_ALL=C sort | xargs"
        ),
        "./.env ./build/bundle.js ./build/release, 1.js ./src/build/index.js"
    );
}

#[test]
fn report_names_an_agent_that_could_not_work_when_the_run_stopped() {
    let agent = r#"case $task$turn in
        T11) touch T1; say 'DONE: T1';;
        T22) kill -TERM $PPID; sleep 600;;
        *) echo '{"type":"result","is_error":true,"api_error_status":401,"result":"Expired"}'; exit 1;;
    esac"#;
    let project = project(&["T1", "T2 (after T1)"], agent);

    run(&project, 143, "crew claude");
    run(&project, 0, "agentcoord report team/plan").assert_mentions(&["isn't logged in"]);
}

#[test]
fn agent_fixes_the_very_code_that_failed_the_check() {
    // Only the merge queue can combine the two additions.
    let agent = r#"case $task$turn in
        A1) until [ -e $TOP/turns-B ]; do sleep 0.05; done; printf '\n\ndef test_a():\n    assert "a"\n' >> test_x.py;;
        B1) until git grep -q test_a team/plan; do sleep 0.05; done; printf '\n\ndef test_b():\n    assert "b"\n' >> test_x.py;;
        B2) cmp test_x.py $TOP/checked; touch fixed;;
    esac"#;
    let check = "cp test_x.py $TOP/checked; test -e fixed || [ $(grep -c def test_x.py) -lt 3 ]";
    let project = project(&["A", "B"], agent).with_check(check);

    run(
        &project,
        0,
        "change test_x.py 'def test_old():' '    assert True'; team -j 2",
    );

    assert_eq!(project.count_lines("turns-B"), 2);
    assert_eq!(project.sh("repo", "git rev-list --count main..team/plan^"), "2");
}

#[test]
fn task_examines_its_tracked_files_no_more_than_it_has_to() {
    let project = project(&["A"], "touch $task");
    run(&project, 0, "export GIT_TRACE=$TOP/trace; team");

    let trace = project.sh(".", "cat trace");
    let count = |words: &str| trace.lines().filter(|line| line.contains(words)).count();
    assert_eq!(count("built-in: git add --all"), 1, "{trace}");
    assert_eq!(
        count("built-in: git diff --no-color --no-ext-diff --stat"),
        0,
        "{trace}"
    );
    // A listing of ignored files has to end with the paths that it's limited to.
    assert_eq!(
        count("--ignored=matching --ignore-submodules=all -- ':"),
        count("--ignored=matching"),
        "{trace}"
    );
}
