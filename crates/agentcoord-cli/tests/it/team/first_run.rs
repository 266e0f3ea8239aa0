//! A project's first run: its dependencies, the files that git ignores, and where its worktrees are.

use super::fixture::{landed, project, run};
use crate::support::project::Project;

/// Adds a dependency, and code that needs it.
const ADD_DEPENDENCY: &str = "echo tax > requirements.txt; echo 'import tax' > app.py";

#[test]
fn added_dependency_lands_without_the_environment_that_it_is_installed_in() {
    // Nothing ignores the virtual environment, in which the agent installs more.
    let project = project(&["Tax"], &format!("{ADD_DEPENDENCY}; touch .venv/tax"))
        .with_variable(
            "AGENTCOORD_SETUP",
            "mkdir .venv; cd .venv; touch pyvenv.cfg $(cat ../requirements.txt)",
        )
        .with_check("test ! -e app.py || test -e .venv/tax");

    let output = run(&project, 0, "change requirements.txt; team; agentcoord land team/plan");

    assert_eq!(project.files(), "PLAN.md app.py f requirements.txt");
    assert!(!output.text().contains("weren't installed"), "{}", output.text());
}

#[test]
fn without_setup_a_check_says_that_nothing_was_installed() {
    let project = project(&["Tax"], ADD_DEPENDENCY);
    let warning = ["may not match requirements.txt", "`setup", "agentcoord trust"];

    run(&project, 0, "team").assert_mentions(&warning);

    let land = "export AGENTCOORD_CHECK='test ! -e app.py || test -e installed'; agentcoord land team/plan";
    run(&project, 8, land).assert_mentions(&warning);
    run(
        &project,
        0,
        &format!("export AGENTCOORD_SETUP='touch installed'; {land}"),
    );
}

#[test]
fn run_stops_for_a_setup_command_instead_of_checking_on_the_wrong_dependencies() {
    let project = project(&["Tax"], "echo tax > package-lock.json");
    let files = "put .gitignore node_modules; put package.json {}; change package-lock.json none
        put node_modules/.package-lock.json; touch -t 202001010000 node_modules/.package-lock.json";

    run(&project, 1, &format!("{files}; team")).assert_mentions(&["package-lock.json", "ci\"`"]);
    assert_eq!(landed(&project), "");

    run(&project, 0, "export AGENTCOORD_SETUP=true; team");
    assert_eq!(landed(&project), "package-lock.json");
    assert_eq!(project.count_lines("turns-Tax"), 1);
}

#[test]
fn worktree_that_a_killed_run_has_left_loses_its_links() {
    let agent = "[ $turn = 1 ] && touch bad || { rm bad; mkdir -p data; echo agent > data/db; touch One; }";
    let check = "if test -e bad && mkdir $TOP/killed; then kill -9 $(cat $TOP/runner); fi; test ! -e bad";
    let project = project(&["One"], agent).with_check(check);
    let start = r#"change .gitignore data; put data/db mine; settings 'scratch.link = ["data"]'
        sh -c 'echo $$ > $TOP/runner; exec agentcoord team PLAN.md --yes -- sh $TOP/agent' || true"#;
    run(&project, 0, start);

    run(&project, 0, "settings; team");

    assert_eq!(landed(&project), "One");
    assert_eq!(project.sh("repo", "cat data/db"), "mine");
}

#[test]
fn every_command_explains_a_base_that_only_fails_in_a_fresh_checkout() {
    let project = project(&["One"], "touch one");
    project.sh(
        "repo",
        "change .gitignore .env dist target; put .env x; put dist/app x; put target/cache x",
    );
    run(&project, 0, "team");
    let project = project
        .with_check("test -e .env")
        .with_variable("AGENTCOORD_SETUP", "true");

    for (exit, command) in [
        (1, "agentcoord try --head"),
        (8, "agentcoord land team/plan"),
        (8, "team --fresh"),
        (8, "git switch -qc ann; change x x; land"),
    ] {
        run(&project, exit, command).assert_mentions(&[
            "the check ran in a fresh checkout, not in yours: /",
            "/agentcoord/worktrees/",
            "ignored files from your checkout: .env, dist. ",
            "Express",
            "worktree_dir",
        ]);
    }

    run(&project, 0, "settings 'scratch.copy = [\".env\"]'; land");
}

#[test]
fn application_without_tests_is_checked_by_its_build() {
    let project = Project::without_check(r#"change package.json '{"scripts": {"build": "x"}}'"#);

    let output = run(
        &project,
        0,
        "agentcoord init --host claude-code --yes; cat .agentcoord/config.toml",
    );

    output.assert_mentions(&["only builds", r#"check = "npm run build""#, r#"setup = "npm install"#]);
}

#[test]
fn setting_moves_the_worktrees_of_checks_and_agents() {
    let project = project(&["One"], "pwd -P > one").with_check("pwd -P >> $TOP/checked");
    run(&project, 0, "agentcoord try --head; rm $TOP/checked; change x x");

    run(
        &project,
        0,
        "put ~/trees/notes.old mine; settings 'worktree_dir = \"~/trees\"'; agentcoord try --head; team",
    );

    let places = project.sh("repo", "cat $TOP/checked; git show team/plan:one");
    assert!(places.lines().all(|dir| dir.contains("/trees/agentcoord/")), "{places}");
    assert_eq!(project.sh("repo", "cat ~/trees/notes.old"), "mine");
}

#[test]
fn slow_first_check_shows_its_latest_line() {
    let check = "echo started; echo compiling | tr a-z A-Z; until test -e $TOP/seen; do sleep 0.1; done; false";
    let project = project(&["One"], "").with_check(check);

    // The check only ends once its line has been shown.
    run(
        &project,
        0,
        "team 2>&1 | { grep -q '| COMPILING'; touch $TOP/seen; cat; }",
    );
}

#[test]
fn agents_get_ignored_instructions_even_with_setup() {
    let project = project(
        &["One"],
        "find CLAUDE.local.md web .claude .env -type f | sort | xargs > one",
    )
    .with_variable("AGENTCOORD_SETUP", "true");
    project.sh(
        "repo",
        "change .gitignore CLAUDE.local.md .claude .env
        for file in CLAUDE.local.md web/CLAUDE.local.md .claude/rules/a.md .claude/settings.local.json .env; do
            put $file x
        done",
    );

    run(&project, 0, "export LC_ALL=C; team");

    assert_eq!(
        project.sh("repo", "git show team/plan:one"),
        ".claude/rules/a.md CLAUDE.local.md web/CLAUDE.local.md"
    );
    assert_eq!(landed(&project), "one");
}

#[test]
fn preview_says_if_the_base_is_behind_its_upstream() {
    let project = project(&["One"], "");
    let preview = |project: &Project| run(project, 0, "team --dry-run").text();
    project.sh("repo", "change x x; add_origin; git branch -qu origin/main");
    assert!(!preview(&project).contains("behind"));

    project.sh("repo", "git reset -q --hard HEAD^");
    assert!(preview(&project).contains("main is 1 commit behind origin/main"));

    project.sh("repo", "git update-ref -d refs/remotes/origin/main");
    assert!(!preview(&project).contains("behind"));
}
