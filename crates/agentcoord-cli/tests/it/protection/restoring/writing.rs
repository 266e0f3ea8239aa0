//! What a restore does to the files.

use std::os::unix::fs::PermissionsExt;

use crate::support::scene::{Scene, last_word};

#[test]
fn any_kind_of_file_comes_back_exactly_and_only_its_owner_can_read_the_copy() {
    let scene = Scene::new();
    scene.sh(r#"mkdir -p odd/deep; cd odd
        printf '\0\1\377' > binary; printf 'a\r\nb\n' > crlf; : > deep/empty
        echo secret > key; chmod 600 key; echo true > run; chmod 751 run; echo fixed > fixed; chmod 444 fixed
        ln -s ../nowhere link; ln -s ../src dir-link
        echo lines > "$(printf 'two\nlines')"; echo dash > ./-rf; echo star > '* ü'
        cp -pRP . ../../expected"#);
    let describe = |dir: &str| {
        scene.sh(&format!(
            "cd {dir}; find . ! -type d -exec ls -ld {{}} + | cut -c-10 | sort; readlink link dir-link; \
             find . -type f -exec cksum {{}} + | sort"
        ))
    };

    scene.claude("one").run("rm -rf odd");
    scene.restore_latest();
    assert_eq!(describe("odd"), describe("../expected"));

    for entry in walkdir::WalkDir::new(scene.path(".git/agentcoord/snapshots")) {
        let entry = entry.unwrap();
        assert_eq!(
            entry.path().symlink_metadata().unwrap().permissions().mode() & 0o077,
            0,
            "{entry:?}"
        );
    }
}

#[test]
fn restore_merges_with_later_edits_and_can_be_undone() {
    for end in ["\n", "\r\n"] {
        let text = |lines: &str| lines.replace(' ', end) + end;
        let scene = Scene::new();
        let agent = scene.claude("one");
        scene.repository.write("a.rs", &text("one two three four"));
        scene.sh("git commit -qam Count");
        scene.repository.write("a.rs", &text("one two three four mine"));

        agent.run("git checkout a.rs");
        agent.write("a.rs", &text("theirs one two three four"));
        let id = scene.find_loss();
        let restored = scene.restore_latest();
        assert_eq!(scene.read("a.rs"), text("theirs one two three four mine"));
        assert_eq!(
            scene.terminal.data(&["restore", &id])["files"][0]["outcome"],
            "unchanged"
        );

        scene.terminal.data(&["restore", last_word(&restored)]);
        assert_eq!(scene.read("a.rs"), text("theirs one two three four"));
    }
}

#[test]
fn conflict_keeps_both_versions_and_is_not_a_success() {
    for (afterward, copy, check) in [
        (
            "mkdir d; echo other > d/notes",
            "d/notes.restored",
            "grep other d/notes",
        ),
        (
            "mkdir -p d/notes; touch d/notes/inner",
            "d/notes.restored",
            "ls d/notes/inner",
        ),
        ("echo other > d", "d.restored/notes", "grep other d"),
        ("ln -s src d", "d.restored/notes", "! ls src/notes"),
        ("mkdir d; ln -s ../a.rs d/notes", "d/notes.restored", "grep old a.rs"),
        (
            "mkdir d; echo 1 | tee d/notes d/notes.restored",
            "d/notes.restored-2",
            "grep 1 d/notes.restored",
        ),
    ] {
        let scene = Scene::new();
        scene.sh("mkdir d; echo mine > d/notes");
        scene.claude("one").run("rm -r d");
        scene.sh(afterward);

        let said = scene.terminal.run(&["restore", &scene.find_loss(), "d/notes"]);
        assert!(
            said.exit == 12 && said.stdout.contains(copy),
            "{afterward}: {}",
            said.text()
        );
        assert_eq!(scene.read(copy), "mine\n");
        assert_eq!(scene.list_losses()[0]["files"][0], "d/notes");
        scene.sh(check);
    }
}

#[test]
fn restore_takes_back_an_accident_that_conflicts_and_keeps_later_edits() {
    for accident in ["git checkout HEAD~1 -- a.rs", "seq 40 > a.rs"] {
        let scene = Scene::new();
        scene.sh("seq 40 > a.rs; git commit -qam Count; seq 50 > a.rs; git commit -qam Continue");
        let text = scene.read("a.rs");
        scene.repository.write("a.rs", &format!("{text}Use UTC everywhere\n"));

        scene.claude("one").run(accident);
        let id = scene.find_loss();
        let edit = |text: String| text.replace("\n20\n", "\nlater\n");
        scene.repository.write("a.rs", &edit(scene.read("a.rs")));

        scene.terminal.data(&["restore", &id]);
        assert_eq!(
            scene.read("a.rs"),
            format!("{}Use UTC everywhere\n", edit(text)),
            "{accident}"
        );
    }
}

#[test]
fn restore_never_reverts_a_newer_commit() {
    let scene = Scene::new();
    scene.sh("git switch -qc upstream; echo theirs | tee a.rs notes.md; git add .; git commit -qm Theirs");
    scene.sh("git switch -q -; echo 'Use UTC everywhere' | tee a.rs notes.md");
    scene.claude("one").run("git reset --hard upstream");

    let said = scene.terminal.run(&["restore", &scene.find_loss()]);
    assert_eq!(said.exit, 12, "{}", said.text());
    assert!(said.stdout.contains("a.rs notes.md --overwrite"), "{}", said.text());
    assert_eq!(scene.sh("cat a.rs notes.md"), "theirs\ntheirs\n");
    assert_eq!(scene.sh("cat *.restored"), "Use UTC everywhere\n".repeat(2));
}

#[test]
fn whatever_git_discards_comes_back_however_small_it_is() {
    for work in [
        "seq 100 >> a.rs; git add a.rs; echo 'one more line' >> a.rs",
        "sed 's/^/    /' a.rs > indented; cat indented > a.rs; rm indented",
    ] {
        let scene = Scene::new();
        scene.sh(work);
        let before = scene.read("a.rs");

        scene.claude("one").run("git restore .");
        scene.restore_latest();
        assert_eq!(scene.read("a.rs"), before, "{work}");
    }
}

#[test]
fn history_has_a_file_that_was_committed_or_ignored_before_it_was_removed() {
    for commands in [
        ["git add -A && git commit -qm Work", "git reset --hard HEAD~1"],
        ["echo notes.md > .gitignore", "git clean -fdX"],
    ] {
        let scene = Scene::new();
        let agent = scene.claude("one");
        scene.sh("echo 'Use UTC everywhere' > notes.md");
        for command in commands {
            agent.run(command);
        }
        assert!(!scene.path("notes.md").exists());

        let history = scene.terminal.data(&["restore", "--history", "notes.md"]);
        let id = history["items"][0]["id"].as_str().unwrap();
        scene.terminal.data(&["restore", id, "notes.md"]);
        assert_eq!(scene.read("notes.md"), "Use UTC everywhere\n");
    }
}

#[test]
fn version_from_the_history_is_merged_from_its_own_commit() {
    let scene = Scene::new();
    let agent = scene.claude("one");
    scene.sh("seq 20 > a.rs; git commit -qam Numbers; echo mine >> a.rs");
    let mine = scene.read("a.rs");
    agent.write("a.rs", &format!("theirs\n{mine}"));
    let history = scene.terminal.data(&["restore", "--history", "a.rs"]);
    let id = history["items"][0]["id"].as_str().unwrap();
    agent.run("git checkout a.rs");

    scene.sh("sed 's/^10$/later/' a.rs > edited; mv edited a.rs");
    scene.terminal.data(&["restore", id]);
    assert_eq!(scene.read("a.rs"), mine.replace("10", "later"));

    scene.sh("git checkout a.rs; echo other >> a.rs");
    assert_eq!(scene.terminal.run(&["restore", id]).exit, 12);
    assert_eq!(scene.read("a.rs.restored"), mine);
    scene.terminal.data(&["restore", id, "--overwrite"]);
    assert_eq!(scene.read("a.rs"), mine);
}

#[test]
fn version_comes_back_after_its_commit_has_been_reset_away() {
    let scene = Scene::new();
    let agent = scene.claude("one");
    scene.sh("echo mine >> a.rs");
    agent.run("git commit -qam Work");
    agent.run("git reset --hard HEAD~1");

    let history = scene.terminal.data(&["restore", "--history", "a.rs"]);
    scene
        .terminal
        .data(&["restore", history["items"][0]["id"].as_str().unwrap()]);
    assert_eq!(scene.read("a.rs"), "old\nmine\n");
}

#[test]
fn overwriting_can_be_undone_and_spares_a_file_that_cannot_be_saved() {
    let scene = Scene::new();
    scene.sh("echo mine > notes");
    scene.claude("one").run("rm notes");
    let id = scene.find_loss();

    scene.sh("head -c 9000000 /dev/zero > notes");
    assert_eq!(scene.terminal.run(&["restore", &id, "--overwrite"]).exit, 12);
    assert_eq!(scene.path("notes").metadata().unwrap().len(), 9_000_000);

    scene.sh("echo other > notes");
    let restored = scene.terminal.data(&["restore", &id, "--overwrite"]);
    assert_eq!(scene.read("notes"), "mine\n");
    scene.terminal.data(&["restore", restored["undo"].as_str().unwrap()]);
    assert_eq!(scene.read("notes"), "other\n");
}

#[test]
fn damaged_copy_fails_and_stays_on_the_list() {
    let scene = Scene::new();
    scene.sh("echo first > one; echo second > two");
    scene.claude("one").run("rm one two");
    scene.sh("echo fir5t > $(grep -l first .git/agentcoord/snapshots/objects/*)");

    let said = scene.terminal.run(&["restore", &scene.find_loss()]);
    assert!(said.exit == 1 && said.stdout.contains("is damaged"), "{}", said.text());
    assert!(!scene.path("one").exists() && scene.path("two").exists());
    assert_eq!(scene.list_losses()[0]["files"][0], "one");
}

#[test]
fn restore_that_is_killed_in_mid_write_changes_nothing_and_can_be_repeated() {
    let scene = Scene::new();
    let agent = scene.claude("one");
    scene.sh("seq 30000 > notes; cp notes ../expected");
    agent.overwrite("notes", "other\n");
    let id = scene.find_loss();

    // A limit on file sizes kills the process, or with the signal ignored, acts like a full disk.
    for prepare in ["", "trap '' XFSZ;"] {
        let script = format!("{prepare} ulimit -c 0; ulimit -f 50; agentcoord restore {id}; echo $?");
        let said = scene
            .terminal
            .clone()
            .with_binary_on_path()
            .run_program("sh", &["-c", &script]);
        assert_ne!(last_word(&said.stdout), "0");
        assert_eq!(
            (scene.read("notes").as_str(), scene.find_loss()),
            ("other\n", id.clone())
        );
    }

    scene.restore_latest();
    scene.sh("cmp notes ../expected");
}

#[test]
fn concurrent_hooks_record_each_loss_once() {
    let scene = Scene::new();
    let names = ["one", "two", "three", "four"];
    for name in names {
        scene.sh(&format!("echo 'Notes on {name}' > {name}.md"));
        scene.claude(name).fire("SessionStart");
    }

    std::thread::scope(|scope| {
        for name in names {
            let agent = scene.claude(name);
            scope.spawn(move || agent.run(&format!("rm {name}.md")));
        }
    });

    assert_eq!(scene.list_losses().len(), names.len());
    for _ in names {
        scene.restore_latest();
    }
    assert_eq!(scene.sh("cat *.md").lines().count(), names.len());
}
