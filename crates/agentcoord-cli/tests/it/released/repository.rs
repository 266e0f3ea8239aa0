//! Upgrading in the middle of work: the approved check, the hook state and the merge queue of a release still take effect.
//!
//! `compat/data/write-repository.sh` recorded the repository, and describes what each agent was doing at the time.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use agentcoord::backend::{Config, Connection, ProcessLifetime};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use walkdir::WalkDir;

use crate::support::conversation::{Conversation, refused, told};
use crate::support::releases::{advance_epoch, copy_dir, fixture_dir, restore_state_dir};
use crate::support::terminal::{Repository, Running, Said, Terminal, configure};

const RELEASES: [&str; 10] = [
    "45eb191e", "a40972fd", "27a4bb2c", "868d0451", "5c292506", "6c188831", "16cd14c2", "0e3c8a75", "6d425f0a",
    "dc82d086",
];

/// The releases that have `land --no-wait`.
const RELEASES_WITH_BACKGROUND_LANDINGS: [&str; 9] = [
    "a40972fd", "27a4bb2c", "868d0451", "5c292506", "6c188831", "16cd14c2", "0e3c8a75", "6d425f0a", "dc82d086",
];

/// The directory that held the main checkout and the linked worktrees when they were recorded.
pub(super) const RECORDED_DIR: &str = "/tmp/agentcoord-compat";

/// The main checkout when it was recorded.
pub(super) const RECORDED_ROOT: &str = "/tmp/agentcoord-compat/shop";

/// The recorded repository, restored into a temporary directory.
struct Shop {
    repository: Repository,
    terminal: Terminal,
    /// The check appends a line to this file each time it runs.
    check_log: PathBuf,
}

impl Shop {
    fn restore(release: &str) -> Self {
        let repository = Repository::init();
        let check_log = repository.root().with_file_name("checks");
        let terminal = repository.terminal().variable("CHECK_LOG", check_log.to_str().unwrap());
        let shop = Self {
            repository,
            terminal,
            check_log,
        };

        let fixture = fixture_dir(release, "repository");
        restore_history(&fixture.join("history"), &shop.terminal);
        shop.restore_state(&fixture.join("git"));
        shop.restore_approval(&fixture.join("trust"));
        shop
    }

    fn restore_state(&self, recorded: &Path) {
        // This runs the program, so it has to come before the checkout has settings that need approval.
        restore_state_dir(&recorded.join("agentcoord"), &self.repository);
        advance_epoch(&self.repository);

        self.terminal.git(&["reset", "--quiet", "--hard"]);
        // Each of these has a branch and an agent of the same name.
        for worktree in fs::read_dir(recorded.join("worktrees")).unwrap() {
            let branch = &worktree.unwrap().file_name().into_string().unwrap();
            self.terminal
                .git(&["worktree", "add", "--quiet", &format!("../{branch}"), branch]);
        }

        let root = self.repository.root();
        copy_dir(&recorded.join("worktrees"), &root.join(".git/worktrees"));
        relocate_state(recorded, &root);

        // This converts the workspace. On a busy machine, a hook wouldn't wait for that, and a command would also resume
        // the landings.
        let config = Config::new(&root, root.join(".git/agentcoord"));
        Connection::unopened(config, ProcessLifetime::OneShot).unwrap();
    }

    /// Stores the approval under the name that the release would have given it in this directory.
    fn restore_approval(&self, recorded: &Path) {
        let root = self.repository.root();
        let trust = self.repository.home().join(".local/state/agentcoord/trust");
        copy_dir(recorded, &trust);

        // Finding the recorded file by its name also proves that `approval_name` matches the release.
        fs::rename(
            trust.join(approval_name(Path::new(RECORDED_ROOT))),
            trust.join(approval_name(&root)),
        )
        .unwrap();
    }

    /// Returns the terminal of a branch's agent, in its worktree.
    fn on_branch(&self, branch: &str) -> Terminal {
        self.terminal.agent(branch).directory(format!("../{branch}"))
    }

    /// Returns a Claude Code conversation in the main checkout.
    fn conversation(&self, id: &'static str) -> Conversation {
        let terminal = self.terminal.clone();
        Conversation {
            terminal,
            root: self.repository.root(),
            program: "claude-code",
            session: id,
            subagent: None,
        }
    }

    /// Changes a file in the main checkout and runs `try` on it.
    fn try_change(&self, file: &str, text: &str) -> Said {
        self.repository.write(file, text);
        self.terminal.agent("ann").run(&["--json", "try", file])
    }

    /// Releases the lock that kept the merge queue waiting during the recording.
    fn resume_queue(&self) {
        self.terminal.agent("keeper").data(&["locks", "release", "@land/main"]);
    }

    fn task(&self, title: &str) -> Value {
        let tasks = self.terminal.data(&["tasks", "list"])["items"].take();
        let found = tasks.as_array().unwrap().iter().find(|task| task["title"] == title);
        found.unwrap().clone()
    }

    fn has_run_check(&self) -> bool {
        self.check_log.exists()
    }
}

/// Imports the recorded branches and refs.
pub(super) fn restore_history(stream: &Path, terminal: &Terminal) {
    let stream = File::open(stream).unwrap();
    let import = Running::spawn(terminal.program("git").arg("fast-import").stdin(stream));
    import.finish().expect_success();
}

/// Rewrites the recorded paths in the files that have been copied from `recorded` to a repository's `.git`.
pub(super) fn relocate_state(recorded: &Path, root: &Path) {
    for file in WalkDir::new(recorded).into_iter().map(Result::unwrap) {
        relocate_paths(
            &root.join(".git").join(file.path().strip_prefix(recorded).unwrap()),
            root,
        );
    }
}

/// Rewrites the recorded paths in a text file. The database keeps its paths, which only tell people where an agent works.
fn relocate_paths(file: &Path, root: &Path) {
    // Directories and binary files can't be read as text.
    let Ok(text) = fs::read_to_string(file) else { return };
    let text = text.replace(RECORDED_ROOT, root.to_str().unwrap());
    let text = text.replace(RECORDED_DIR, root.parent().unwrap().to_str().unwrap());
    fs::write(file, text).unwrap();
}

/// Returns the name of the file in which 45eb191e keeps a repository's approvals. Users already have files with these
/// names, so don't update this to follow the program.
fn approval_name(root: &Path) -> String {
    let mut hash = Sha256::new();
    for part in [root.join(".git").to_str().unwrap(), ".agentcoord/config.toml"] {
        hash.update((part.len() as u64).to_le_bytes());
        hash.update(part);
    }
    agentcoord::core::op::hex(&hash.finalize()[..16])
}

#[track_caller]
fn assert_allowed(response: &Value) {
    assert_ne!(
        response["hookSpecificOutput"]["permissionDecision"], "deny",
        "{response}"
    );
}

#[track_caller]
fn assert_contains(text: &str, expected: &str) {
    assert!(text.contains(expected), "expected `{expected}` in: {text}");
}

#[test]
fn an_approved_check_runs_until_someone_changes_it() {
    for shop in RELEASES.map(Shop::restore) {
        let approved = shop.try_change("src/new.rs", "fn new() {}\n");
        assert_eq!(approved.exit, 0, "{}", approved.stderr);
        assert!(shop.has_run_check());

        fs::remove_file(&shop.check_log).unwrap();
        configure(&shop.repository.root(), "check = \"sh -e check.sh\"\n");
        let changed = shop.try_change("src/new.rs", "fn newer() {}\n");
        changed.assert_exit(5, "NOT_TRUSTED");
        assert!(!shop.has_run_check());
    }
}

#[test]
fn a_waiting_branch_is_still_queued_and_lands_only_its_new_commit() {
    for shop in RELEASES.map(Shop::restore) {
        let totals = shop.on_branch("totals");
        let old_main = shop.terminal.git(&["rev-parse", "main"]);

        let queued = totals.data(&["me"])["landing"].take();
        assert_eq!(queued["branch"], "totals");
        assert_eq!(queued["state"], "waits");

        shop.resume_queue();
        assert_eq!(totals.data(&["land", "--wait", "5m"])["state"], "landed");

        // Only the stored entry knows that the branch's first two commits are on main already, squashed into one.
        assert_eq!(
            shop.terminal
                .git(&["log", "--format=%s", &format!("{}..main", old_main.trim())]),
            "Round the total\n"
        );
        assert_eq!(
            shop.terminal.git(&["show", "main:src/total.rs"]),
            "fn total() { round(sum()) }\n"
        );
        assert!(
            shop.has_run_check(),
            "the release stored a pass for this tree, which `land` must not trust"
        );
    }
}

#[test]
fn an_unread_success_is_reported_once() {
    for shop in RELEASES.map(Shop::restore) {
        let search = shop.on_branch("search");
        shop.resume_queue();

        let landed = search.data(&["land"]);
        assert_eq!(landed["state"], "landed");
        assert!(
            shop.terminal
                .git(&["rev-parse", "search"])
                .starts_with(landed["commit"].as_str().unwrap()),
            "{landed}"
        );

        assert_eq!(search.data(&["land"])["state"], "nothing");
    }
}

#[test]
fn an_unread_failure_is_reported_with_the_output_of_its_check() {
    for shop in RELEASES.map(Shop::restore) {
        let taxes = shop.on_branch("taxes");
        shop.resume_queue();
        assert_eq!(taxes.data(&["me"])["landing"]["state"], "check_failed");

        let failed = taxes.run(&["land"]);

        let output = failed.text();
        assert_eq!(failed.exit, 8, "{output}");
        assert_contains(&output, "src/tax.rs:fn tax() { broken() }");
        assert!(!shop.has_run_check());
    }
}

#[test]
fn a_conversation_continues_as_the_same_agent_and_keeps_its_locks() {
    for shop in RELEASES.map(Shop::restore) {
        let holder = shop.conversation("holder");
        let newcomer = shop.conversation("newcomer");

        let resumed = holder.answer(json!({"hook_event_name": "SessionStart", "source": "resume", "cwd": holder.root}));
        assert_contains(told(&resumed), "claude-dove");
        assert_contains(refused(&newcomer.edit("src/cart.rs")), "claude-dove");
        assert_contains(refused(&newcomer.edit("src/stock.rs")), "explore-f55f");

        assert_allowed(&holder.edit("src/cart.rs"));
        assert_allowed(&holder.subagent("a1").edit("src/stock.rs"));
        assert_eq!(holder.name(), "claude-dove");
    }
}

#[test]
fn ending_a_conversation_frees_its_files_and_notifies_the_agent_that_was_refused() {
    for shop in RELEASES.map(Shop::restore) {
        let waiter = shop.conversation("waiter");
        assert_eq!(told(&waiter.fire("UserPromptSubmit")), "");

        shop.conversation("holder").fire("SessionEnd");

        assert_contains(told(&waiter.fire("UserPromptSubmit")), "src/cart.rs");
        assert_allowed(&waiter.edit("src/cart.rs"));
        // The subagent held this one.
        assert_allowed(&waiter.edit("src/stock.rs"));
    }
}

#[test]
fn a_commit_made_by_a_conversation_is_still_protected_from_others() {
    for shop in RELEASES.map(Shop::restore) {
        let command = "git reset --soft HEAD~3";

        assert_contains(
            refused(&shop.conversation("waiter").shell("PreToolUse", command)),
            "claude-dove",
        );
        assert_allowed(&shop.conversation("holder").shell("PreToolUse", command));
    }
}

#[test]
fn a_background_landing_continues_and_completes_its_task() {
    for shop in RELEASES_WITH_BACKGROUND_LANDINGS.map(Shop::restore) {
        let refunds = shop.on_branch("refunds");
        assert_eq!(shop.task("Allow refunds")["status"], "claimed");

        shop.resume_queue();
        assert_eq!(refunds.data(&["land", "--wait", "5m"])["state"], "landed");

        assert_eq!(shop.terminal.git(&["show", "main:src/refund.rs"]), "fn refund() {}\n");
        assert_eq!(shop.task("Allow refunds")["status"], "completed");
    }
}

#[test]
fn a_failed_background_landing_is_reported_and_its_fix_completes_the_task() {
    for shop in RELEASES_WITH_BACKGROUND_LANDINGS.map(Shop::restore) {
        let gifts = shop.on_branch("gifts");
        shop.resume_queue();

        let failed = gifts.run(&["land", "--wait", "5m"]);
        let output = failed.text();
        assert_eq!(failed.exit, 8, "{output}");
        assert_contains(&output, "src/gift.rs:fn gift() { broken() }");
        assert_eq!(shop.task("Wrap gifts")["status"], "claimed");

        shop.repository.write("../gifts/src/gift.rs", "fn gift() {}\n");
        gifts.git(&["commit", "--all", "--message", "Fix the gifts"]);
        assert_eq!(gifts.data(&["land", "--wait", "5m"])["state"], "landed");

        assert_eq!(shop.terminal.git(&["show", "main:src/gift.rs"]), "fn gift() {}\n");
        assert_eq!(shop.task("Wrap gifts")["status"], "completed");
    }
}
