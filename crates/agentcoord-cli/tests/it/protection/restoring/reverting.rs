//! Which of a tool call's changes a restore takes back.

use serde_json::{Value, json};

use crate::support::scene::{Scene, last_word, shown};

#[test]
fn call_that_seemed_harmless_is_listed_after_the_losses_and_says_what_it_takes_back() {
    let scene = Scene::new();
    let agent = scene.claude("one");
    scene.sh("seq -f 'line %g' 30 > notes.md; echo 'Ask Ann' > todo.md");
    let notes = scene.read("notes.md");

    agent.run("rm todo.md");
    agent.overwrite("notes.md", &notes.replace("line 5\n", "theirs\nmore of theirs\n"));
    scene.sh("echo later >> notes.md");

    let id = scene.find_other_call();
    let list = scene.terminal.run(&["restore"]).expect_success();
    assert!(
        list.find(&scene.find_loss()).unwrap() < list.find(&id).unwrap(),
        "{list}"
    );
    assert_eq!(scene.list_losses().len(), 1);

    let said = scene.terminal.run(&["restore", &id]).expect_success();
    assert!(said.contains("That also took back 2 newer lines."), "{said}");
    assert_eq!(scene.read("notes.md"), format!("{notes}later\n"));
    assert_eq!(scene.terminal.data(&["restore"])["other_calls"], json!([]));
}

#[test]
fn version_whose_work_is_still_there_says_how_to_go_back_to_it() {
    let scene = Scene::new();
    let agent = scene.claude("one");
    scene.sh("seq -f 'line %g' 30 > a.rs; git commit -qam Count; echo mine >> a.rs");
    let mine = scene.read("a.rs");
    agent.overwrite("a.rs", &mine.replace("line 5\n", "bad\n"));
    agent.overwrite("a.rs", &scene.read("a.rs").replace("line 15\n", "later\n"));

    let list = scene.terminal.run(&["restore", "--history", "a.rs"]);
    assert!(list.text().contains("agentcoord restore ID a.rs\n"), "{}", list.text());
    let history = scene.terminal.data(&["restore", "--history", "a.rs"]);
    let id = history["items"][1]["id"].as_str().unwrap();

    let said = scene.terminal.run(&["restore", id]).text();
    assert!(
        said.contains(&format!("agentcoord restore {id} a.rs --overwrite")),
        "{said}"
    );
    scene.terminal.data(&["restore", id, "a.rs", "--overwrite"]);
    assert_eq!(scene.read("a.rs"), mine);
}

#[test]
fn lost_work_follows_a_later_rename() {
    for rename in ["git mv a.rs z.rs", "git mv a.rs z.rs; git commit -qm Rename"] {
        let scene = Scene::new();
        scene.sh("seq 20 > a.rs; git commit -qam Count; echo mine >> a.rs");
        let mine = scene.read("a.rs");
        scene.claude("one").run("git checkout a.rs");
        scene.sh(&format!("(echo later; seq 20) > a.rs; git add a.rs; {rename}"));

        let said = scene.restore_latest();
        assert_eq!(scene.read("z.rs"), format!("later\n{mine}"), "{said}");
        assert!(!scene.path("a.rs").exists() && scene.list_losses().is_empty());
    }
}

#[test]
fn lost_work_follows_a_rename_that_git_has_not_been_told_of() {
    let scene = Scene::new();
    scene.sh("echo 'fn parse() {}' >> a.rs");
    scene.claude("one").run("git checkout a.rs");
    scene.sh("mv a.rs z.rs; echo new > other.rs");

    scene.restore_latest();
    assert_eq!(
        scene.sh("echo *.rs; cat z.rs"),
        "b.rs other.rs z.rs\nold\nfn parse() {}\n"
    );
}

#[test]
fn committed_file_that_has_replaced_lost_work_gets_its_name_back() {
    let scene = Scene::new();
    scene.sh("echo 'fn parse() {}' >> a.rs");
    scene.claude("one").run("mv b.rs a.rs");

    scene.restore_latest();
    assert_eq!(scene.sh("cat a.rs b.rs"), "old\nfn parse() {}\nold\n");
}

#[test]
fn loss_leaves_alone_what_a_person_saved_during_the_call() {
    let scene = Scene::new();
    let agent = scene.claude("one");
    scene.sh("echo 'fn parse() {}' | tee -a a.rs b.rs; git rm -q src/a.rs");

    let command = "git checkout HEAD a.rs src/a.rs && make";
    agent.shell("PreToolUse", command);
    scene.sh("git checkout HEAD a.rs src/a.rs; echo newer >> b.rs");
    let response = agent.shell("PostToolUse", command);
    let id = last_word(shown(&response));

    scene.terminal.data(&["restore", id]);
    assert_eq!(scene.sh("cat a.rs; tail -1 b.rs"), "old\nfn parse() {}\nnewer\n");
    assert!(!scene.path("src/a.rs").exists());

    scene.terminal.data(&["restore", id, "--overwrite"]);
    assert_eq!(scene.read("b.rs"), "old\nfn parse() {}\n");
}

#[test]
fn loss_is_merged_with_the_calls_own_work() {
    for file in ["a.rs", "untracked.rs"] {
        let scene = Scene::new();
        scene.sh("seq 20 > a.rs; git commit -qam Count; echo first > log");
        scene.sh(&format!("(seq 20; echo mine) > {file}; echo 'Use UTC' > notes.md"));
        let mine = scene.read(file);

        let command = format!("(echo theirs; seq 20) > {file}; echo theirs >> log; rm notes.md");
        scene.claude("one").run(&command);
        let id = scene.find_loss();

        scene.terminal.data(&["restore", &id]);
        assert_eq!(
            scene.sh(&format!("cat log {file}")),
            format!("first\ntheirs\ntheirs\n{mine}")
        );
        scene.terminal.data(&["restore", &id, "--overwrite"]);
        assert_eq!(scene.sh(&format!("cat log {file}")), format!("first\n{mine}"));
    }
}

#[test]
fn directory_comes_back_with_its_committed_files() {
    let scene = Scene::new();
    scene.sh("chmod +x src/b.rs; ln -s a.rs src/link; git add src; git commit -qm Link");
    scene.sh("echo 'fn parse() {}' >> src/a.rs; rm src/deep/c.rs; echo 'rm -r src b.rs' > .git/clean.sh");
    scene.claude("one").run("sh .git/clean.sh");

    let said = scene.restore_latest();
    let status = || scene.sh("git status --porcelain -- ':!.claude'");
    assert_eq!(status(), " D b.rs\n M src/a.rs\n D src/deep/c.rs\n");

    scene.terminal.data(&["restore", last_word(&said)]);
    assert_eq!(status().matches(" D ").count(), 5);
}

#[test]
fn loss_returns_if_checking_out_its_submodule_overwrites_the_restored_file() {
    let scene = Scene::new();
    scene.add_submodule();
    scene.sh("echo 'fn parse() {}' >> vendor/lib/s.rs");
    scene.claude("one").run("git submodule deinit -f vendor/lib");

    let id = scene.find_loss();
    assert!(scene.restore_latest().contains("vendor/lib isn't checked out"));
    scene.sh("git -c protocol.file.allow=always submodule -q update --init --force");
    assert!(scene.list_losses().iter().any(|loss| loss["id"] == id.as_str()));

    let said = scene.terminal.run(&["restore", &id]).expect_success();
    assert!(!said.contains("isn't checked out"), "{said}");
    assert_eq!(scene.read("vendor/lib/s.rs"), "old\nfn parse() {}\n");
}

#[test]
fn deleting_the_copies_of_a_mistyped_path_says_that_nothing_was_deleted() {
    let scene = Scene::new();
    scene.sh("echo secret > key");
    scene.claude("one").run("touch other");

    let delete = |path| scene.terminal.run(&["restore", "--delete", path]).stderr;
    assert!(delete("kye").contains("nothing was deleted"));
    assert!(!delete("key").contains("nothing was deleted"));
}

#[test]
fn lost_rename_comes_back_whole() {
    let scene = Scene::new();
    scene.sh("git mv a.rs z.rs; echo 'fn parse() {}' >> z.rs");
    scene.claude("one").run("git reset --hard");

    let said = scene.restore_latest();
    assert!(said.contains("Removed a.rs") && !said.contains("took back"), "{said}");
    assert_eq!(scene.sh("echo *.rs; cat z.rs"), "b.rs z.rs\nold\nfn parse() {}\n");
}

#[test]
fn new_file_is_only_removed_if_its_content_survives() {
    for (command, status) in [
        ("mv notes.md plan.md", ""),
        ("echo new > notes.md; echo new > plan.md", "?? plan.md\n"),
        ("rm notes.md; mv .env sample", "?? sample\n"),
        ("rm notes.md; sh .git/build.sh", "?? report.txt\n"),
        ("rm notes.md; echo more >> .env; : > .git/info/exclude", "?? .env\n"),
        ("rm notes.md; mv b.rs c.rs", " D b.rs\n?? c.rs\n"),
    ] {
        let scene = Scene::new();
        scene.sh("echo 'Use UTC everywhere' > notes.md; echo secret > .env; echo .env > .git/info/exclude");
        scene.repository.write(".git/build.sh", "echo output > report.txt");
        scene.claude("one").run(command);

        let id = scene.list_calls().remove(0);
        scene.terminal.data(&["restore", &id]);
        assert_eq!(scene.read("notes.md"), "Use UTC everywhere\n");
        assert_eq!(
            scene.sh("git status --porcelain -- ':!.claude' ':!notes.md'"),
            status,
            "{command}"
        );
    }
}

#[test]
fn file_that_has_been_edited_since_is_not_removed() {
    let scene = Scene::new();
    scene.sh("echo 'Use UTC everywhere' > notes.md");
    scene.claude("one").run("mv notes.md plan.md");
    scene.sh("echo later >> plan.md");

    assert_eq!(scene.terminal.run(&["restore", &scene.find_other_call()]).exit, 0);
    assert_eq!(
        scene.sh("cat notes.md plan.md"),
        "Use UTC everywhere\nUse UTC everywhere\nlater\n"
    );
}

#[test]
fn what_commits_brought_during_the_call_stays() {
    let scene = Scene::new();
    scene.sh("seq 20 > a.rs; git commit -qam Count; git switch -qc upstream");
    scene.sh("(echo theirs; seq 20) > a.rs; echo theirs > b.rs; git commit -qam Theirs; git switch -q -");
    scene.sh("echo 'Use UTC everywhere' >> a.rs; rm b.rs");
    scene.claude("one").run("git reset --hard upstream");

    let said = scene.terminal.run(&["restore", &scene.find_loss()]);
    assert!(said.exit == 0 && said.stdout.contains("b.rs stays"), "{}", said.text());
    assert_eq!(
        scene.sh("cat b.rs; sed -n '1p;$p' a.rs"),
        "theirs\ntheirs\nUse UTC everywhere\n"
    );
}

#[test]
fn submodule_is_saved_whatever_the_command() {
    for command in [
        "git submodule update --init --force",
        "git submodule foreach git reset --hard",
        "git reset --hard --recurse-submodules",
        "git submodule deinit -f vendor/lib",
    ] {
        let scene = Scene::new();
        scene.add_submodule();
        scene.sh("echo 'fn parse() {}' >> vendor/lib/s.rs");

        let response = scene.claude("one").run(command);
        assert!(shown(&response).contains("vendor/lib/s.rs"), "{command}: {response}");
        scene
            .terminal
            .data(&["restore", last_word(shown(&response)), "vendor/lib/s.rs"]);
        assert_eq!(scene.read("vendor/lib/s.rs"), "old\nfn parse() {}\n", "{command}");
        assert!(!scene.path("s.rs").exists(), "{command}");
        assert_eq!(scene.list_losses(), [] as [Value; 0], "{command}");
    }
}

#[test]
fn agent_cannot_restore_over_a_file_that_another_holds() {
    let scene = Scene::new();
    let [careless, holder] = ["one", "two"].map(|session| scene.claude(session));
    scene.sh("seq 20 > a.rs; git commit -qam Count; echo 'Use UTC' | tee -a a.rs b.rs");
    careless.run("git checkout a.rs b.rs");
    careless.fire("Stop");
    let id = scene.find_loss();
    let held = format!("theirs\n{}", scene.read("a.rs"));
    holder.write("a.rs", &held);

    let shell = |session| scene.terminal.clone().variable("CLAUDE_CODE_SESSION_ID", session);
    let said = shell("one").run(&["restore", &id]);
    assert!(
        said.exit == 4 && said.stderr.contains(&holder.name()),
        "{}",
        said.text()
    );
    assert_eq!(scene.sh("cat a.rs b.rs"), format!("{held}old\n"));

    shell("one").data(&["restore", &id, "--diff"]);
    shell("one").data(&["restore", &id, "b.rs"]);
    shell("two").data(&["restore", &id]);
    assert_eq!(scene.sh("cat a.rs b.rs"), format!("{held}Use UTC\nold\nUse UTC\n"));
}
