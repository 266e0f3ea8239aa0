//! How `commit` runs the user's git hooks while other agents keep editing.

use super::fixture::{append, hook, repository};
use crate::support::terminal::{Running, named_pipe};

#[test]
fn hooks_of_a_commit_change_no_file_that_others_edit() {
    let (repository, terminal) = repository();
    let amber = terminal.agent("amber");
    let root = repository.root();
    // Hides everything that is not staged, tells the test, waits for it, and deletes more.
    let gate = root.with_file_name("gate");
    named_pipe(&gate);
    let text = format!(
        "git stash --quiet --keep-index\nread line < {0}\ngit checkout .\ngit clean -fdx",
        gate.display()
    );
    hook(&root.join(".git/hooks"), "pre-commit", &text);
    append(&root.join("a.rs"), "of amber");
    append(&root.join("b.rs"), "first");
    append(&root.join("new"), "untracked");
    terminal.git(&["add", "b.rs"]);
    let running = amber.start(&["commit", "-m", "one", "a.rs"]);
    // Opening a pipe for writing waits for its reader.
    let mut opened = std::fs::File::options().write(true).open(&gate).unwrap();
    append(&root.join("b.rs"), "second");
    std::io::Write::write_all(&mut opened, b"go\n").unwrap();
    let said = running.finish();
    assert_eq!(said.exit, 0, "{}", said.stderr);
    assert_eq!(std::fs::read_to_string(root.join("b.rs")).unwrap(), "first\nsecond\n");
    assert_eq!(terminal.git(&["status", "--porcelain"]), "MM b.rs\n?? new\n");
    assert_eq!(terminal.git(&["show", "--format=%s", "--name-only"]), "one\n\na.rs\n");
    assert_eq!(terminal.git(&["worktree", "list"]).lines().count(), 1);
}

#[test]
fn a_commit_never_undoes_one_that_was_made_while_its_hooks_ran() {
    let (repository, terminal) = repository();
    let root = repository.root();
    let others = |hook| {
        let commit = "GIT_INDEX_FILE=.git/index git --git-dir .git commit --quiet --no-verify --message other b.rs";
        format!("cd {}\nrm .git/hooks/{hook}\n{commit}", root.display())
    };
    hook(&root.join(".git/hooks"), "pre-commit", &others("pre-commit"));
    append(&root.join("a.rs"), "mine");
    append(&root.join("b.rs"), "of others");
    let said = terminal.run(&["commit", "-m", "mine", "a.rs"]);
    said.assert_exit(5, "another commit was made");
    assert_eq!(terminal.git(&["status", "--porcelain"]), " M a.rs\n");
    assert_eq!(terminal.run(&["commit", "-m", "mine", "a.rs"]).exit, 0);
    let log = || terminal.git(&["log", "--format=%s", "--name-only"]);
    assert_eq!(log(), "mine\n\na.rs\nother\n\nb.rs\nstart\n\na.rs\nb.rs\n");
    // The last hook runs when the branch has moved.
    hook(&root.join(".git/hooks"), "post-commit", &others("post-commit"));
    append(&root.join("a.rs"), "mine");
    append(&root.join("b.rs"), "of others");
    let commit = terminal.data(&["commit", "-m", "below", "a.rs"]);
    assert!(log().starts_with("other\n\nb.rs\nbelow\n\na.rs\n"), "{}", log());
    assert_eq!(
        commit["commit"],
        terminal.git(&["rev-parse", "--short", "HEAD~1"]).trim()
    );
    assert_eq!(terminal.git(&["status", "--porcelain"]), "");
}

#[test]
fn hooks_see_the_commit_as_in_the_checkout() {
    let (repository, terminal) = repository();
    let root = repository.root();
    append(&root.join(".gitignore"), "deps/\ntarget/\n.env");
    for file in ["deps/tool", "target/output", ".env"] {
        std::fs::create_dir_all(root.join(file).parent().unwrap()).unwrap();
        append(&root.join(file), "here");
    }
    append(&root.join("b.rs"), "of others");
    terminal.git(&["config", "core.hooksPath", "tools"]);
    hook(
        &root.join("tools"),
        "pre-commit",
        "cat deps/tool .env b.rs && ! test -e target && git status --porcelain >&2",
    );
    hook(
        &root.join("tools"),
        "commit-msg",
        "echo \"$(git branch --show-current): $(cat $1)\" > $1",
    );
    hook(&root.join("tools"), "post-commit", "git log -1 --format='last %s' main");
    let said = terminal.run(&["commit", "-m", "one", ".gitignore"]);
    assert_eq!(said.exit, 0, "{}", said.stderr);
    assert_eq!(said.stderr, "here\nhere\nA  .gitignore\nlast main: one\n");
    assert!(said.stdout.contains(" on main: .gitignore"), "{}", said.stdout);
    assert!(terminal.git(&["reflog", "-1"]).contains("HEAD@{0}: commit: main: one"));
}

#[test]
fn relative_hooks_path_inside_the_git_directory_runs_its_hooks_and_spares_linked_worktrees() {
    let (repository, terminal) = repository();
    let root = repository.root();
    terminal.git(&["config", "core.hooksPath", ".git/hooks"]);
    hook(&root.join(".git/hooks"), "pre-commit", "echo checked >&2");
    append(&root.join("a.rs"), "ours");
    append(&root.join("b.rs"), "of others");

    let said = terminal.run(&["commit", "-m", "one", "a.rs"]);
    assert_eq!((said.exit, said.stderr.as_str()), (0, "checked\n"));

    // There, `.git` is a file.
    terminal.git(&["worktree", "add", "--quiet", "linked"]);
    append(&root.join("linked/a.rs"), "more");
    let said = terminal.run(&["-C", "linked", "commit", "-m", "two", "a.rs"]);
    assert_eq!(said.exit, 0, "{}", said.stderr);
}

#[test]
fn changes_of_hooks_reach_the_files_that_nobody_has_edited_meanwhile() {
    let (repository, terminal) = repository();
    let root = repository.root();
    let format = "for file in a.rs b.rs log; do echo formatted >> $file; git add $file; done";
    hook(
        &root.join(".git/hooks"),
        "pre-commit",
        &format!("{format}\necho late >> {}/b.rs", root.display()),
    );
    for file in ["a.rs", "b.rs"] {
        append(&root.join(file), "mine");
    }
    let said = terminal.run(&["--json", "commit", "-m", "one", "a.rs", "b.rs"]);
    let answer: serde_json::Value = serde_json::from_str(&said.stdout).unwrap();
    assert_eq!(answer["data"]["files"], serde_json::json!(["a.rs", "b.rs", "log"]));
    assert!(
        said.stderr.contains("changed b.rs, but not in this checkout"),
        "{}",
        said.stderr
    );
    let read = |file| std::fs::read_to_string(root.join(file)).unwrap();
    assert_eq!(
        [read("a.rs"), read("b.rs"), read("log")],
        ["mine\nformatted\n", "mine\nlate\n", "formatted\n"]
    );
    assert_eq!(terminal.git(&["show", "HEAD:b.rs"]), "mine\nformatted\n");
    assert_eq!(terminal.git(&["status", "--porcelain"]), " M b.rs\n");
    // What a hook takes out of the commit is still in the checkout.
    hook(
        &root.join(".git/hooks"),
        "pre-commit",
        "git reset --quiet --hard && echo > c.rs && git add c.rs",
    );
    assert_eq!(
        terminal.data(&["commit", "-m", "two", "b.rs"])["files"],
        serde_json::json!(["c.rs"])
    );
    assert_eq!(terminal.git(&["status", "--porcelain"]), " M b.rs\n");
}

#[test]
fn a_hook_that_fails_leaves_everything_as_it_was() {
    let (repository, terminal) = repository();
    let root = repository.root();
    append(&root.join("a.rs"), "staged");
    terminal.git(&["add", "a.rs"]);
    append(&root.join("a.rs"), "not staged");
    append(&root.join("new ä"), "");
    let state = || terminal.git(&["diff", "HEAD"]) + &terminal.git(&["diff"]) + &terminal.git(&["status", "-z"]);
    let before = state();
    for (name, text, exit) in [
        (
            "pre-commit",
            "touch a.rs b.rs; echo too long >&2; git reset --hard; exit 3",
            1,
        ),
        ("pre-commit", "git show HEAD:a.rs > a.rs; echo too long >&2; exit 1", 1),
        ("commit-msg", "echo too long >&2; exit 1", 1),
        ("pre-commit", "echo too long >&2; kill $PPID", 143),
    ] {
        hook(&root.join(".git/hooks"), name, text);
        let said = terminal.run(&["commit", "-m", "one", "a.rs", "new ä"]);
        assert!(
            said.exit == exit && said.stderr.contains("too long"),
            "{name}: {} {}",
            said.exit,
            said.stderr
        );
        assert_eq!(state(), before, "{name}");
        std::fs::remove_file(root.join(".git/hooks").join(name)).unwrap();
    }
    hook(&root.join(".git/hooks"), "pre-commit", "true");
    assert_eq!(terminal.run(&["commit", "-m", "one", "a.rs", "new ä"]).exit, 0);
    assert_eq!(terminal.git(&["status", "--porcelain"]), "");
}

#[test]
fn a_formatter_that_refuses_the_commit_has_formatted_the_files() {
    let (repository, terminal) = repository();
    let root = repository.root();
    // As the program pre-commit does: the agent looks at the changes, and commits again.
    hook(
        &root.join(".git/hooks"),
        "pre-commit",
        "grep -q formatted a.rs || { echo formatted | tee -a a.rs b.rs; exit 1; }",
    );
    for file in ["a.rs", "b.rs"] {
        append(&root.join(file), "mine");
    }
    assert_eq!(terminal.run(&["commit", "-m", "one", "a.rs"]).exit, 1);
    assert_eq!(terminal.git(&["status", "--porcelain"]), " M a.rs\n M b.rs\n");
    assert_eq!(terminal.run(&["commit", "-m", "one", "a.rs"]).exit, 0);
    let read = |file| std::fs::read_to_string(root.join(file)).unwrap();
    assert_eq!([read("a.rs"), read("b.rs")], ["mine\nformatted\n", "mine\n"]);
}

#[test]
fn a_commit_that_was_killed_stops_no_other_and_is_never_made_later() {
    let (repository, terminal) = repository();
    let root = repository.root();
    let gates = ["reached", "gate", "end"].map(|name| root.with_file_name(name));
    for gate in &gates {
        named_pipe(gate);
    }
    let [reached, gate, end] = gates.each_ref().map(|gate| gate.display());
    // The last pipe is open exactly as long as git runs.
    hook(
        &root.join(".git/hooks"),
        "pre-commit",
        &format!("echo > {reached}; read line < {gate}"),
    );
    append(&root.join("a.rs"), "one");
    append(&root.join("b.rs"), "two");
    let script = format!(
        "exec 9> {end}; exec {} commit -m killed a.rs",
        env!("CARGO_BIN_EXE_agentcoord")
    );
    let mut running = Running::spawn(terminal.program("sh").args(["-c", &script]));
    let mut ended = std::fs::File::open(&gates[2]).unwrap();
    std::fs::read(&gates[0]).unwrap();
    running.signal(rustix::process::Signal::KILL);
    // Until it has exited, its worktree still looks as if it's in use.
    running.wait();
    std::fs::write(root.join(".git/hooks/pre-commit"), "#!/bin/sh\n").unwrap();
    let said = terminal.run(&["commit", "-m", "next", "b.rs"]);
    assert_eq!(said.exit, 0, "{}", said.stderr);
    std::fs::write(&gates[1], "go\n").unwrap();
    assert_eq!(
        std::io::Read::read_to_end(&mut ended, &mut Vec::new()).unwrap(),
        0,
        "git has ended"
    );
    assert_eq!(terminal.git(&["log", "--format=%s"]), "next\nstart\n");
    assert_eq!(terminal.run(&["commit", "-m", "again", "a.rs"]).exit, 0);
    assert_eq!(terminal.git(&["status", "--porcelain"]), "");
    let all = std::fs::read_dir(root.with_file_name("home/.local/state/agentcoord/worktrees"))
        .unwrap()
        .flatten();
    let kept = all.filter(|entry| entry.path().extension().is_none());
    assert_eq!(kept.count(), 1, "the worktree of the killed commit is being deleted");
}
