//! The copies that a release's hooks have saved keep their IDs, and restore the same files.
//!
//! `compat/data/write-snapshots.sh` recorded them, and describes what happened to each file.

use std::fs;

use agentcoord_util::duration::now_millis;
use serde_json::{Value, json};

use super::repository::{RECORDED_ROOT, relocate_state, restore_history};
use super::team::extends;
use crate::support::conversation::Conversation;
use crate::support::releases::{advance_epoch, copy_dir, fixture_dir, restore_state_dir};
use crate::support::terminal::Repository;

const RELEASES: [&str; 3] = ["0e3c8a75", "6d425f0a", "dc82d086"];

fn restore_repository(release: &str) -> Repository {
    let fixture = fixture_dir(release, "snapshots");
    let repository = Repository::init();
    let terminal = repository.terminal();

    restore_history(&fixture.join("history"), &terminal);
    terminal.git(&["reset", "--quiet", "--hard"]);
    copy_dir(&fixture.join("checkout"), &repository.root());
    restore_state_dir(&fixture.join("git/agentcoord"), &repository);
    relocate_state(&fixture.join("git"), &repository.root());
    advance_epoch(&repository);

    // The recording will outlive the copies' retention, so claim that they've just been pruned.
    let growth = json!({"pruned_at": now_millis(), "added_bytes": 0});
    repository.write(".git/agentcoord/snapshots/growth", &growth.to_string());
    repository
}

#[test]
fn losses_are_listed_as_the_release_listed_them() {
    for release in RELEASES {
        let repository = restore_repository(release);
        let output = fs::read_to_string(fixture_dir(release, "snapshots").join("losses")).unwrap();
        let output = output.replace(RECORDED_ROOT, repository.root().to_str().unwrap());
        let old = serde_json::from_str::<Value>(&output).unwrap()["data"].take();
        assert_eq!(old["items"].as_array().unwrap().len(), 3);

        let new = repository.terminal().data(&["restore"]);

        assert!(extends(&new, &old), "{release}:\n{old}\n{new}");
    }
}

#[test]
fn every_id_restores_the_same_files_as_in_the_release() {
    for release in RELEASES {
        let recorded = fs::read_dir(fixture_dir(release, "snapshots").join("restored")).unwrap();
        let recorded: Vec<_> = recorded.map(Result::unwrap).collect();
        assert!(recorded.len() >= 7, "{release}");

        for expected in recorded {
            let id = expected.file_name().into_string().unwrap();
            let repository = restore_repository(release);
            let terminal = repository.terminal();

            let output = terminal.run(&["restore", &id]);

            terminal.git(&["add", "--all"]);
            assert_eq!(
                terminal.git(&["ls-files", "--stage"]),
                fs::read_to_string(expected.path()).unwrap(),
                "{release} {id}: {}",
                output.text()
            );
        }
    }
}

#[test]
fn a_command_that_began_before_the_upgrade_can_be_undone() {
    for repository in RELEASES.map(restore_repository) {
        let terminal = repository.terminal();
        let conversation = Conversation {
            terminal: terminal.clone(),
            root: repository.root(),
            program: "claude-code",
            session: "tidy",
            subagent: None,
        };

        let plan = repository.root().join("plan.md");
        fs::remove_file(&plan).unwrap();
        conversation.shell("PostToolUse", "rm plan.md");

        let loss = terminal.data(&["restore"])["items"][0].take();
        assert_eq!(loss["running"][0]["command"], "rm plan.md");
        terminal.data(&["restore", loss["id"].as_str().unwrap()]);
        assert_eq!(fs::read_to_string(plan).unwrap(), "Ship on Friday\n");
    }
}
