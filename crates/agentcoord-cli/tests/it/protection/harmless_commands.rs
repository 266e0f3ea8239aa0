//! Git commands that leave another agent's locked files alone may run beside it.

use super::program::Program;
use crate::support::scene::Scene;

#[test]
fn commands_are_only_refused_if_they_can_reach_a_locked_file() {
    let scene = Scene::new();
    let setup = "mkdir docs; touch docs/a.md; echo '*.env' > .gitignore; git add docs .gitignore; git commit -qm docs";
    scene.terminal.run_program("sh", &["-ec", setup]).expect_success();
    let [mut holder, mut other] = ["one", "two"].map(|session| Program::claude(&scene, session));
    holder.append("src/deep/c.rs", "new").unwrap();

    for command in [
        "git checkout main",
        "git switch -q main && git status",
        "git clean -fdX",
        "cd docs && git clean -fd",
        "git -C docs restore .",
    ] {
        assert_eq!(other.run(command).as_deref(), Ok(""), "{command}");
    }

    holder.append("src/local.env", "new").unwrap();
    other.run("cd docs && git clean -fdX").unwrap();
    for (command, problem) in [
        ("git clean -fdX", "editing files: src/local.env"),
        ("cd src && git clean -fdx", "all of src/"),
        ("cd docs && git clean -fd && git stash", "the whole checkout"),
        ("cd docs && git restore :/", "the whole checkout"),
        ("git checkout -f main", "the whole checkout"),
        ("git checkout -b topic HEAD~", "the whole checkout"),
        ("git checkout -b topic && git checkout main", "the whole checkout"),
    ] {
        let refusal = other.run(command).unwrap_err();
        assert!(refusal.contains(problem), "{command}: {refusal}");
    }

    for command in ["git checkout -b topic main", "git switch -c next"] {
        assert!(other.run(command).unwrap().contains("will go on your new branch"));
    }
    other.run("git switch main").unwrap_err();

    for (file, text) in [("src/deep/c.rs", "old\nnew\n"), ("src/local.env", "new\n")] {
        assert_eq!(std::fs::read_to_string(scene.path(file)).unwrap(), text);
    }
}
