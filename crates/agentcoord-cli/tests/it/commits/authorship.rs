//! `commit` takes what an agent has changed, whatever has become of its locks, and says what it leaves out.

use super::shared_checkout::{Agent, SharedCheckout};

fn with_two_agents() -> (SharedCheckout, Agent, Agent) {
    let checkout = SharedCheckout::new();
    let ann = checkout.agent("ann");
    let bob = checkout.agent("bob");
    (checkout, ann, bob)
}

/// Returns the command at the end of the line that has `text`.
#[track_caller]
fn find_advice<'a>(output: &'a str, text: &str) -> &'a str {
    let line = output.lines().find(|line| line.contains(text)).expect(output);
    &line[line.find("(cd ").or(line.find("agentcoord ")).expect(output)..]
}

#[test]
fn changes_outlast_locks_until_they_are_committed_or_undone() {
    let (checkout, ann, _) = with_two_agents();
    for file in ["src/a", "src/b", "src/c", "new", "@types/env"] {
        ann.edit(file);
    }
    ann.pause();

    checkout.sh("git checkout src/b; git commit --quiet -m person src/c; echo person | tee -a src/b src/c");
    ann.edit("top");
    let output = ann.commit();

    assert_eq!(checkout.last_commit(), "M @types/env, A new, M src/a, M top");
    assert!(output.contains("left out: src/b, src/c\n"), "{output}");
}

#[test]
fn file_that_another_agent_has_edited_since_is_not_decided_silently() {
    let (checkout, ann, bob) = with_two_agents();
    ann.edit("src/a");
    ann.edit("src/b");
    ann.pause();
    bob.edit("src/a");

    let refusal = ann.shell(5, "agentcoord commit -m work --keep");
    assert!(refusal.contains("--keep --exclude"), "{refusal}");
    assert!(refusal.contains(&format!("src/a ({})", bob.name())), "{refusal}");
    ann.shell(0, find_advice(&refusal, "the rest of your work"));
    assert_eq!(checkout.last_commit(), "M src/b");

    let output = bob.commit();
    assert!(
        output.contains(&format!("changes that {} made to src/a", ann.name())),
        "{output}"
    );
}

#[test]
fn persons_lines_are_only_committed_on_request() {
    for is_between_turns in [false, true] {
        let (checkout, ann, _) = with_two_agents();
        if is_between_turns {
            ann.edit("src/a");
            ann.fire("Stop");
        }
        checkout.sh("echo my-key >> src/a");
        ann.fire("UserPromptSubmit");
        ann.edit("src/a");
        ann.edit("src/b");

        ann.shell(0, "AGENTCOORD_CHECK=true agentcoord try");
        let refusal = ann.shell(5, "agentcoord commit -m work");
        ann.shell(0, find_advice(&refusal, "the rest of your work"));
        assert_eq!(checkout.last_commit(), "M src/b");

        ann.shell(0, find_advice(&refusal, "meant to be committed"));
        assert_eq!(checkout.last_commit(), "M src/a");
    }
}

#[test]
fn naming_or_moving_a_file_is_no_request_to_commit_a_persons_lines() {
    let (checkout, ann, _) = with_two_agents();
    checkout.sh("echo my-key | tee -a src/a top");
    ann.edit("src/a");
    ann.shell(5, "agentcoord commit -m work src");
    let refusal = ann.shell(5, "agentcoord commit -m work src/a");
    ann.shell(0, find_advice(&refusal, "meant to be committed"));
    assert_eq!(checkout.last_commit(), "M src/a");

    ann.shell(0, "mv top moved");
    assert!(ann.shell(5, "agentcoord commit -m move").contains("--include moved"));
}

#[test]
fn formatters_and_interruptions_do_not_stop_a_commit() {
    let (checkout, ann, _) = with_two_agents();
    ann.begin_edit("src/b").unwrap();
    checkout.sh("echo interrupted >> src/b");

    for _ in 0..2 {
        ann.fire("UserPromptSubmit");
        ann.edit("src/a");
        ann.shell(0, r#"sh -c "$(echo 'echo formatted >> src/a')""#);
        ann.edit("src/a");
        checkout.sh("echo 'formatted by a hook' >> src/a");
        ann.fire("Stop");
    }

    ann.fire("UserPromptSubmit");
    ann.commit();
    assert_eq!(checkout.last_commit(), "M src/a, M src/b");
}

#[test]
fn every_kind_of_change_is_committed_as_it_was_made() {
    let (checkout, ann, _) = with_two_agents();

    for (command, expected) in [
        ("git mv src lib", "A lib/a, A lib/b, A lib/c, D src/a, D src/b, D src/c"),
        ("cp -r lib src", "A src/a, A src/b, A src/c"),
        ("rm -r lib; echo x > lib", "A lib, D lib/a, D lib/b, D lib/c"),
        ("rm lib; mkdir lib; echo x > lib/d", "D lib, A lib/d"),
        (
            "git mv top moved && echo new > top; git diff --cached",
            "A moved, M top",
        ),
        ("chmod +x moved", "M moved"),
        ("ln -s src/a link; ln -s src dir-link", "A dir-link, A link"),
        ("rm link dir-link", "D dir-link, D link"),
        ("mv lib old && ln -s old lib", "A lib, D lib/d, A old/d"),
        ("rm lib; mv old lib", "D lib, A lib/d, D old/d"),
        ("mv @types @kinds", "A @kinds/env, D @types/env"),
        ("echo x > '-ü\t*'", "A \"-ü\\t*\""),
        (
            "echo log > .gitignore; echo x > log; git add --force log",
            "A .gitignore, A log",
        ),
        ("git update-index --chmod=+x top", "M top"),
        ("git rm -r --cached lib", "D lib/d"),
    ] {
        ann.shell(0, command);
        ann.pause();
        let output = ann.commit();
        assert_eq!(checkout.last_commit(), expected, "{command}: {output}");
        assert!(
            !output.contains("left out: lib") && !output.contains("left out: src"),
            "{command}: {output}"
        );
    }
    assert_eq!(checkout.sh("git ls-tree --format='%(objectmode)' HEAD top"), "100755");
    ann.shell(3, "agentcoord commit -m 'nothing is left'");
}

#[test]
fn command_can_change_files_and_commit_them() {
    let (checkout, ann, _) = with_two_agents();

    ann.shell(0, "git mv src lib && echo x >> top && agentcoord commit -m work");

    assert_eq!(checkout.status(), "");
}

#[test]
fn untracked_secret_stays_out_of_git() {
    for (ignore, commit) in [
        ("true", "agentcoord commit -m untrack"),
        ("echo top > .gitignore", "agentcoord commit -m untrack"),
        ("true", "git commit -m untrack"),
    ] {
        let (checkout, ann, _) = with_two_agents();
        ann.shell(0, &format!("git rm --cached top; {ignore}"));
        ann.try_edit("top", "secret").unwrap();

        let output = ann.shell(0, commit);
        assert!(!output.contains("hooks"), "{output}");
        ann.edit("top");
        ann.edit("src/a");
        ann.commit();

        assert_eq!(checkout.sh("git ls-tree HEAD top; git log --oneline -S secret"), "");
        assert!(checkout.sh("cat top").contains("secret"));
    }
}

#[test]
fn files_of_a_new_directory_are_locked_until_they_are_committed() {
    let (checkout, ann, bob) = with_two_agents();
    ann.shell(0, "cp -r src lib");
    assert!(bob.begin_edit("lib/a").is_err());

    ann.commit();
    checkout.sh("echo draft >> lib/b");
    bob.edit("lib/a");
    ann.edit("top");
    ann.commit();

    assert_eq!(checkout.last_commit(), "M top");
}

#[test]
fn left_out_files_come_with_a_command_that_works_in_any_directory() {
    let (checkout, ann, bob) = with_two_agents();
    let ann = ann.in_dir("src");
    bob.edit("top");
    bob.pause();
    ann.edit("a");
    ann.shell(
        0,
        r#"python3 -c 'for name in ["-rf", "../@types/new", "a\u202eb c"]: open(name, "w")'"#,
    );

    let output = ann.shell(0, "AGENTCOORD_CHECK=true agentcoord try");
    let advice = find_advice(&output, "check it too");
    ann.shell(
        0,
        &format!("AGENTCOORD_CHECK='test -e src/-rf && grep ann src/a' {advice}"),
    );

    let output = ann.commit();
    ann.shell(0, find_advice(&output, "commit it too"));
    assert_eq!(checkout.status(), " M top");
}

#[test]
fn done_does_not_call_a_changed_file_unchanged() {
    let (_checkout, ann, _) = with_two_agents();
    ann.shell(0, "agentcoord tasks add work; agentcoord tasks claim");
    ann.edit("src/a");
    ann.edit("src/b");

    let output = ann.shell(0, "agentcoord commit --done -m work src/a");

    assert!(output.contains("released (not committed): src/b\n"), "{output}");
}

#[test]
fn agent_commits_for_its_subagents_once_they_have_finished() {
    let (checkout, ann, _) = with_two_agents();
    let finished = ann.subagent("one");
    let working = ann.subagent("two");
    finished.edit("src/a");
    finished.fire("SubagentStop");
    working.edit("src/b");

    ann.commit();

    assert_eq!(checkout.last_commit(), "M src/a");
}

#[test]
fn plain_git_cannot_take_unfinished_work() {
    let (checkout, ann, bob) = with_two_agents();
    checkout.add_hook("git add --update");
    ann.edit("src/a");
    bob.edit("src/b");

    let refusal = ann.shell(1, "git add src/a; git commit -m work");
    assert!(refusal.contains(&format!("src/b ({})", bob.name())), "{refusal}");

    bob.run_unseen("agentcoord locks release src/b");
    ann.shell(1, "git commit -m work");
    ann.commit();
    assert_eq!(checkout.last_commit(), "M src/a");

    checkout.sh("git commit --all --message 'a person may'");
}

#[test]
fn merge_is_not_refused_for_a_file_that_is_only_locked() {
    let (checkout, _, bob) = with_two_agents();
    checkout.sh("git switch -qc topic; echo x >> top; git commit -qam topic; git switch -q main");
    bob.begin_edit("top").unwrap();

    checkout.sh("git merge --no-ff --no-edit topic");
}

#[test]
fn overlapping_commands_are_credited_with_their_own_commits() {
    let (checkout, ann, bob) = with_two_agents();
    ann.edit("src/a");
    bob.edit("src/b");
    let commands = ["false && git commit -m wip src/a", "git commit -m wip src/b"];

    ann.announce_command("PreToolUse", commands[0]).unwrap();
    bob.announce_command("PreToolUse", commands[1]).unwrap();
    bob.run_unseen(commands[1]);
    ann.announce_command("PostToolUse", commands[0]).unwrap();
    bob.announce_command("PostToolUse", commands[1]).unwrap();

    assert!(checkout.sh("agentcoord log src/b | grep wip").contains(&bob.name()));
    assert!(ann.try_shell("git commit --amend -m mine").is_err());
    bob.shell(0, "git commit --amend -m reworded");
}

#[test]
fn edit_during_a_commit_keeps_its_lock() {
    let (checkout, ann, bob) = with_two_agents();
    checkout.sh("mkfifo ../started ../go");
    let top = checkout.root().with_file_name("");
    checkout.add_hook(&format!(
        "cd {}; test -e once || {{ touch once; echo > started; cat go; }}",
        top.display()
    ));
    ann.edit("src/a");

    std::thread::scope(|scope| {
        scope.spawn(|| ann.commit());
        checkout.sh("cat ../started");
        ann.edit("src/a");
        checkout.sh("echo > ../go");
    });

    assert!(bob.begin_edit("src/a").is_err());
    ann.commit();
    assert_eq!(checkout.status(), "");
}

#[test]
fn commit_that_cannot_be_undone_is_credited_to_its_agent() {
    let (checkout, ann, _) = with_two_agents();
    checkout.add_hook("echo formatted >> src/a; git add src/a");
    ann.edit("src/a");

    let on_top = format!(
        "git -C {} commit --no-verify --allow-empty -m later",
        checkout.root().display()
    );
    let check = format!("! grep formatted src/a || {{ {on_top}; false; }}");
    ann.run_unseen(&format!("AGENTCOORD_CHECK='{check}' agentcoord commit --try -m work"));

    assert!(checkout.sh("agentcoord log src/a | grep work").contains(&ann.name()));
}

#[test]
fn advice_to_wait_works_where_the_agent_is() {
    let (checkout, ann, bob) = with_two_agents();
    checkout.sh("git worktree add --quiet ../linked");
    ann.edit("src/a");

    for (dir, file) in [("src", "a"), ("@types", "../src/a"), ("../linked", "../repo/src/a")] {
        let bob = bob.in_dir(dir);
        let refusal = bob.begin_edit(file).unwrap_err();

        let advice = find_advice(&refusal, "To wait").replace("10m", "0");
        assert_eq!(bob.run_unseen(&advice).exit, 4, "{advice}");
    }
}

#[test]
fn secret_stays_out_however_it_was_kept_out() {
    for (before, command) in [
        ("true", "echo secret > .env; git add -A; git rm --cached .env"),
        (
            "true",
            "git rm --cached top && git commit -m untrack && echo secret > top",
        ),
        (
            "echo /src/.env > .git/info/exclude; echo secret > src/.env",
            "git mv src lib",
        ),
    ] {
        let (checkout, ann, _) = with_two_agents();
        checkout.sh(before);
        ann.shell(0, command);
        ann.edit("new");

        let output = ann.commit();

        assert_eq!(checkout.sh("git log --oneline -S secret"), "", "{command}");
        assert!(output.contains("left out"), "{command}: {output}");
    }
}

#[test]
fn undone_commit_keeps_what_was_staged() {
    let (checkout, ann, _) = with_two_agents();
    checkout.add_hook("echo formatted >> src/a; git add src/a");
    ann.shell(
        0,
        "git rm --cached top; echo log > .gitignore; echo x > log; git add -f log",
    );
    ann.edit("src/a");

    ann.shell(
        1,
        "AGENTCOORD_CHECK='! grep formatted src/a' agentcoord commit --try -m work",
    );
    ann.commit();

    assert_eq!(checkout.last_commit(), "A .gitignore, A log, M src/a, D top");
}

#[test]
fn leftover_locks_and_records_decide_nothing() {
    let (checkout, ann, bob) = with_two_agents();
    bob.edit("top");
    bob.pause();
    ann.shell(0, "sed -i s/nothing/x/ src/*; echo x >> src/a");
    ann.commit();

    checkout.sh("echo person | tee -a src/b top");
    ann.edit("src/a");

    let output = ann.commit();
    assert!(output.contains("left out: src/b, top\n"), "{output}");
}

#[test]
fn own_change_is_not_left_out_in_silence_because_a_subagent_has_the_file() {
    let (_checkout, ann, _) = with_two_agents();
    ann.edit("src/a");
    ann.edit("src/b");
    ann.subagent("helper").edit("src/a");

    assert!(ann.shell(5, "agentcoord commit -m work").contains("src/a"));
}

#[test]
fn line_endings_that_git_normalizes_are_nobodys_change() {
    let (checkout, ann, _) = with_two_agents();
    checkout.sh(r"echo '* text=auto' > .gitattributes; printf 'a\r\n' > top; git add -A; git commit -qm crlf");
    ann.edit("top");

    let output = ann.commit();
    assert!(!output.contains("a person"), "{output}");
}

#[test]
fn submodule_moves_along_with_its_registration() {
    let (checkout, ann, _) = with_two_agents();
    checkout.sh("git -c protocol.file.allow=always submodule -q add \"$PWD\" old; git commit -qm submodule");

    ann.shell(0, "git mv old new");
    ann.commit();

    assert_eq!(checkout.last_commit(), "M .gitmodules, A new, D old");
}

#[test]
fn first_commit_has_the_staged_mode() {
    let (checkout, ann, _) = with_two_agents();
    checkout.sh("git switch --quiet --orphan empty");

    ann.shell(0, "echo x > run; git add run; git update-index --chmod=+x run");
    ann.commit();

    assert_eq!(checkout.sh("git ls-tree --format='%(objectmode)' HEAD"), "100755");
}
