//! Random histories of three agents and a person in one checkout.
//!
//! Each agent's operations are repeated in a clone of its own. Its commits must equal what the clone would commit, or
//! else the output must name the difference. `AGENTCOORD_TEST_SEED`, `AGENTCOORD_TEST_SEEDS` and
//! `AGENTCOORD_TEST_PROGRAM` work as they do for the histories of `land`.

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};

use agentcoord_testkit::random::Random;
use agentcoord_testkit::size;
use serde_json::Value;

use super::fixture::append;
use super::shared_checkout::{Agent, SharedCheckout};

const AGENTS: [&str; 3] = ["ann", "bob", "cid"];
const STEPS: usize = 30;

/// Strips trailing spaces from the staged files.
const FORMATTER: &str = r#"git diff --cached --name-only --no-renames --diff-filter=AM | while read -r file; do
    test -L "./$file" || ! grep -q ' $' "./$file" || { sed -i 's/ *$//' "./$file"; git add -- "$file"; }; done"#;
/// Kills git and the `agentcoord commit` that runs it, if that's been asked for.
const KILLER: &str = r#"test -z "$KILL_COMMIT" || kill -9 $(ps -o ppid= -p $PPID) $PPID"#;

#[test]
fn commit_is_the_agents_own_work_or_names_the_difference() {
    for seed in size::seeds(1, 8) {
        let mut story = Story::new(seed);
        let result = catch_unwind(AssertUnwindSafe(|| story.run()));
        assert!(
            result.is_ok(),
            "AGENTCOORD_TEST_SEED={seed}\n{}",
            story.journal.join("\n")
        );
    }
}

struct Story {
    checkout: SharedCheckout,
    random: Random,
    has_formatter: bool,
    /// The files that have been changed in ways that no hook saw to the end.
    unseen: BTreeSet<String>,
    journal: Vec<String>,
}

impl Story {
    fn new(seed: u64) -> Self {
        let checkout = SharedCheckout::new();
        let has_formatter = seed % 2 == 1;
        if has_formatter {
            checkout.add_hook(&format!("{KILLER}\n{FORMATTER}"));
        }
        checkout.sh(&AGENTS.map(|name| format!("git clone --quiet . ../{name}")).join("; "));

        Self {
            checkout,
            random: Random::new(seed),
            has_formatter,
            unseen: BTreeSet::new(),
            journal: Vec::new(),
        }
    }

    fn run(&mut self) {
        for _ in 0..STEPS {
            let name = AGENTS[self.random.below(AGENTS.len())];
            match self.random.below(20) {
                0..=4 => self.edit(name),
                5..=9 => self.run_command(name),
                10..=12 => self.pause(name),
                13..=15 => self.act_as_person(),
                16 => self.kill(name),
                _ => self.commit(name),
            }
            self.update_clones();
        }

        for name in AGENTS {
            self.commit(name);
            self.update_clones();
        }
    }

    fn edit(&mut self, name: &'static str) {
        let file = self.pick_file_or_new();
        let line = self.new_line();
        let result = self.agent(name).try_edit(&file, &line);
        self.note(format!("{name} edits {file}: {}", result.is_ok()));

        if result.is_ok() {
            append(&self.checkout.root().with_file_name(name).join(file), &line);
        }
    }

    fn run_command(&mut self, name: &'static str) {
        let file = self.pick_file();
        let line = self.new_line();
        let new = format!("n{}x", self.journal.len());
        let dir = file.split_once('/').map_or("none", |(dir, _)| dir);
        let changed = self.list_changes(".");
        let is_clean = !changed.contains(&file);
        // A clone can't repeat what was done to files that only it has.
        let is_dir_whole = dir != "none"
            && self
                .list_files(&format!("../{name}"))
                .iter()
                .all(|file| !file.starts_with(&format!("{dir}/")) || self.checkout.root().join(file).exists());
        let is_dir_clean = is_dir_whole && !changed.iter().any(|file| file.starts_with(&format!("{dir}/")));

        let command = match self.random.below(12) {
            0 => format!("rm './{file}'"),
            1 => format!("git rm --quiet --force './{file}'"),
            2 => format!("mv './{file}' {new}"),
            3 if is_dir_whole => format!("git mv ./{dir} {new}"),
            4 if is_dir_whole => format!("mv ./{dir} {new}"),
            5 if is_dir_clean => format!("cp -r ./{dir} {new}"),
            6 if is_clean => format!("git rm --quiet --cached './{file}'"),
            7 if is_clean => format!("chmod +x './{file}'"),
            8 => format!("ln -s nowhere{new} {new}"),
            9 if is_clean => format!("python3 -c \"print('{line}', file=open('{file}', 'a'))\""),
            _ => format!("echo '{line}' >> './{file}'"),
        };
        let result = self.agent(name).try_shell(&command);
        self.note(format!(
            "{name}$ {command}: {:?}",
            result.as_ref().map(|said| said.exit).ok()
        ));
        if !result.is_ok_and(|said| said.exit == 0) {
            return;
        }

        if command.starts_with("chmod") || command.starts_with("python3") {
            self.unseen.insert(file.clone());
        }
        let replay = command.replace(" --cached", " --force");
        self.checkout.sh(&format!(
            "cd ../{name}; git add --all; mkdir -p \"$(dirname './{file}')\"; {replay} || true"
        ));
    }

    fn pause(&mut self, name: &'static str) {
        self.note(format!("{name} pauses"));
        if self.random.one_in(2) {
            self.agent(name).pause();
        } else {
            // `--all` would keep the uncommitted files.
            let list = "agentcoord locks --mine -o id";
            let script = format!("{list} | while read -r file; do agentcoord locks release \"./$file\"; done; true");
            self.agent(name).run_unseen(&script);
        }
    }

    fn act_as_person(&mut self) {
        let file = self.pick_file_or_new();
        let line = self.new_line();
        let command = match self.random.below(4) {
            0 => format!("git checkout --quiet HEAD -- './{file}'"),
            1 => format!("git add './{file}' && git commit --quiet --no-verify --message person -- './{file}'"),
            _ => format!("mkdir -p \"$(dirname './{file}')\"; echo '{line}' >> './{file}'"),
        };
        self.note(format!("person$ {command}"));
        self.checkout.sh(&format!("{command} || true"));
    }

    /// Kills an agent in the middle of an edit or a commit, and resumes it.
    fn kill(&mut self, name: &'static str) {
        let agent = self.agent(name);
        if self.has_formatter && self.random.one_in(2) {
            self.note(format!("{name} is killed while committing"));
            agent.run_unseen("KILL_COMMIT=1 agentcoord commit -m killed > /dev/null 2>&1");
        } else {
            let file = self.pick_file_or_new();
            let line = self.new_line();
            if agent.begin_edit(&file).is_ok() {
                self.note(format!("{name} is killed while editing {file}"));
                append(&self.checkout.root().join(&file), &line);
                append(&self.checkout.root().with_file_name(name).join(&file), &line);
            }
        }
        agent.fire("SessionStart");
    }

    fn commit(&mut self, name: &'static str) {
        let agent = self.agent(name);
        let before = self.read_all_files();

        // Where there's a choice to make, the agent takes the first suggestion.
        let mut output = String::new();
        let mut command = "agentcoord commit -m work".to_owned();
        for _ in 0..3 {
            let said = agent.try_shell(&format!("{command} --json")).unwrap();
            let text = format!("{}{}", said.stdout, said.stderr);
            self.note(format!("{name}$ {command}\n  exit {}: {}", said.exit, text.trim()));
            output += &text;

            assert!([0, 3, 5].contains(&said.exit), "`commit` failed unexpectedly");
            if said.exit != 5 {
                break;
            }
            let error: Value = serde_json::from_str(text.lines().last().unwrap()).unwrap();
            error["error"]["next"][0].as_str().unwrap().clone_into(&mut command);
        }
        assert_eq!(self.read_all_files(), before, "an edit was lost");

        let formatter = if self.has_formatter { FORMATTER } else { "true" };
        let differences = self.checkout.sh(&format!(
            "cd ../{name}; git add --all; {formatter}; git fetch --quiet
            git diff --cached --name-only --no-renames FETCH_HEAD"
        ));
        for file in differences.lines() {
            let is_taken_over =
                |other: &&str| *other != name && self.list_changes(&format!("../{other}")).contains(file);
            assert!(
                points_out(&output, file) || self.unseen.contains(file) && AGENTS.iter().any(is_taken_over),
                "the commit differs from {name}'s work in {file}, and doesn't say so"
            );
        }
    }

    /// Brings the clones up to date, and drops their changes to files that have been committed or restored.
    fn update_clones(&self) {
        let still_changed = self.list_changes(".");
        for name in AGENTS {
            let committed = self.checkout.sh(&format!(
                "cd ../{name}; git fetch --quiet; git diff --name-only --no-renames HEAD FETCH_HEAD
                git reset --quiet --soft FETCH_HEAD"
            ));
            let mut settled = &self.list_changes(&format!("../{name}")) - &still_changed;
            settled.extend(committed.lines().map(str::to_owned));

            for file in settled {
                self.checkout.sh(&format!(
                    "cd ../{name}; rm -f './{file}'; git reset --quiet HEAD -- '{file}'
                    git checkout --quiet HEAD -- '{file}' 2> /dev/null || true"
                ));
            }
        }
    }

    fn list_changes(&self, dir: &str) -> BTreeSet<String> {
        let status = self
            .checkout
            .sh(&format!("git -C {dir} status --porcelain -z -uall --no-renames"));
        status.split_terminator('\0').map(|line| line[3..].to_owned()).collect()
    }

    fn list_files(&self, dir: &str) -> Vec<String> {
        let find = format!("cd {dir}; find * -type f | sort");
        self.checkout.sh(&find).lines().map(str::to_owned).collect()
    }

    /// Ignores spaces, which the formatter may remove.
    fn read_all_files(&self) -> String {
        self.checkout
            .sh("find * -type f -print0 | sort -z | xargs -0 tail -n +1 | tr -d ' '")
    }

    fn pick_file(&mut self) -> String {
        let files = self.list_files(".");
        self.random.pick(&files).map_or("top".to_owned(), String::clone)
    }

    fn pick_file_or_new(&mut self) -> String {
        if self.random.one_in(4) {
            format!("src/n{}x", self.journal.len())
        } else {
            self.pick_file()
        }
    }

    fn new_line(&mut self) -> String {
        let spaces = if self.random.one_in(3) { "  " } else { "" };
        format!("line{}{spaces}", self.random.number())
    }

    fn agent(&self, name: &'static str) -> Agent {
        self.checkout.agent(name)
    }

    fn note(&mut self, step: String) {
        self.journal.push(step);
    }
}

/// Returns whether the output names a file, other than as committed or released.
fn points_out(output: &str, file: &str) -> bool {
    output.lines().any(|line| {
        let mut answer: Value = serde_json::from_str(line).unwrap_or(line.into());
        if let Some(data) = answer.get_mut("data") {
            (data["files"], data["released"]) = (Value::Null, Value::Null);
        }
        answer.to_string().contains(file)
    })
}
