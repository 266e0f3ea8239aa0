//! Measures what snapshots add to hooks, and how much they keep.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use agentcoord_testkit::random::Random;
use serde_json::{Value, json};

use crate::git::{command_with_author, git};
use crate::place::{Place, median, timed};
use crate::programs::run;
use crate::{Outcome, Rounds};

/// How often each side runs in a round.
const STARTS: usize = 15;
const UNCOMMITTED_FILES: usize = 20;
const CALLS_PER_DAY: usize = 2_000;

/// A repository in which an agent has changed some files.
struct Project {
    dir: PathBuf,
}

impl Project {
    fn create(place: &Place, files: usize) -> Outcome<Self> {
        let project = Self {
            dir: place.workspace("project")?,
        };
        for number in 0..files {
            let file = project.file(number);
            fs::create_dir_all(file.parent().ok_or("a file has a directory")?)?;
            fs::write(file, format!("// {number}\n"))?;
        }

        // The edited files have from 5 to 100 kB.
        let mut random = Random::new(1);
        for number in 0..UNCOMMITTED_FILES {
            let lines = (0..125 * (number + 1)).map(|_| format!("    let value = parse({:016x});\n", random.number()));
            fs::write(project.file(number), lines.collect::<String>())?;
        }

        git(&project.dir, &["init", "--quiet"])?;
        git(&project.dir, &["add", "."])?;
        git(
            &project.dir,
            &["-c", "gc.auto=0", "commit", "--quiet", "--message", "begin"],
        )?;
        for number in 0..UNCOMMITTED_FILES {
            project.change(number)?;
        }

        // Git reads every file that's as new as its index, until it has rewritten that in a later second.
        std::thread::sleep(Duration::from_secs(2));
        git(&project.dir, &["status"])?;
        Ok(project)
    }

    fn file(&self, number: usize) -> PathBuf {
        self.dir.join(format!("src/{}/{number}.rs", number / 50))
    }

    fn change(&self, number: usize) -> Outcome<()> {
        let file = self.file(number);
        let text = fs::read_to_string(&file)?;
        Ok(fs::write(file, format!("{text}// {}\n", text.len()))?)
    }

    fn edit(&self, number: usize) -> Value {
        json!({"tool_name": "Edit", "tool_input": {"file_path": self.file(number)}})
    }

    async fn time_hook(&self, hook: Hook<'_>, name: &str, call: &Value) -> Outcome<f64> {
        let mut event = call.clone();
        event["hook_event_name"] = json!(name);
        event["session_id"] = json!("one");
        event["cwd"] = json!(self.dir);
        let path = self.dir.join(".git/event.json");
        fs::write(&path, event.to_string())?;

        let mut command = Command::new(hook.program);
        command
            .args(["hook", "claude-code"])
            .env("AGENTCOORD_BACKEND", "sqlite")
            .env("AGENTCOORD_HOOKS_SNAPSHOTS", hook.snapshots)
            .stdin(File::open(path)?);
        Ok(timed(async { run(command) }).await?.as_secs_f64())
    }

    /// Returns how long the hooks before and after a call take. If it has a file, that's changed in between.
    async fn time_call(&self, hook: Hook<'_>, call: &Value, file: Option<usize>) -> Outcome<[f64; 2]> {
        let before = self.time_hook(hook, "PreToolUse", call).await?;
        if let Some(number) = file {
            self.change(number)?;
        }
        Ok([before, self.time_hook(hook, "PostToolUse", call).await?])
    }
}

#[derive(Clone, Copy)]
struct Hook<'a> {
    program: &'a Path,
    snapshots: &'static str,
}

impl<'a> Hook<'a> {
    fn ours(place: &'a Place) -> Self {
        Self {
            program: &place.program,
            snapshots: "on",
        }
    }
}

fn unknown_command() -> Value {
    json!({"tool_name": "Bash", "tool_input": {"command": "./generate.sh"}})
}

/// Compares the hook before an edit with one that takes no snapshot, and the time that snapshots add to both hooks of a
/// command with one `git status`.
pub(crate) async fn time_hooks(place: &Place, files: usize, against: Option<&Path>) -> Outcome<[Rounds; 2]> {
    let project = Project::create(place, place.times(files))?;
    let ours = Hook::ours(place);
    let plain = Hook {
        program: against.unwrap_or(&place.program),
        snapshots: "off",
    };
    let command = unknown_command();

    let mut edits = Vec::new();
    let mut commands = Vec::new();
    for _ in 0..=place.rounds(7) {
        let mut samples: [Vec<f64>; 4] = Default::default();

        for number in 0..place.times(STARTS) {
            // Our hook always finds a version that it has to save.
            let edit = project.edit(number);
            let [plain_edit, _] = project.time_call(plain, &edit, Some(number)).await?;
            let [our_edit, _] = project.time_call(ours, &edit, Some(number)).await?;

            let without: f64 = project.time_call(plain, &command, None).await?.iter().sum();
            let with: f64 = project.time_call(ours, &command, Some(number)).await?.iter().sum();
            let mut status = command_with_author("git", &project.dir);
            status.arg("status");
            let status = timed(async { run(status) }).await?.as_secs_f64();

            for (list, sample) in samples.iter_mut().zip([our_edit, plain_edit, with - without, status]) {
                list.push(sample);
            }
        }

        let [our_edit, plain_edit, added, status] = samples.map(median);
        edits.push([our_edit, plain_edit]);
        commands.push([added, status]);
    }
    Ok([edits.split_off(1), commands.split_off(1)])
}

/// Compares the snapshots of a day with the files that its agent has worked on. Every other call is an edit.
pub(crate) async fn measure_day(place: &Place) -> Outcome<Rounds> {
    let project = Project::create(place, place.times(3_000))?;
    let hook = Hook::ours(place);

    for call in 0..place.times(CALLS_PER_DAY) / 2 {
        let number = call % UNCOMMITTED_FILES;
        project.time_call(hook, &project.edit(number), Some(number)).await?;
        project.time_call(hook, &unknown_command(), None).await?;
        if call % 100 == 99 {
            git(&project.dir, &["commit", "--quiet", "--all", "--message", "work"])?;
        }
    }

    let files = (0..UNCOMMITTED_FILES).map(|number| measure_disk_use(&project.file(number)));
    let kept = measure_disk_use(&project.dir.join(".git/agentcoord/snapshots"))?;
    Ok(vec![[kept, files.sum::<Outcome<f64>>()?]])
}

fn measure_disk_use(path: &Path) -> Outcome<f64> {
    use walkdir::os::unix::MetadataExt;

    let mut blocks = 0;
    for entry in walkdir::WalkDir::new(path) {
        blocks += entry?.metadata()?.blocks();
    }
    Ok(blocks as f64 * 512.0)
}
