//! Three agents and a person work in one checkout at random.

#![expect(clippy::print_stdout, reason = "a failing test shows what led up to it")]

use std::collections::{BTreeMap, BTreeSet};

use agentcoord_testkit::random::Random;
use agentcoord_testkit::size;
use serde_json::Value;

use crate::support::scene::{Scene, shown};

const SESSIONS: [&str; 3] = ["one", "two", "three"];

/// The first three are committed.
const FILES: [&str; 6] = ["a.rs", "b.rs", "src/a.rs", "src/new.rs", "notes/a.md", "notes/b.md"];

const ERASERS: [&str; 16] = [
    "rm -f FILE",
    "rm -rf notes",
    "echo TEXT > FILE",
    ": > FILE",
    "git show HEAD:a.rs > FILE",
    "cp src/b.rs FILE",
    "echo TEXT > tmp && mv tmp FILE",
    "find . -name '*.md' -delete",
    "echo FILE | xargs rm -f",
    "perl -e 'unlink q(FILE)'",
    "printf '\\0TEXT' > FILE",
    "git checkout FILE && echo TEXT >> FILE",
    "git reset --hard",
    "git clean -fd src notes",
    "git stash && git stash drop",
    "git restore .",
];

const HARMLESS_COMMANDS: [&str; 12] = [
    "echo TEXT >> FILE",
    "perl -pi -e 's/^/  /' FILE",
    "perl -pi -e 's/ \\w+$/ renamed/' FILE",
    "git add FILE",
    "git add FILE && git commit -qm Work FILE",
    "git add a.rs b.rs src && git commit -qm Work && git switch -q --detach HEAD^ && git switch -q -",
    "git stash -q && git stash pop -q",
    "git switch -qc NAME",
    "mv FILE moved && mv moved FILE",
    "sh .git/build.sh",
    "echo TEXT > NAME.tmp",
    "cp FILE NAME.tmp",
];

/// Returns a line that has no word in common with any other.
fn make_line(random: &mut Random) -> String {
    let words: Vec<String> = (0..6).map(|_| format!("w{:x}", random.number())).collect();
    words.join(" ")
}

impl Scene {
    fn read_uncommitted_files(&self) -> BTreeMap<&'static str, Vec<u8>> {
        let status = self.git(".", &["status", "--porcelain", "-uall"]);
        let changed = FILES.into_iter().filter(|file| status.contains(&format!(" {file}\n")));
        changed
            .filter_map(|file| Some((file, std::fs::read(self.path(file)).ok()?)))
            .collect()
    }

    fn append_by_hand(&self, file: &str, line: &str) {
        self.sh(&format!("mkdir -p notes; echo {line} >> {file}"));
    }

    /// Restores every saved version of a file in turn, and returns them.
    fn restore_all_versions(&self, file: &str) -> BTreeSet<Vec<u8>> {
        let mut versions = BTreeSet::from_iter(std::fs::read(self.path(file)));
        for change in self.terminal.data(&["restore", "--history", file])["items"]
            .as_array()
            .unwrap()
        {
            self.terminal
                .data(&["restore", change["id"].as_str().unwrap(), file, "--overwrite"]);
            versions.extend(std::fs::read(self.path(file)));
        }
        versions
    }
}

fn has_line(files: &BTreeMap<&str, Vec<u8>>, line: &str) -> bool {
    files
        .values()
        .any(|content| String::from_utf8_lossy(content).contains(line))
}

#[test]
fn every_file_that_existed_before_a_tool_call_can_be_restored() {
    for seed in size::seeds(2, 8) {
        println!("AGENTCOORD_TEST_SEED={seed}");
        let scene = Scene::new();
        let mut random = Random::new(seed);
        let mut versions: BTreeMap<&str, BTreeSet<Vec<u8>>> = BTreeMap::new();
        let mut persons_lines = Vec::new();

        for _ in 0..70 {
            let agent = scene.claude(SESSIONS[random.below(3)]);
            let file = FILES[random.below(FILES.len())];
            let line = make_line(&mut random);
            let eraser = ERASERS[random.below(ERASERS.len())]
                .replace("FILE", file)
                .replace("TEXT", &line);
            let mut before = scene.read_uncommitted_files();

            let action = random.below(10);
            println!("{}: {action} with {file}, or `{eraser}`", agent.session);
            let response = match action {
                0..3 => {
                    scene.append_by_hand(file, &line);
                    persons_lines.push(line);
                    continue;
                }
                3 => {
                    scene.terminal.run_program("sh", &["-c", &eraser]);
                    continue;
                }
                4..6 => {
                    before.retain(|other, _| *other == file);
                    let kept = before.get(file).filter(|_| action == 4).cloned().unwrap_or_default();
                    agent.overwrite(file, &format!("{}{line}\n", String::from_utf8_lossy(&kept)))
                }
                6..8 => agent.try_run(&eraser),
                _ => {
                    scene.repository.write(".git/script.sh", &eraser);
                    agent.try_run("sh .git/script.sh")
                }
            };
            let Some(response) = response else { continue };

            // Tools may rewrite a binary file without a warning.
            let mut texts = before.clone();
            texts.retain(|_, content| !content.contains(&0));
            let after = scene.read_uncommitted_files();
            if persons_lines
                .iter()
                .any(|line| has_line(&texts, line) && !has_line(&after, line))
            {
                assert!(shown(&response).contains("agentcoord restore"), "{response}");
            }

            for (file, content) in before {
                versions.entry(file).or_default().insert(content);
            }
            if random.one_in(2) {
                agent.fire("SessionEnd");
            }
        }

        for (file, expected) in versions {
            let restored = scene.restore_all_versions(file);
            let missing = expected
                .difference(&restored)
                .map(|content| String::from_utf8_lossy(content));
            assert_eq!(Vec::from_iter(missing), [""; 0], "{file}");
        }
    }
}

/// Apart from the notes, these are committed: plainly, through a filter, despite an ignore rule, or in a submodule.
const VARIED_FILES: [&str; 7] = [
    "a.rs",
    "src/a.rs",
    "data.csv",
    "gen/api.rs",
    "vendor/lib/s.rs",
    "vendor/lib/notes.md",
    "notes.md",
];

const PERSONS_COMMANDS: [&str; 8] = [
    "echo TEXT >> FILE",
    "echo TEXT >> FILE",
    "echo TEXT >> FILE; echo TEXT >> OTHER",
    "echo TEXT > FILE; git add FILE",
    "rm FILE",
    "mv FILE OTHER",
    "git mv FILE NAME.rs; echo TEXT >> NAME.rs",
    "git commit -qm Work FILE",
];

const AGENTS_COMMANDS: [&str; 14] = [
    "rm -f FILE OTHER",
    "mv FILE OTHER",
    "mv FILE NAME.rs",
    "git mv FILE NAME.rs; echo TEXT >> NAME.rs",
    "echo TEXT > FILE; echo TEXT >> OTHER",
    "cp FILE OTHER",
    "perl -pi -e 's/ \\w+$//' FILE OTHER",
    "git reset --hard",
    "git reset --hard --recurse-submodules",
    "git submodule foreach git clean -fd",
    "git submodule update --force",
    "git checkout . && git clean -fd",
    "git stash -u",
    "git checkout FILE; rm OTHER",
];

impl Scene {
    fn read_working_files(&self) -> BTreeMap<String, String> {
        let files = self.sh("find . -name .git -prune -o -name .claude -prune -o -type f -print");
        let read = |file: &str| (file.trim_start_matches("./").to_owned(), self.read(file));
        files.lines().map(read).collect()
    }

    /// Lists the files that have been changed, created or deleted, including those in the submodule.
    fn list_uncommitted_paths(&self) -> Vec<String> {
        let status = "git status --porcelain -uall --no-renames --ignore-submodules=all | cut -c4-";
        let paths = self.sh(&format!("{status}; cd vendor/lib; {status} | sed s,^,vendor/lib/,"));
        paths.lines().map(str::to_owned).collect()
    }

    /// Lists the IDs of the calls that have changed working files, whether or not they count as losses.
    pub(super) fn list_calls(&self) -> Vec<String> {
        let list = self.terminal.data(&["restore"]);
        let rows = ["items", "other_calls"].map(|field| list[field].as_array().unwrap());
        let calls = rows.into_iter().flatten().filter(|row| row["running"][0].is_object());
        calls.map(|row| row["id"].as_str().unwrap().to_owned()).collect()
    }
}

#[test]
fn reverting_the_latest_call_brings_back_every_earlier_version_and_can_be_undone() {
    for seed in size::seeds(2, 12) {
        println!("AGENTCOORD_TEST_SEED={seed}");
        let mut scene = Scene::new();
        scene.terminal = scene.terminal.variable("AGENTCOORD_HOOKS_MODE", "warn");
        scene.add_submodule();
        scene.add_filtered_file();
        scene.sh("mkdir gen; echo old > gen/api.rs; printf 'gen/\\n.claude/\\n' > .gitignore");
        scene.sh("git add -f gen .gitignore; git commit -qm Generated");
        let mut random = Random::new(seed);
        let mut reverted = 0;

        for step in 0..30 {
            let mut pick = |commands: &[&str]| {
                commands[random.below(commands.len())]
                    .replace("FILE", VARIED_FILES[random.below(VARIED_FILES.len())])
                    .replace("OTHER", VARIED_FILES[random.below(VARIED_FILES.len())])
                    .replace("NAME", &format!("step{step}"))
                    .replace("TEXT", &make_line(&mut random))
            };
            for command in [pick(&PERSONS_COMMANDS), pick(&PERSONS_COMMANDS)] {
                println!("person: {command}");
                scene.terminal.run_program("sh", &["-c", &command]);
            }
            let command = pick(&AGENTS_COMMANDS);

            let earlier_calls = scene.list_calls();
            let mut uncommitted = scene.list_uncommitted_paths();
            let before = scene.read_working_files();
            // Once a file has left both the index and the disk, git ignores it again, and a new one replaces nothing.
            if !before.contains_key("gen/api.rs") && scene.sh("git ls-files gen/api.rs").trim().is_empty() {
                uncommitted.retain(|file| file != "gen/api.rs");
            }
            let agent = scene.claude(SESSIONS[random.below(3)]);
            match random.below(5) {
                0 => {
                    let file = VARIED_FILES[random.below(VARIED_FILES.len())];
                    println!("{}: writes {file}", agent.session);
                    agent.overwrite(file, &make_line(&mut random))
                }
                1 => {
                    println!("{}: a script with {command}", agent.session);
                    scene.repository.write(".git/script.sh", &command);
                    agent.try_run("sh .git/script.sh")
                }
                _ => {
                    println!("{}: {command}", agent.session);
                    agent.try_run(&command)
                }
            };

            let after = scene.read_working_files();
            if uncommitted.iter().all(|file| before.get(file) == after.get(file)) {
                continue;
            }
            let calls = scene.list_calls();
            let id = calls
                .iter()
                .find(|id| !earlier_calls.contains(id))
                .expect("the call is listed");

            // By default, a file only goes if it's been committed or has come back under another name.
            let restored = scene.terminal.data(&["restore", id]);
            let found = scene.read_working_files();
            for (file, text) in after.iter().filter(|(file, _)| !found.contains_key(*file)) {
                let survives = uncommitted.contains(file) || found.values().any(|other| other == text);
                assert!(survives, "{file}: {restored}");
            }
            if let Some(undo) = restored["undo"].as_str() {
                scene.terminal.data(&["restore", undo]);
            }

            let restored = scene.terminal.data(&["restore", id, "--overwrite"]);
            reverted += 1;

            let found = scene.read_working_files();
            for file in &uncommitted {
                assert_eq!(found.get(file), before.get(file), "{file}: {restored}");
            }
            for file in before.keys().chain(after.keys()) {
                let is_expected = [before.get(file), after.get(file)].contains(&found.get(file));
                assert!(is_expected, "{file}: {restored}");
            }

            scene.terminal.data(&["restore", restored["undo"].as_str().unwrap()]);
            assert_eq!(scene.read_working_files(), after, "{restored}");
        }
        assert!(reverted >= 5, "only {reverted} calls have replaced any work");
    }
}

#[test]
fn day_without_a_loss_reports_none() {
    for seed in size::seeds(2, 8) {
        println!("AGENTCOORD_TEST_SEED={seed}");
        let mut scene = Scene::new();
        // Nothing is refused, so agents change each other's files too.
        scene.terminal = scene.terminal.variable("AGENTCOORD_HOOKS_MODE", "warn");
        scene.repository.write(".git/build.sh", "echo $$ > report.txt");
        let mut random = Random::new(seed);

        for step in 0..60 {
            let number = random.below(3);
            let agent = scene.claude(SESSIONS[number]);
            let file = FILES[random.below(FILES.len())];
            let line = make_line(&mut random);
            let name = format!("step{step}");
            let command = HARMLESS_COMMANDS[random.below(HARMLESS_COMMANDS.len())];
            let command = command
                .replace("FILE", file)
                .replace("TEXT", &line)
                .replace("NAME", &name);

            // Another agent's tests may be running meanwhile.
            let bystander = random.one_in(3).then(|| scene.claude(SESSIONS[(number + 1) % 3]));
            let mut responses: Vec<Value> =
                Vec::from_iter(bystander.iter().map(|other| other.shell("PreToolUse", "make")));

            let action = random.below(10);
            println!("{}: {action} with {file}, or `{command}`", agent.session);
            match action {
                0..2 => scene.append_by_hand(file, &line),
                2 if !command.contains(".tmp") && !command.contains("build") => {
                    scene.terminal.run_program("sh", &["-c", &command]);
                }
                2..5 => {
                    let old = std::fs::read_to_string(scene.path(file)).unwrap_or_default();
                    responses.extend(agent.overwrite(file, &format!("{line}\n{old}")));
                }
                5 => {
                    responses.extend(agent.try_run("git stash -q"));
                    responses.extend(agent.try_run("git stash pop -q"));
                }
                _ => {
                    responses.extend(agent.try_run(&command));
                    responses.extend(agent.try_run(&format!("rm -f {name}.tmp")));
                }
            }

            responses.extend(bystander.map(|other| other.shell("PostToolUse", "make")));
            assert_eq!(responses.iter().map(shown).collect::<String>(), "");
        }
        assert_eq!(scene.list_losses(), [] as [Value; 0]);
    }
}
