//! Agents that commit in one worktree.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use crate::terminal::{Repository, Terminal, named_pipe};

/// Returns a repository of git with two files, and a terminal in which git's hooks find `agentcoord`.
fn repository() -> (Repository, Terminal) {
    let repository = Repository::new();
    let bin = Path::new(env!("CARGO_BIN_EXE_agentcoord")).parent().unwrap();
    let path = format!("{}:{}", bin.display(), std::env::var("PATH").unwrap());
    let mut terminal = repository.terminal().variable("PATH", &path);
    for role in ["AUTHOR", "COMMITTER"] {
        terminal = terminal.variable(&format!("GIT_{role}_NAME"), "t");
        terminal = terminal.variable(&format!("GIT_{role}_EMAIL"), "t@example.invalid");
    }
    // `commit` runs git with the user's configuration only.
    std::fs::write(
        repository.root().with_file_name("home").join(".gitconfig"),
        "[user]\nname = t\nemail = t@t\n",
    )
    .unwrap();
    git(&terminal, &["init", "--quiet", "--initial-branch", "main"]);
    for file in ["a.rs", "b.rs"] {
        std::fs::write(repository.root().join(file), "").unwrap();
    }
    git(&terminal, &["add", "."]);
    git(&terminal, &["commit", "--quiet", "--message", "start"]);
    (repository, terminal)
}

fn git(terminal: &Terminal, words: &[&str]) -> String {
    let output = terminal.program("git").args(words).output().unwrap();
    assert!(
        output.status.success(),
        "git {words:?}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    String::from_utf8(output.stdout).unwrap()
}

/// Commits a change of a file with git alone, and returns its messages, or none when it has committed.
fn refused(repository: &Repository, terminal: &Terminal, file: &str) -> Option<String> {
    let path = repository.root().join(file);
    let text = std::fs::read_to_string(&path).unwrap_or_default();
    std::fs::write(path, text + "changed\n").unwrap();
    let output = terminal
        .program("git")
        .args(["commit", "--all", "--message", "by git"])
        .output()
        .unwrap();
    (!output.status.success()).then(|| String::from_utf8(output.stderr).unwrap())
}

#[test]
fn commits_of_agents_in_one_worktree_are_all_kept() {
    let (repository, terminal) = repository();
    std::thread::scope(|scope| {
        for name in ["ann", "ben", "cid", "dot"] {
            let (agent, root) = (terminal.agent(name), repository.root());
            scope.spawn(move || {
                for number in 0..5 {
                    let file = format!("{name}-{number}");
                    assert_eq!(agent.run(&["locks", "acquire", &file]).exit, 0);
                    std::fs::write(root.join(&file), "").unwrap();
                    let said = agent.run(&["commit", "-m", &file]);
                    assert_eq!(said.exit, 0, "{}", said.stderr);
                }
            });
        }
    });
    assert_eq!(git(&terminal, &["rev-list", "--count", "HEAD"]).trim(), "21");
    assert_eq!(git(&terminal, &["status", "--porcelain"]), "");
    assert!(terminal.data(&["locks"])["items"].as_array().unwrap().is_empty());
}

#[test]
fn commit_takes_only_the_files_of_its_agent() {
    let (repository, terminal) = repository();
    let (amber, heron, root) = (terminal.agent("amber"), terminal.agent("heron"), repository.root());
    assert_eq!(
        amber.run(&["commit", "-m", "x"]).exit,
        3,
        "an agent that has locked nothing"
    );
    amber.data(&["locks", "acquire", "a.rs", "docs/"]);
    heron.data(&["locks", "acquire", "b.rs"]);
    std::fs::create_dir(root.join("docs")).unwrap();
    // The last one has the name of a revision.
    for file in ["b.rs", "docs/new.md", "HEAD"] {
        std::fs::write(root.join(file), "changed").unwrap();
    }
    std::fs::remove_file(root.join("a.rs")).unwrap();
    git(&terminal, &["add", "b.rs"]);
    let said = amber.run(&["commit", "-m", "all", "a.rs", "b.rs"]);
    assert!(
        said.exit == 4 && said.stderr.contains("b.rs (heron)") && !said.stderr.contains("--no-verify"),
        "{}",
        said.stderr
    );
    let commit = amber.data(&["commit", "-m", "-m \"quoted\""]);
    assert_eq!(commit["files"], serde_json::json!(["a.rs", "docs/new.md"]));
    assert_eq!(
        commit["released"],
        serde_json::json!(["a.rs"]),
        "the directory may have more files"
    );
    assert_eq!(git(&terminal, &["log", "-1", "--format=%s"]), "-m \"quoted\"\n");
    assert_eq!(
        git(&terminal, &["status", "--porcelain"]),
        "M  b.rs\n?? HEAD\n",
        "what others have staged stays"
    );
}

#[test]
fn git_refuses_to_commit_files_that_another_agent_holds() {
    let (repository, terminal) = repository();
    let init = ["init", "--host", "claude-code", "--yes"];
    assert_eq!(terminal.run(&init).exit, 0);
    terminal.agent("amber").data(&["locks", "acquire", "a.rs"]);
    let said = refused(&repository, &terminal, "a.rs").expect("refused");
    assert!(said.contains("a.rs (amber)") && said.contains("--no-verify"), "{said}");
    let said = refused(&repository, &terminal.agent("heron"), "a.rs").expect("refused");
    assert!(said.contains("a.rs (amber)") && !said.contains("--no-verify"), "{said}");
    assert_eq!(refused(&repository, &terminal.agent("amber"), "a.rs"), None);
    terminal.agent("amber").data(&["locks", "acquire", "b.rs", "--shared"]);
    assert_eq!(refused(&repository, &terminal, "b.rs"), None, "it is only read");
    // A commit is never refused by accident.
    let away = terminal.clone().variable("AGENTCOORD_BACKEND", "nonsense");
    assert_eq!(refused(&repository, &away, "a.rs"), None);
    let missing = terminal.clone().variable("PATH", "/usr/bin:/bin");
    assert_eq!(refused(&repository, &missing, "a.rs"), None);
}

#[test]
fn hooks_of_the_user_and_of_hook_managers_go_on_working() {
    let (repository, terminal) = repository();
    let (root, init) = (repository.root(), ["init", "--host", "claude-code", "--yes"]);
    let own = "#!/bin/sh\necho ran >> .git/ran\n";
    for dir in [".git/hooks", "tools/hooks", ".husky"] {
        let hook = root.join(dir).join("pre-commit");
        std::fs::create_dir_all(hook.parent().unwrap()).unwrap();
        std::fs::write(&hook, own).unwrap();
        std::fs::set_permissions(&hook, std::fs::Permissions::from_mode(0o755)).unwrap();
        if dir == ".husky" {
            // Husky calls the user's script from a directory of its own.
            std::fs::create_dir_all(root.join(".husky/_")).unwrap();
            std::fs::write(root.join(".husky/_/pre-commit"), "#!/bin/sh\nsh .husky/pre-commit\n").unwrap();
            std::fs::set_permissions(root.join(".husky/_/pre-commit"), std::fs::Permissions::from_mode(0o755)).unwrap();
            git(&terminal, &["config", "core.hooksPath", ".husky/_"]);
        } else {
            git(&terminal, &["config", "core.hooksPath", dir]);
        }
        assert_eq!(terminal.run(&init).exit, 0);
        terminal.agent("amber").data(&["locks", "acquire", "a.rs"]);
        assert!(
            refused(&repository, &terminal, "a.rs").is_some_and(|said| said.contains("a.rs (amber)")),
            "{dir}"
        );
        terminal.agent("amber").data(&["locks", "release", "a.rs"]);
        assert_eq!(refused(&repository, &terminal, "a.rs"), None);
        assert_eq!(
            std::fs::read_to_string(root.join(".git/ran")).unwrap(),
            "ran\n",
            "{dir}"
        );
        std::fs::remove_file(root.join(".git/ran")).unwrap();
        assert_eq!(terminal.run(&["init", "--remove", "--yes"]).exit, 0);
        assert_eq!(std::fs::read_to_string(&hook).unwrap(), own, "{dir}");
    }
}

/// Writes an executable hook of git.
fn hook(dir: &Path, name: &str, text: &str) {
    std::fs::create_dir_all(dir).unwrap();
    std::fs::write(dir.join(name), format!("#!/bin/sh\n{text}\n")).unwrap();
    std::fs::set_permissions(dir.join(name), std::fs::Permissions::from_mode(0o755)).unwrap();
}

/// Adds a line to a file.
fn write(file: impl AsRef<Path>, line: &str) {
    let text = std::fs::read_to_string(&file).unwrap_or_default();
    std::fs::write(file, format!("{text}{line}\n")).unwrap();
}

#[test]
fn hooks_of_a_commit_change_no_file_that_others_edit() {
    let (repository, terminal) = repository();
    let (amber, root) = (terminal.agent("amber"), repository.root());
    // Hides everything that is not staged, tells the test, waits for it, and deletes more.
    let gate = root.with_file_name("gate");
    named_pipe(&gate);
    let text = format!(
        "git stash --quiet --keep-index\nread line < {0}\ngit checkout .\ngit clean -fdx",
        gate.display()
    );
    hook(&root.join(".git/hooks"), "pre-commit", &text);
    write(root.join("a.rs"), "of amber");
    write(root.join("b.rs"), "first");
    write(root.join("new"), "untracked");
    git(&terminal, &["add", "b.rs"]);
    let running = amber.start(&["commit", "-m", "one", "a.rs"]);
    // Opening a pipe for writing waits for its reader.
    let mut opened = std::fs::File::options().write(true).open(&gate).unwrap();
    write(root.join("b.rs"), "second");
    std::io::Write::write_all(&mut opened, b"go\n").unwrap();
    let said = running.finish();
    assert_eq!(said.exit, 0, "{}", said.stderr);
    assert_eq!(std::fs::read_to_string(root.join("b.rs")).unwrap(), "first\nsecond\n");
    assert_eq!(git(&terminal, &["status", "--porcelain"]), "MM b.rs\n?? new\n");
    assert_eq!(git(&terminal, &["show", "--format=%s", "--name-only"]), "one\n\na.rs\n");
    assert_eq!(git(&terminal, &["worktree", "list"]).lines().count(), 1);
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
    write(root.join("a.rs"), "mine");
    write(root.join("b.rs"), "of others");
    let said = terminal.run(&["commit", "-m", "mine", "a.rs"]);
    assert!(
        said.exit == 5 && said.stderr.contains("another commit was made"),
        "{}",
        said.stderr
    );
    assert_eq!(git(&terminal, &["status", "--porcelain"]), " M a.rs\n");
    assert_eq!(terminal.run(&["commit", "-m", "mine", "a.rs"]).exit, 0);
    let log = || git(&terminal, &["log", "--format=%s", "--name-only"]);
    assert_eq!(log(), "mine\n\na.rs\nother\n\nb.rs\nstart\n\na.rs\nb.rs\n");
    // The last hook runs when the branch has moved.
    hook(&root.join(".git/hooks"), "post-commit", &others("post-commit"));
    write(root.join("a.rs"), "mine");
    write(root.join("b.rs"), "of others");
    let commit = terminal.data(&["commit", "-m", "below", "a.rs"]);
    assert!(log().starts_with("other\n\nb.rs\nbelow\n\na.rs\n"), "{}", log());
    assert_eq!(
        commit["commit"],
        git(&terminal, &["rev-parse", "--short", "HEAD~1"]).trim()
    );
    assert_eq!(git(&terminal, &["status", "--porcelain"]), "");
}

#[test]
fn hooks_see_the_commit_as_in_the_checkout() {
    let (repository, terminal) = repository();
    let root = repository.root();
    write(root.join(".gitignore"), "deps/\ntarget/\n.env");
    for file in ["deps/tool", "target/output", ".env"] {
        std::fs::create_dir_all(root.join(file).parent().unwrap()).unwrap();
        write(root.join(file), "here");
    }
    write(root.join("b.rs"), "of others");
    git(&terminal, &["config", "core.hooksPath", "tools"]);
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
    assert!(git(&terminal, &["reflog", "-1"]).contains("HEAD@{0}: commit: main: one"));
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
        write(root.join(file), "mine");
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
    assert_eq!(git(&terminal, &["show", "HEAD:b.rs"]), "mine\nformatted\n");
    assert_eq!(git(&terminal, &["status", "--porcelain"]), " M b.rs\n");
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
    assert_eq!(git(&terminal, &["status", "--porcelain"]), " M b.rs\n");
}

#[test]
fn a_hook_that_fails_leaves_everything_as_it_was() {
    let (repository, terminal) = repository();
    let root = repository.root();
    write(root.join("a.rs"), "staged");
    git(&terminal, &["add", "a.rs"]);
    write(root.join("a.rs"), "not staged");
    write(root.join("new ä"), "");
    let state = || git(&terminal, &["diff", "HEAD"]) + &git(&terminal, &["diff"]) + &git(&terminal, &["status", "-z"]);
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
    assert_eq!(git(&terminal, &["status", "--porcelain"]), "");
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
        write(root.join(file), "mine");
    }
    assert_eq!(terminal.run(&["commit", "-m", "one", "a.rs"]).exit, 1);
    assert_eq!(git(&terminal, &["status", "--porcelain"]), " M a.rs\n M b.rs\n");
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
    write(root.join("a.rs"), "one");
    write(root.join("b.rs"), "two");
    let script = format!(
        "exec 9> {end}; exec {} commit -m killed a.rs",
        env!("CARGO_BIN_EXE_agentcoord")
    );
    let running = crate::terminal::Running::from(terminal.program("sh").args(["-c", &script]).spawn().unwrap());
    let mut ended = std::fs::File::open(&gates[2]).unwrap();
    std::fs::read(&gates[0]).unwrap();
    running.signal(rustix::process::Signal::KILL);
    std::fs::write(root.join(".git/hooks/pre-commit"), "#!/bin/sh\n").unwrap();
    let said = terminal.run(&["commit", "-m", "next", "b.rs"]);
    assert_eq!(said.exit, 0, "{}", said.stderr);
    std::fs::write(&gates[1], "go\n").unwrap();
    assert_eq!(
        std::io::Read::read_to_end(&mut ended, &mut Vec::new()).unwrap(),
        0,
        "git has ended"
    );
    assert_eq!(git(&terminal, &["log", "--format=%s"]), "next\nstart\n");
    assert_eq!(terminal.run(&["commit", "-m", "again", "a.rs"]).exit, 0);
    assert_eq!(git(&terminal, &["status", "--porcelain"]), "");
    let all = std::fs::read_dir(root.with_file_name("home/.local/state/agentcoord/worktrees"))
        .unwrap()
        .flatten();
    let kept = all.filter(|entry| entry.path().extension().is_none());
    assert_eq!(kept.count(), 1, "the worktree of the killed commit is being deleted");
}

#[test]
fn commit_is_refused_where_it_would_land_elsewhere() {
    let (repository, terminal) = repository();
    let root = repository.root();
    git(&terminal, &["switch", "--quiet", "--create", "topic"]);
    for (branch, line) in [("topic", "one"), ("main", "two")] {
        git(
            &terminal,
            &[
                "switch",
                "--quiet",
                "--force-create",
                branch,
                if branch == "main" { "topic~1" } else { "HEAD" },
            ],
        );
        write(root.join("a.rs"), line);
        git(&terminal, &["commit", "--quiet", "--all", "--message", line]);
    }
    for (begin, end, reason) in [
        (
            &["rebase", "topic"][..],
            &["rebase", "--abort"][..],
            "a rebase is under way",
        ),
        (&["merge", "topic"], &["merge", "--abort"], "a merge is under way"),
        (
            &["cherry-pick", "topic"],
            &["cherry-pick", "--abort"],
            "a cherry-pick is under way",
        ),
        (&["revert", "topic"], &["revert", "--abort"], "a revert is under way"),
        (&["bisect", "start"], &["bisect", "reset"], "a bisect is under way"),
        (&["switch", "--detach"], &["switch", "main"], "HEAD is detached"),
    ] {
        terminal.program("git").args(begin).output().unwrap();
        write(root.join("b.rs"), "of another agent");
        let said = terminal.run(&["commit", "-m", "x", "b.rs"]);
        assert!(
            said.exit == 5 && said.stderr.contains(reason),
            "{begin:?}: {}",
            said.stderr
        );
        git(&terminal, &["checkout", "b.rs"]);
        git(&terminal, end);
    }
    write(root.join("b.rs"), "now");
    assert_eq!(terminal.data(&["commit", "-m", "x", "b.rs"])["branch"], "main");
}

#[test]
fn a_submodule_is_committed_in_its_own_directory() {
    let (repository, terminal) = repository();
    let root = repository.root();
    git(&terminal, &["clone", "--quiet", ".", "../library"]);
    git(
        &terminal,
        &[
            "-c",
            "protocol.file.allow=always",
            "submodule",
            "--quiet",
            "add",
            "../library",
            "lib",
        ],
    );
    git(&terminal, &["commit", "--quiet", "--message", "lib"]);
    let below = terminal.clone().directory("lib");
    let (amber, heron) = (below.agent("amber"), below.agent("heron"));
    hook(
        &root.join(".git/modules/lib/hooks"),
        "pre-commit",
        "git checkout . && agentcoord commit --check",
    );
    for file in ["a.rs", "b.rs"] {
        write(root.join("lib").join(file), "changed");
    }
    amber.data(&["locks", "acquire", "a.rs"]);
    heron.data(&["locks", "acquire", "b.rs"]);
    assert!(
        amber
            .run(&["commit", "-m", "x", "../a.rs"])
            .stderr
            .contains("not in the submodule lib/")
    );
    assert!(
        amber
            .run(&["commit", "-m", "x", "b.rs"])
            .stderr
            .contains("lib/b.rs (heron)")
    );
    let commit = amber.data(&["commit", "-m", "in the submodule"]);
    assert_eq!(
        (&commit["files"], &commit["released"]),
        (&serde_json::json!(["lib/a.rs"]), &serde_json::json!(["lib/a.rs"]))
    );
    assert_eq!(git(&below, &["status", "--porcelain"]), " M b.rs\n");
    git(&below, &["add", "b.rs"]);
    assert_eq!(amber.run(&["commit", "--check"]).exit, 4);
    hook(&root.join(".git/hooks"), "pre-commit", "cat lib/a.rs && git add --all");
    assert_eq!(
        terminal.data(&["commit", "-m", "the new submodule", "lib"])["files"],
        serde_json::json!(["lib"])
    );
}

#[test]
fn commit_ends_the_task_and_answers_with_the_next_one() {
    let (repository, terminal) = repository();
    let ann = terminal.agent("ann");
    for title in ["One", "Two"] {
        terminal.data(&["tasks", "add", title]);
    }
    std::fs::write(repository.root().join("a.rs"), "changed\n").unwrap();
    ann.data(&["locks", "acquire", "a.rs", "b.rs"]);
    let refused = ann.run(&["commit", "-m", "x", "--done"]);
    assert!(
        refused.exit == 3 && refused.stderr.contains("claimed no task"),
        "{}",
        refused.stderr
    );
    assert_eq!(
        git(&terminal, &["log", "--format=%s"]),
        "start\n",
        "nothing was committed"
    );
    let task = ann.data(&["tasks", "claim"])["task"]["id"].as_str().unwrap().to_owned();
    let said = ann.run(&["commit", "-m", "x", "--done", "--next"]);
    assert!(
        said.exit == 0 && said.stdout.contains("Two"),
        "{}{}",
        said.stdout,
        said.stderr
    );
    assert_eq!(terminal.data(&["tasks", "show", &task])["task"]["status"], "completed");
    assert_eq!(
        terminal.data(&["locks"])["items"],
        serde_json::json!([]),
        "also the file without a change is free"
    );
    std::fs::write(repository.root().join("a.rs"), "again\n").unwrap();
    ann.data(&["locks", "acquire", "a.rs", "b.rs"]);
    let said = ann.run(&["commit", "-m", "y"]);
    assert!(
        said.stdout.contains("still locked, without a change: b.rs"),
        "{}",
        said.stdout
    );
}

/// The check of the project, on the changes of one agent while another one is in the middle of its work.
#[test]
fn check_sees_the_changes_of_one_agent_alone() {
    let (repository, terminal) = repository();
    let runs = repository.root().with_file_name("runs");
    let check = format!("echo run >> {}; ! grep -q broken *.rs", runs.display());
    let (ann, ben) = (
        terminal.agent("ann").variable("AGENTCOORD_CHECK", &check),
        terminal.agent("ben"),
    );
    let write = |file: &str, text: &str| std::fs::write(repository.root().join(file), text).unwrap();
    ben.data(&["locks", "acquire", "b.rs"]);
    write("b.rs", "broken\n");
    ann.data(&["locks", "acquire", "a.rs"]);
    write("a.rs", "good\n");
    let said = ann.run(&["try"]);
    assert!(
        said.exit == 0 && said.stdout.contains("passed, with your changes alone: a.rs"),
        "{}",
        said.stderr
    );
    let said = ann.run(&["commit", "--try", "-m", "good"]);
    assert_eq!(said.exit, 0, "{}", said.stderr);
    assert_eq!(
        std::fs::read_to_string(&runs).unwrap(),
        "run\n",
        "a state that has passed is not checked again"
    );
    ann.data(&["locks", "acquire", "a.rs"]);
    write("a.rs", "broken\n");
    assert_eq!(ann.run(&["commit", "--try", "-m", "bad"]).exit, 1);
    assert_eq!(git(&terminal, &["log", "--format=%s"]), "good\nstart\n");
    assert_eq!(
        std::fs::read_to_string(repository.root().join("b.rs")).unwrap(),
        "broken\n"
    );
    let said = ben.run(&["try"]);
    assert!(
        said.exit == 3 && said.stderr.contains("has no `check` in its settings"),
        "{}",
        said.stderr
    );
}

#[test]
fn file_that_git_has_removed_is_committed() {
    let (repository, terminal) = repository();
    let ann = terminal.agent("ann");
    ann.data(&["locks", "acquire", "a.rs", "b.rs"]);
    git(&terminal, &["rm", "--quiet", "a.rs"]);
    std::fs::write(repository.root().join("b.rs"), "changed\n").unwrap();
    assert_eq!(
        ann.data(&["commit", "-m", "x"])["files"],
        serde_json::json!(["a.rs", "b.rs"])
    );
    assert_eq!(git(&terminal, &["status", "--porcelain"]), "");
}

#[test]
fn file_that_git_is_set_to_ignore_is_named() {
    let (repository, terminal) = repository();
    let ann = terminal.agent("ann");
    git(&terminal, &["update-index", "--skip-worktree", "a.rs"]);
    std::fs::write(repository.root().join(".git/info/exclude"), "new.rs\n").unwrap();
    for file in ["a.rs", "new.rs"] {
        std::fs::write(repository.root().join(file), "changed\n").unwrap();
        ann.data(&["locks", "acquire", file]);
    }
    let said = ann.run(&["commit", "-m", "x"]);
    assert!(
        said.exit == 3 && said.stderr.contains("git is set to ignore changes of new.rs, a.rs"),
        "{}",
        said.stderr
    );
    let said = terminal.agent("ben").run(&["commit", "-m", "x"]);
    assert!(
        said.exit == 3 && said.stderr.contains("no file that you have locked has changed"),
        "{}",
        said.stderr
    );
}

#[test]
fn commit_that_ends_the_task_of_an_issue_can_close_it() {
    let (repository, terminal) = repository();
    let ann = terminal.agent("ann");
    std::fs::write(
        repository.root().join("issues.json"),
        r#"[{"number":42,"title":"Parse numbers"}]"#,
    )
    .unwrap();
    terminal.data(&["tasks", "import", "issues.json"]);
    terminal.data(&["tasks", "add", "Without an issue"]);
    for (task, expected) in [("#42", "Change a\n\nCloses #42"), ("", "Change a")] {
        let words = ["tasks", "claim", task];
        ann.data(if task.is_empty() { &words[..2] } else { &words });
        ann.data(&["locks", "acquire", "a.rs"]);
        std::fs::write(repository.root().join("a.rs"), expected).unwrap();
        ann.data(&["commit", "-m", "Change a", "--done", "--closes"]);
        assert_eq!(git(&terminal, &["log", "-1", "--format=%B"]).trim_end(), expected);
    }
}
