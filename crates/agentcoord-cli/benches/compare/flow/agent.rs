//! A scripted agent, which does tasks as `agentcoord help agents` advises.

use std::collections::HashMap;
use std::ops::AddAssign;
use std::time::Duration;

use agentcoord_testkit::random::Random;
use tokio::time::{Instant, sleep};

use super::checkout::{Answer, Checkout};
use super::history::{File, Task};
use crate::Outcome;

// What the parts of a task take, in seconds. Each task draws its own times, between half and twice these.
const READ: f64 = 60.0;
const EDIT: f64 = 15.0;
const CHECK: f64 = 60.0;
/// A look at a file that has changed since it was read.
const READ_AGAIN: f64 = 10.0;
/// A language model reads an answer, and decides what to call next.
const THINK: f64 = 5.0;
/// Most edits of one file.
const EDITS: usize = 12;

/// Starts of the names of files that most tasks change: the readme, the changelog and index files.
const SHARED: [&str; 5] = ["README", "CHANGELOG", "mod.rs", "lib.rs", "main.rs"];

/// The answer when there is no task to claim, and the exit code of `tasks claim` then.
const EMPTY: &str = "no task to claim";
const NOTHING: i32 = 6;
/// The exit code when another agent holds a file, and a wait for it would never end.
const HELD: i32 = 4;

/// When an agent locks its files, and with which calls it goes on to its next task.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Way {
    /// Its files when it begins to edit: first those that are free, then the others. It locks those that most tasks change
    /// last. One call ends a task and begins another.
    Free,
    /// The same, but each file when it begins to edit it, even if it must wait.
    Late,
    /// All files before it begins to read. It commits, ends its task and claims another one with a call for each.
    Early,
}

/// What some work has cost.
#[derive(Clone, Copy, Default)]
pub(super) struct Cost {
    pub(super) worked: Duration,
    pub(super) waited: Duration,
    pub(super) calls: usize,
    pub(super) bytes: usize,
}

impl AddAssign for Cost {
    fn add_assign(&mut self, other: Self) {
        self.worked += other.worked;
        self.waited += other.waited;
        self.calls += other.calls;
        self.bytes += other.bytes;
    }
}

/// An agent in a checkout.
pub(super) struct Agent<'a> {
    name: String,
    checkout: &'a Checkout,
    /// Begins anew with each task, so that both sides do the same work.
    random: Random,
    cost: Cost,
}

impl<'a> Agent<'a> {
    pub(super) fn new(name: String, checkout: &'a Checkout) -> Self {
        Self {
            name,
            checkout,
            random: Random::new(0),
            cost: Cost::default(),
        }
    }

    /// Does tasks until none is left. Returns what that has cost.
    pub(super) async fn run(mut self, way: Way, tasks: &[Task]) -> Outcome<Cost> {
        let mut claimed = self.call(&["tasks", "claim"]).await?;
        while !claimed.text.contains(EMPTY) {
            let number: usize = field(&claimed, "title")?
                .split('.')
                .next()
                .unwrap_or_default()
                .parse()?;
            let task = tasks.get(number).ok_or("an unknown task")?;
            self.random = Random::new(number as u64);
            claimed = match way {
                Way::Free | Way::Late => {
                    self.change(task, way).await?;
                    self.call(&["commit", "-m", &task.title, "--done", "--next"]).await?
                }
                Way::Early => {
                    let id = field(&claimed, "id")?;
                    self.change(task, way).await?;
                    self.call(&["commit", "-m", &task.title]).await?;
                    self.call(&["tasks", "done", id]).await?;
                    self.call(&["tasks", "claim"]).await?
                }
            };
        }
        Ok(self.cost)
    }

    /// Changes the files of a task, and checks the result.
    async fn change(&mut self, task: &Task, way: Way) -> Outcome<()> {
        let mut files: Vec<&File> = task.files.iter().collect();
        for at in (1..files.len()).rev() {
            files.swap(at, self.random.below(at + 1));
        }
        if way == Way::Early {
            self.lock(task, &files, &[]).await?;
        }
        self.draw(READ).await;
        let read: HashMap<&str, _> = files.iter().map(|file| (file.path.as_str(), self.text(file))).collect();
        let (shared, own): (Vec<&File>, Vec<&File>) = files.iter().partition(|file| is_shared(&file.path));
        for (mut left, is_last) in [(own, false), (shared, true)] {
            if is_last {
                self.draw(CHECK).await;
            }
            while !left.is_empty() {
                let locked = match way {
                    Way::Free => self.lock(task, &left, &["--any"]).await?,
                    Way::Late => self.lock(task, &left[..1], &[]).await?,
                    Way::Early => String::new(),
                };
                // One line names all files of which the same is said.
                let named = locked
                    .lines()
                    .filter_map(|line| line.strip_prefix("locked ")?.rsplit_once(" (")?.0.into());
                let named: Vec<&str> = named.flat_map(|paths: &str| paths.split(", ")).collect();
                let is_locked = |file: &&File| way == Way::Early || named.contains(&file.path.as_str());
                let (ready, taken) = left.into_iter().partition(is_locked);
                left = taken;
                for file in ready {
                    if self.text(file) != read[file.path.as_str()] {
                        self.work(READ_AGAIN).await;
                    }
                    self.draw(EDIT * file.places().min(EDITS) as f64).await;
                    file.edit(&self.checkout.dir)?;
                }
            }
        }
        Ok(())
    }

    /// Locks files, and returns the answer. When the wait would never end, the agent commits what it has, and asks again.
    async fn lock(&mut self, task: &Task, files: &[&File], switches: &[&str]) -> Outcome<String> {
        let paths: Vec<&str> = files.iter().map(|file| file.path.as_str()).collect();
        // The limit is in real time, in which the others take as long as the machine needs for their calls.
        let words = [
            &["locks", "acquire"],
            switches,
            &paths,
            &["--wait", "1h", "-m", &task.title],
        ]
        .concat();
        loop {
            let begun = Instant::now();
            let answer = self.checkout.wait(&self.name, &words, &paths).await?;
            self.cost.waited += begun.elapsed();
            let answer = self.read(&words, answer, HELD).await?;
            if answer.exit != HELD {
                return Ok(answer.text);
            }
            self.call(&["commit", "-m", &task.title]).await?;
        }
    }

    /// Runs a command that does not wait.
    async fn call(&mut self, words: &[&str]) -> Outcome<Answer> {
        let answer = self.checkout.call(&self.name, words)?;
        self.read(words, answer, NOTHING).await
    }

    /// Reads an answer. Only one exit code is no failure, beside 0.
    async fn read(&mut self, words: &[&str], answer: Answer, expected: i32) -> Outcome<Answer> {
        if ![0, expected].contains(&answer.exit) {
            let Answer { text, exit } = answer;
            return Err(format!(
                "{}: agentcoord {}: exit code {exit}: {text}",
                self.name,
                words.join(" ")
            )
            .into());
        }
        self.cost.calls += 1;
        self.cost.bytes += answer.text.len();
        self.work(THINK).await;
        Ok(answer)
    }

    async fn draw(&mut self, seconds: f64) {
        let drawn = self.random.below(2_001) as f64 / 1_000.0 - 1.0;
        self.work(seconds * drawn.exp2()).await;
    }

    async fn work(&mut self, seconds: f64) {
        let time = Duration::from_secs_f64(seconds);
        self.cost.worked += time;
        sleep(time).await;
    }

    /// Returns what is in a file, if it exists.
    fn text(&self, file: &File) -> Option<Vec<u8>> {
        std::fs::read(self.checkout.dir.join(&file.path)).ok()
    }
}

/// Returns whether most tasks change a file.
pub(super) fn is_shared(path: &str) -> bool {
    let name = path.rsplit('/').next().unwrap_or_default();
    SHARED.iter().any(|start| name.starts_with(start))
}

/// Returns a field of the task that an answer shows.
fn field<'a>(answer: &'a Answer, name: &str) -> Outcome<&'a str> {
    let value = answer
        .text
        .lines()
        .find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    Ok(value
        .ok_or_else(|| format!("there is no {name} in the answer: {}", answer.text))?
        .trim())
}
