//! Branches that land on main: from worktrees, one after another, each state checked.

use std::fmt::Write as _;
use std::path::PathBuf;

use agentcoord_testkit::random::Random;
use agentcoord_testkit::size;
use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use serde_json::{Value, json};

use crate::protection::Scene;
use crate::terminal::{Said, Terminal, named_pipe};

const LAND: [&str; 1] = ["land"];

/// Worktrees with branches that land. The check notes each state that it sees, and fails on a file with the word "bad".
struct Yard {
    scene: Scene,
    runs: PathBuf,
}

impl Yard {
    fn new() -> Self {
        let scene = Scene::new();
        let runs = scene.path("../runs");
        Self { scene, runs }
    }

    /// Returns an agent in a worktree of its own, with a branch of its name.
    fn agent(&self, name: &str) -> Terminal {
        let dir = format!("../{name}");
        self.scene
            .git(".", &["worktree", "add", "--quiet", "-b", name, &dir, "main"]);
        let check = format!(
            "git rev-parse HEAD >> '{}'; ! grep -r bad --include='*.rs' .",
            self.runs.display()
        );
        self.scene
            .terminal
            .agent(name)
            .directory(dir)
            .variable("AGENTCOORD_CHECK", &check)
    }

    fn write(&self, file: &str, text: &str) {
        std::fs::write(self.scene.path(file), text).unwrap();
    }

    fn read(&self, file: &str) -> String {
        std::fs::read_to_string(self.scene.path(file)).unwrap()
    }

    /// Commits a file in the worktree of an agent.
    fn commit(&self, agent: &str, file: &str, text: &str) {
        let dir = format!("../{agent}");
        self.write(&format!("{dir}/{file}"), text);
        self.scene.git(&dir, &["add", "."]);
        self.scene.git(
            &dir,
            &["commit", "--quiet", "--message", &format!("{agent} changes {file}")],
        );
    }

    fn main(&self) -> String {
        self.scene.git(".", &["log", "--first-parent", "--format=%s", "main"])
    }

    /// Returns how many states were checked.
    fn checks(&self) -> usize {
        std::fs::read_to_string(&self.runs).unwrap_or_default().lines().count()
    }
}

fn assert_said(said: &Said, exit: i32, texts: &[&str]) {
    let all = format!("{}{}", said.stdout, said.stderr);
    assert_eq!(said.exit, exit, "{all}");
    texts
        .iter()
        .for_each(|text| assert!(all.contains(text), "`{text}` is missing: {all}"));
}

#[test]
fn branch_lands_ends_its_task_and_answers_with_the_next_one() {
    let yard = Yard::new();
    let ann = yard.agent("ann");
    ann.data(&["tasks", "add", "First"]);
    ann.data(&["tasks", "add", "Second"]);
    let first = ann.data(&["tasks", "claim"])["task"]["id"].as_str().unwrap().to_owned();
    yard.commit("ann", "a.rs", "new\n");
    // Main moves on meanwhile, and its worktree has unsaved changes.
    yard.write("src/a.rs", "by others\n");
    yard.scene
        .git(".", &["commit", "--quiet", "--all", "--message", "by others"]);
    yard.write("b.rs", "unsaved\n");
    let said = ann.run(&["land", "--next"]);
    assert_said(
        &said,
        0,
        &[
            "landed ann on main: 1 commit, now ",
            &format!("completed {first}"),
            "Second",
        ],
    );
    assert_eq!(yard.main(), "ann changes a.rs\nby others\nstart\n");
    assert_eq!(
        ["a.rs", "b.rs", "../ann/src/a.rs"].map(|file| yard.read(file)),
        ["new\n", "unsaved\n", "by others\n"]
    );
    let heads = yard.scene.git(".", &["rev-parse", "main", "ann"]);
    assert_eq!(heads.lines().next(), heads.lines().nth(1), "the branch follows");
    assert_eq!(yard.scene.git("../ann", &["status", "--porcelain"]), "");
    assert_eq!(yard.scene.git(".", &["status", "--porcelain", "-uno"]), " M b.rs\n");
    assert_said(&ann.run(&LAND), 0, &["nothing to land"]);
    assert_eq!(yard.checks(), 1);
}

#[test]
fn what_is_no_finished_branch_is_refused_with_the_way_on() {
    let yard = Yard::new();
    let ann = yard.agent("ann");
    let git = |words: &[&str]| yard.scene.git("../ann", words);
    assert_said(
        &ann.clone().directory("../repo").run(&LAND),
        5,
        &["main itself is checked out here", "git worktree add"],
    );
    yard.write("../ann/forgotten.rs", "");
    assert_said(
        &ann.run(&LAND),
        5,
        &["not committed: forgotten.rs", "agentcoord commit"],
    );
    yard.commit("ann", "a.rs", "new\n");
    assert_said(
        &ann.clone().variable("AGENTCOORD_CHECK", "").run(&LAND),
        3,
        &["no `check`"],
    );
    git(&["switch", "--quiet", "--detach"]);
    assert_said(&ann.run(&LAND), 5, &["HEAD is detached", "git switch --create NAME"]);
    git(&["switch", "--quiet", "ann"]);
    git(&["bisect", "start"]);
    assert_said(&ann.run(&LAND), 5, &["a bisect is in progress", "git bisect reset"]);
    git(&["bisect", "reset"]);
    assert_said(&ann.run(&["land", "--cancel"]), 3, &["no branch of this worktree"]);
    assert_eq!((yard.main().as_str(), yard.checks()), ("start\n", 0));
}

#[test]
fn failed_check_leaves_main_alone_and_a_passed_tree_is_not_checked_again() {
    let yard = Yard::new();
    let ann = yard.agent("ann");
    yard.commit("ann", "a.rs", "bad\n");
    let said = ann.run(&LAND);
    assert_said(
        &said,
        8,
        &[
            "check failed (exit code 1) with ann on top of main",
            "  | ./a.rs:bad",
            "All output: /",
            "run `agentcoord land` again",
        ],
    );
    assert_eq!(yard.main(), "start\n");
    assert_said(&ann.run(&LAND), 8, &["check failed"]);
    assert_eq!(yard.checks(), 2, "a second call checks again");
    yard.commit("ann", "a.rs", "good\n");
    assert_said(&ann.run(&["land", "--squash"]), 0, &["landed ann on main: 1 commit"]);
    assert_eq!(yard.main(), "ann changes a.rs\nstart\n");
    // The same files once more, on another commit.
    yard.commit("ann", "a.rs", "better\n");
    yard.commit("ann", "a.rs", "good\n");
    assert_said(&ann.run(&LAND), 0, &["landed ann on main: 2 commits"]);
    assert_eq!(yard.checks(), 3);
}

#[test]
fn check_ends_with_its_processes_and_changes_no_worktree() {
    let yard = Yard::new();
    let ann = yard.agent("ann");
    yard.commit("ann", "a.rs", "new\n");
    let left = yard.scene.path("../left");
    named_pipe(&left);
    // The reader of the pipe stays in the background, and the check waits for it.
    let check = format!(
        "cat '{}' & read answer; echo x > a.rs; echo x > new; wait",
        left.display()
    );
    let said = ann
        .clone()
        .variable("AGENTCOORD_CHECK", &check)
        .variable("AGENTCOORD_LAND_TIMEOUT", "300ms")
        .run(&LAND);
    assert_said(&said, 8, &["did not end within"]);
    let writer = rustix::fs::open(
        &left,
        rustix::fs::OFlags::WRONLY | rustix::fs::OFlags::NONBLOCK,
        rustix::fs::Mode::empty(),
    );
    assert!(writer.is_err(), "a process of the check still reads");
    assert_eq!(yard.scene.git("../ann", &["status", "--porcelain"]), "");
    assert_said(&ann.run(&LAND), 0, &["landed ann"]);
}

#[test]
fn conflict_is_a_rebase_that_the_agent_resolves() {
    let yard = Yard::new();
    let (ann, ben) = (yard.agent("ann"), yard.agent("ben"));
    yard.commit("ann", "a.rs", "ann\n");
    // Git takes `HEAD` for this file, unless it is told that no path follows.
    yard.write("../ben/HEAD", "");
    yard.commit("ben", "b.rs", "ben\n");
    yard.commit("ben", "a.rs", "ben\n");
    assert_said(&ann.run(&LAND), 0, &[]);
    let said = ben.run(&LAND);
    assert_said(
        &said,
        12,
        &[
            "conflict: main has changed the same files",
            "  a.rs   ",
            "ann changes a.rs (t)",
            "git rebase --abort",
        ],
    );
    assert_said(&ben.run(&LAND), 12, &["  a.rs   "]);
    let again: Value = serde_json::from_str(&ben.run(&["--json", "land"]).stdout).unwrap();
    assert_eq!(again["data"]["branch"], "ben");
    // The resolution may need changes in other files, and new ones.
    for (file, text) in [("a.rs", "ann\nben\n"), ("src/a.rs", "ben\n"), ("new.rs", "ben\n")] {
        yard.write(&format!("../ben/{file}"), text);
    }
    assert_said(&ben.run(&LAND), 5, &["new.rs", "src/a.rs", "git add"]);
    yard.scene.git("../ben", &["add", "new.rs", "src/a.rs"]);
    assert_said(&ben.run(&LAND), 0, &["landed ben on main: 2 commits"]);
    assert_eq!(
        ["a.rs", "b.rs", "src/a.rs", "new.rs"].map(|file| yard.read(file)),
        ["ann\nben\n", "ben\n", "ben\n", "ben\n"]
    );
    // An agent can give up, and the file can be gone on one side.
    yard.commit("ann", "a.rs", "more\n");
    std::fs::remove_file(yard.scene.path("../ben/a.rs")).unwrap();
    yard.scene.git(
        "../ben",
        &["commit", "--quiet", "--all", "--message", "ben removes a.rs"],
    );
    assert_said(&ann.run(&LAND), 12, &[]);
    yard.scene.git("../ann", &["rebase", "--abort"]);
    assert_said(&ben.run(&LAND), 0, &[]);
    assert_said(
        &ann.run(&LAND),
        12,
        &["a.rs is deleted on one side: decide with `git add a.rs` or `git rm a.rs`"],
    );
}

#[test]
fn lines_that_both_sides_have_added_are_kept() {
    let yard = Yard::new();
    yard.write("CHANGELOG.md", "# Changes\n\n- start\n");
    yard.scene.git(".", &["add", "CHANGELOG.md"]);
    yard.scene.git(".", &["commit", "--quiet", "--message", "changelog"]);
    let (ann, ben) = (yard.agent("ann"), yard.agent("ben"));
    yard.commit("ann", "CHANGELOG.md", "# Changes\n\n- start\n- ann\n");
    yard.commit("ben", "CHANGELOG.md", "# Changes\n\n- start\n- ben\n");
    yard.commit("ben", "b.rs", "ben\n");
    assert_said(&ann.run(&LAND), 0, &[]);
    assert_said(
        &ben.run(&LAND),
        0,
        &[
            "landed ben on main: 2 commits",
            "Auto-merged CHANGELOG.md",
            "- ann\n    - ben",
        ],
    );
    assert_eq!(yard.read("CHANGELOG.md"), "# Changes\n\n- start\n- ann\n- ben\n");
}

#[test]
fn added_lines_that_look_like_markers_of_a_conflict_are_kept() {
    let yard = Yard::new();
    let (ann, ben) = (yard.agent("ann"), yard.agent("ben"));
    yard.commit("ann", "a.rst", "Start.\n");
    assert_said(&ann.run(&LAND), 0, &[]);
    yard.scene.git("../ben", &["merge", "--quiet", "main"]);
    let section = |width| format!("\n{}\n{}\n\nBody {width}.\n", "T".repeat(width), "=".repeat(width));
    let sections: String = (7..40).map(section).collect();
    yard.commit("ann", "a.rst", "Start.\nSome text of ann.\n");
    yard.commit("ben", "a.rst", &format!("Start.\n{sections}"));
    assert_said(&ann.run(&LAND), 0, &[]);
    assert_said(&ben.run(&LAND), 0, &["Auto-merged a.rst"]);
    let landed = yard.read("a.rst");
    assert!(
        landed.contains("Some text of ann.\n") && landed.contains(&sections),
        "{landed}"
    );
}

/// Waits until a branch is in the queue.
fn queued(terminal: &Terminal, branch: &str) {
    let intent = json!(format!("land {branch}"));
    let has = |locks: &Value| {
        let locks = locks["items"].as_array().unwrap().iter();
        locks
            .flat_map(|lock| lock["waiters"].as_array().unwrap().iter().chain([lock]))
            .any(|one| one["intent"] == intent)
    };
    terminal.until(&["locks"], has);
}

#[test]
fn one_check_lands_all_that_wait_and_a_bad_one_stops_no_other() {
    let yard = Yard::new();
    let gate = yard.scene.path("../gate");
    named_pipe(&gate);
    let names = ["ann", "ben", "cid", "dot", "eve"];
    let agents = names.map(|name| {
        let agent = yard.agent(name);
        yard.commit(name, &format!("{name}.rs"), if name == "cid" { "bad\n" } else { name });
        // Only the first check waits.
        let first = format!(
            "test -s '{0}' || read line < '{1}'",
            yard.runs.display(),
            gate.display()
        );
        let check = format!(
            "{first}; git rev-parse HEAD >> '{}'; ! grep -r bad --include='*.rs' .",
            yard.runs.display()
        );
        agent.variable("AGENTCOORD_CHECK", &check)
    });
    let mut landings = Vec::new();
    for (agent, name) in agents.iter().zip(names) {
        landings.push(agent.start(&LAND));
        queued(agent, name);
    }
    agents[0].until(&["status"], |status| status["landing"][0]["checked_for"].is_number());
    let place = "number 3 in the merge queue for main, behind ann, ben. Checking ann (";
    assert_said(&agents[2].run(&["land", "--wait", "0"]), 6, &[place]);
    let status = agents[0].run(&["status"]).stdout;
    assert!(
        status.contains("landing ann (ann, checked for ") && status.contains("ben (ben, waits), cid"),
        "{status}"
    );
    std::fs::write(&gate, "go\n").unwrap();
    let said: Vec<Said> = landings.into_iter().map(crate::terminal::Running::finish).collect();
    let exits: Vec<i32> = said.iter().map(|said| said.exit).collect();
    assert_eq!(exits, [0, 0, 8, 0, 0], "{}", said[2].stdout);
    // ann; ben to eve, which fails; ben and cid, which fails; ben; cid failed with ben below it; dot and eve.
    assert_eq!(yard.checks(), 5);
    assert_eq!(yard.main().lines().count(), 5, "{}", yard.main());
}

#[test]
fn landing_outlives_its_command_and_ends_on_request() {
    let yard = Yard::new();
    let (ann, gate) = (yard.agent("ann"), yard.scene.path("../gate"));
    named_pipe(&gate);
    yard.commit("ann", "a.rs", "new\n");
    let slow = ann
        .clone()
        .variable("AGENTCOORD_CHECK", &format!("read line < '{}'", gate.display()));
    assert_said(
        &slow.run(&["land", "--wait", "0"]),
        6,
        &["still under way: first in the merge queue", "agentcoord land"],
    );
    assert_said(&ann.run(&["land", "--cancel"]), 0, &["cancelled: ann has not landed"]);
    assert_eq!(yard.main(), "start\n");
    assert_said(&slow.run(&["land", "--wait", "0"]), 6, &[]);
    std::fs::write(&gate, "go\n").unwrap();
    assert_said(&slow.run(&LAND), 0, &["landed ann on main"]);
    // Ctrl-C ends the landing.
    yard.commit("ann", "a.rs", "newer\n");
    let landing = slow.start(&LAND);
    queued(&ann, "ann");
    landing.signal(Signal::INT);
    assert_said(&landing.finish(), 130, &["cancelled"]);
    ann.until(&["locks"], |locks| locks["items"].as_array().unwrap().is_empty());
    assert_eq!(yard.main(), "ann changes a.rs\nstart\n");
}

#[test]
fn worktree_of_main_with_changes_in_the_way_keeps_them() {
    let yard = Yard::new();
    let ann = yard.agent("ann");
    yard.commit("ann", "a.rs", "new\n");
    yard.write("a.rs", "unsaved\n");
    assert_said(&ann.run(&LAND), 0, &["landed ann", "with a detached HEAD"]);
    assert_eq!(yard.read("a.rs"), "unsaved\n");
    assert_eq!(yard.main(), "ann changes a.rs\nstart\n");
}

/// Kills a process that lands something, or its whole group.
fn kill_one(yard: &Yard, random: &mut Random) {
    let state = std::fs::read_to_string(yard.scene.path(".git/agentcoord/land/queue.json")).unwrap_or_default();
    let state: Value = serde_json::from_str(&state).unwrap_or_default();
    let mut landings = state["entries"].as_array().cloned().unwrap_or_default();
    landings.retain(|entry| entry["outcome"].is_null());
    let Some(landing) = landings.get(random.below(landings.len().max(1))) else {
        return;
    };
    let process = landing["process"]
        .as_i64()
        .and_then(|id| Pid::from_raw(i32::try_from(id).ok()?));
    // It may have ended meanwhile.
    if let Some(process) = process {
        let kill = if random.one_in(2) {
            kill_process
        } else {
            kill_process_group
        };
        kill(process, Signal::KILL).unwrap_or_default();
    }
}

#[test]
fn killed_landings_lose_nothing_and_main_is_never_red() {
    let yard = Yard::new();
    let names = ["ann", "ben", "cid", "dot"];
    // Each branch takes a number. Two of the same number are red together, and each is green alone.
    let check = "test -z \"$(cat numbers/* 2> /dev/null | sort | uniq -d)\"";
    let agents = names.map(|name| yard.agent(name).variable("AGENTCOORD_CHECK", check));
    std::thread::scope(|scope| {
        let working: Vec<_> = agents
            .iter()
            .zip(names)
            .map(|(agent, name)| {
                let yard = &yard;
                scope.spawn(move || {
                    for number in 0..4 {
                        std::fs::create_dir_all(yard.scene.path(&format!("../{name}/numbers"))).unwrap();
                        yard.commit(name, &format!("numbers/{name}{number}"), &format!("{number}\n"));
                        let mut free = 100 * (1 + names.iter().position(|one| *one == name).unwrap());
                        loop {
                            let said = agent.run(&LAND);
                            match said.exit {
                                0 => break,
                                8 => {
                                    free += 1;
                                    yard.commit(name, &format!("numbers/{name}{number}"), &format!("{free}{number}\n"));
                                }
                                // A process was killed.
                                1 => {}
                                exit => panic!("{exit}: {}{}", said.stdout, said.stderr),
                            }
                        }
                    }
                })
            })
            .collect();
        let mut random = Random::new(7);
        // The number of kills is limited, or a machine that lands more slowly than it kills would never finish.
        for _ in 0..size::pick(30, 300) {
            if working.iter().all(|agent| agent.is_finished()) {
                break;
            }
            kill_one(&yard, &mut random);
            // A landing can be killed at any moment of it.
            std::thread::sleep(std::time::Duration::from_millis(100 + random.below(200) as u64));
        }
    });
    let states = yard.scene.git(".", &["log", "--walk-reflogs", "--format=%H", "main"]);
    for state in states.lines() {
        let files = yard
            .scene
            .git(".", &["ls-tree", "-r", "--name-only", state, "numbers/"]);
        let mut numbers: Vec<String> = files
            .lines()
            .map(|file| yard.scene.git(".", &["show", &format!("{state}:{file}")]))
            .collect();
        let count = numbers.len();
        numbers.sort();
        numbers.dedup();
        assert_eq!(numbers.len(), count, "{state} is red");
    }
    let mut wanted = String::new();
    for (name, number) in names.iter().flat_map(|name| (0..4).map(move |number| (name, number))) {
        writeln!(wanted, "numbers/{name}{number}").unwrap();
    }
    assert_eq!(yard.scene.git(".", &["ls-files", "numbers/"]), wanted);
    assert_eq!(yard.scene.git(".", &["status", "--porcelain", "-uno"]), "");
}

#[test]
fn outcome_that_no_command_has_read_waits_for_the_agent() {
    let yard = Yard::new();
    let ann = yard.agent("ann");
    yard.commit("ann", "a.rs", "bad\n");
    assert_said(&ann.run(&["land", "--wait", "0"]), 6, &[]);
    ann.until(&["me"], |me| me["landing"]["state"] == "check_failed");
    assert!(
        ann.run(&["status"])
            .stdout
            .contains("landing ann (ann, the check failed)")
    );
    assert_said(&ann.run(&LAND), 8, &["a.rs:bad"]);
    assert_eq!((ann.data(&["me"])["landing"].clone(), yard.checks()), (Value::Null, 1));
}

#[test]
fn remote_moves_too_and_others_who_push_are_no_obstacle() {
    let yard = Yard::new();
    yard.scene.git(".", &["clone", "--quiet", "--bare", ".", "../server"]);
    yard.scene.git(".", &["remote", "add", "origin", "../server"]);
    let ann = yard.agent("ann").variable("AGENTCOORD_LAND_REMOTE", "origin");
    // A person pushes from another clone.
    yard.scene.git(".", &["clone", "--quiet", "../server", "../clone"]);
    yard.write("../clone/b.rs", "pushed\n");
    yard.scene
        .git("../clone", &["commit", "--quiet", "--all", "--message", "pushed"]);
    yard.scene.git("../clone", &["push", "--quiet"]);
    yard.commit("ann", "a.rs", "new\n");
    assert_said(&ann.run(&LAND), 0, &["landed ann on main"]);
    assert_eq!(yard.main(), "ann changes a.rs\npushed\nstart\n");
    assert_eq!(
        yard.scene.git("../server", &["rev-parse", "main"]),
        yard.scene.git(".", &["rev-parse", "main"])
    );
    // A server that refuses.
    std::fs::write(
        yard.scene.path("../server/hooks/update"),
        "#!/bin/sh\necho protected >&2\nexit 1\n",
    )
    .unwrap();
    let mode = std::os::unix::fs::PermissionsExt::from_mode(0o755);
    std::fs::set_permissions(yard.scene.path("../server/hooks/update"), mode).unwrap();
    yard.commit("ann", "a.rs", "newer\n");
    assert_said(
        &ann.run(&LAND),
        5,
        &["could not push main to origin", "protected", "nothing has landed"],
    );
    assert_eq!(yard.main(), "ann changes a.rs\npushed\nstart\n");
    // Both sides have commits of their own.
    yard.write("b.rs", "here\n");
    yard.scene
        .git(".", &["commit", "--quiet", "--all", "--message", "here"]);
    yard.write("../clone/b.rs", "there\n");
    yard.scene.git("../clone", &["pull", "--quiet"]);
    std::fs::remove_file(yard.scene.path("../server/hooks/update")).unwrap();
    yard.write("../clone/b.rs", "there\n");
    yard.scene
        .git("../clone", &["commit", "--quiet", "--all", "--message", "there"]);
    yard.scene.git("../clone", &["push", "--quiet"]);
    assert_said(
        &ann.run(&LAND),
        5,
        &["main and origin/main have diverged", "git log origin/main..main"],
    );
}

#[test]
fn signed_commits_are_signed_again_on_main() {
    let yard = Yard::new();
    let (ann, ben) = (yard.agent("ann"), yard.agent("ben"));
    let key = yard.scene.path("../key").display().to_string();
    let made = yard
        .scene
        .terminal
        .program("ssh-keygen")
        .args(["-q", "-t", "ed25519", "-N", "", "-f", &key])
        .status();
    assert!(made.unwrap().success());
    for (name, value) in [
        ("gpg.format", "ssh"),
        ("user.signingKey", key.as_str()),
        ("commit.gpgSign", "true"),
    ] {
        yard.scene.git(".", &["config", name, value]);
    }
    yard.commit("ann", "a.rs", "ann\n");
    yard.commit("ben", "b.rs", "ben\n");
    yard.commit("ben", "b.rs", "ben again\n");
    assert_said(&ann.run(&LAND), 0, &[]);
    assert_said(&ben.run(&LAND), 0, &["landed ben on main: 2 commits"]);
    assert_eq!(
        yard.main(),
        "ben changes b.rs\nben changes b.rs\nann changes a.rs\nstart\n"
    );
    for commit in ["main", "main~1", "main~2"] {
        let text = yard.scene.git(".", &["cat-file", "commit", commit]);
        assert!(text.contains("\ngpgsig ") && text.contains("author t <t@t>"), "{text}");
    }
    assert_eq!(yard.scene.git("../ben", &["status", "--porcelain"]), "");
}

#[test]
fn entry_that_lands_below_a_released_version_is_told() {
    let yard = Yard::new();
    yard.write("CHANGELOG.md", "# Changes\n\n## Next\n\n- a\n");
    yard.scene.git(".", &["add", "CHANGELOG.md"]);
    yard.scene.git(".", &["commit", "--quiet", "--message", "changelog"]);
    let ann = yard.agent("ann");
    yard.commit("ann", "CHANGELOG.md", "# Changes\n\n## Next\n\n- a\n- b\n");
    yard.write("CHANGELOG.md", "# Changes\n\n## Next\n\n## 1.0\n\n- a\n");
    yard.scene
        .git(".", &["commit", "--quiet", "--all", "--message", "release"]);
    let told = "CHANGELOG.md: your entry is now under `## 1.0`, but you added it under `## Next`";
    assert_said(&ann.run(&LAND), 0, &["landed ann", told]);
}
