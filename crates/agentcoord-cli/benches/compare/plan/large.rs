//! Measures the CPU time that `team` needs per task in a large repository, where git's scans of the tree dominate.

use std::fs;
use std::path::Path;
use std::time::Duration;

use super::project::Project;
use super::tasks::Task;
use super::team::run_team;
use crate::git::git;
use crate::place::Place;
use crate::{Outcome, Rounds};

const FILES: usize = 38_000;
const FILES_PER_FOLDER: usize = 100;
const TASKS: usize = 15;
const AGENTS: usize = 3;

/// Compares it with plain git doing the same work, and with `team` in an empty repository.
pub(crate) fn measure(place: &Place) -> Outcome<[Rounds; 2]> {
    let plan: Vec<Task> = (0..place.times(TASKS)).map(Task::instant).collect();
    let create = |name: &str, files: usize| -> Outcome<Project> {
        let project = Project::create(&place.workspace(name)?, &place.program, &plan, Duration::ZERO)?;
        commit_files(project.dir(), files)?;
        Ok(project)
    };
    let per_task = |work: &dyn Fn() -> Outcome<()>| -> Outcome<f64> {
        let before = read_cpu_time_of_children()?;
        work()?;
        Ok((read_cpu_time_of_children()? - before) / plan.len() as f64)
    };

    let large = create("large", place.times(FILES))?;
    let small = create("small", 0)?;
    let plain = create("plain", place.times(FILES))?;

    // One round takes a minute, and is already an average over many tasks.
    let in_large = per_task(&|| run_team(&large, AGENTS, &plan).map(drop))?;
    let in_small = per_task(&|| run_team(&small, AGENTS, &plan).map(drop))?;
    let with_git = per_task(&|| land_with_git(plain.dir(), &plan))?;
    Ok([vec![[in_large, with_git]], vec![[in_large, in_small]]])
}

fn commit_files(main: &Path, count: usize) -> Outcome<()> {
    for number in 0..count {
        let folder = main.join(format!("src/{}", number / FILES_PER_FOLDER));
        fs::create_dir_all(&folder)?;
        fs::write(folder.join(format!("{number}.rs")), format!("// File {number}\n"))?;
    }
    git(main, &["add", "--all"])?;
    git(main, &["commit", "--quiet", "--allow-empty", "--message", "Add files"])?;
    // A clone has its objects in a pack too.
    git(main, &["repack", "--quiet", "-d"])?;
    Ok(())
}

/// Does the least that gets each task from an agent's worktree, through a clean one for the check, onto main.
fn land_with_git(main: &Path, plan: &[Task]) -> Outcome<()> {
    let names: Vec<String> = (0..=AGENTS).map(|number| format!("../worktree-{number}")).collect();
    for name in &names {
        git(main, &["worktree", "add", "--quiet", "--detach", name])?;
    }

    let checked = main.join(&names[AGENTS]);
    for task in plan {
        let branch = task.name();
        let worktree = main.join(&names[task.number % AGENTS]);

        git(&worktree, &["switch", "--quiet", "--create", &branch, "main"])?;
        fs::write(worktree.join(&branch), &branch)?;
        git(&worktree, &["add", "--all"])?;
        git(&worktree, &["commit", "--quiet", "--message", &branch])?;

        git(&checked, &["reset", "--quiet", "--hard", &branch])?;
        git(&checked, &["clean", "-ffdxq"])?;
        git(main, &["merge", "--quiet", "--ff-only", &branch])?;
    }

    for name in &names[..AGENTS] {
        git(main, &["worktree", "remove", "--force", name])?;
    }
    Ok(())
}

/// Returns the seconds of CPU time that this process's finished children have used, including their own children.
fn read_cpu_time_of_children() -> Outcome<f64> {
    /// Where `cutime` and `cstime` are among the fields that follow the program's name; see proc_pid_stat(5).
    const CHILD_TIMES: [usize; 2] = [13, 14];
    const TICKS_PER_SECOND: f64 = 100.0;

    let stat = fs::read_to_string("/proc/self/stat")?;
    let (_, after_name) = stat.rsplit_once(") ").ok_or("expected a program's name")?;
    let fields: Vec<&str> = after_name.split(' ').collect();

    let mut ticks = 0.0;
    for position in CHILD_TIMES {
        ticks += fields[position].parse::<f64>()?;
    }
    Ok(ticks / TICKS_PER_SECOND)
}
