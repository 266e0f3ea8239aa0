//! The collisions that were prevented, and the files that they were about.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};

use agentcoord::core::time::WallMs;

use super::failures::{FailureKind, ReportedFailure};
use crate::internal_locks::is_internal_lock;
use crate::timeline::{SpanKind, Timeline, Wait};

/// A time that an agent was kept away from files that another was working on.
///
/// A `locks acquire --wait` that times out counts as two collisions: the wait, and then the refusal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Collision {
    /// When it first happened, or the start of the range if that's later.
    pub at: WallMs,
    /// The agent or person that was kept away.
    pub who: String,
    /// The files. A refused command may not name any.
    pub paths: Vec<String>,
    /// How it was kept away.
    pub kind: CollisionKind,
}

/// How a collision was prevented.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CollisionKind {
    /// An edit, command or lock request was refused.
    Refused {
        /// The name of the agent whose work was in the way.
        holder: String,
        /// The first command that was refused, if it was a command.
        command: Option<String>,
        /// How many times it was refused.
        attempts: u32,
    },
    /// It waited in a lock's queue.
    Waited {
        /// How long it waited within the range.
        millis: u64,
    },
}

/// How often a file was fought over.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ContestedFile {
    /// The file, directory or named resource.
    pub path: String,
    /// The number of distinct refusals.
    pub refusals: u32,
    /// The number of waits for its lock.
    pub waits: u32,
    /// The number of landings that conflicted in it.
    pub conflicts: u32,
}

/// Lists the waits for locks and the refusals, oldest first.
pub(super) fn list(timeline: &Timeline) -> Vec<Collision> {
    let mut collisions: Vec<Collision> = Vec::new();
    let mut index_by_obstacle: HashMap<_, usize> = HashMap::new();

    for (who, span) in timeline.spans() {
        let new_collision = |paths: &[String], kind: CollisionKind| Collision {
            at: span.start,
            who: who.to_owned(),
            paths: paths.to_vec(),
            kind,
        };

        match &span.kind {
            SpanKind::Wait(Wait::Lock(paths, _)) if paths.iter().all(|path| is_internal_lock(path)) => {}
            SpanKind::Wait(Wait::Lock(paths, _)) => {
                let millis = span.end - span.start;
                collisions.push(new_collision(paths, CollisionKind::Waited { millis }));
            }
            SpanKind::Blocked { refusal, attempts } => {
                // An agent that does something else and then runs into the same lock again has only collided once.
                let obstacle = (who, &refusal.paths, &refusal.holder, refusal.lock);
                if let Some(&index) = index_by_obstacle.get(&obstacle) {
                    add_attempts(&mut collisions[index], *attempts);
                    continue;
                }

                let kind = CollisionKind::Refused {
                    holder: refusal.holder.clone(),
                    command: refusal.command.clone(),
                    attempts: *attempts,
                };
                index_by_obstacle.insert(obstacle, collisions.len());
                collisions.push(new_collision(&refusal.paths, kind));
            }
            _ => {}
        }
    }

    collisions.sort_by_key(|collision| collision.at);
    collisions
}

fn add_attempts(collision: &mut Collision, further_attempts: u32) {
    if let CollisionKind::Refused { attempts, .. } = &mut collision.kind {
        *attempts += further_attempts;
    }
}

/// Counts the collisions and merge conflicts in each file, and lists the most contested files first.
pub(super) fn rank_files(collisions: &[Collision], failures: &[ReportedFailure]) -> Vec<ContestedFile> {
    let mut files = BTreeMap::new();

    for collision in collisions {
        for path in &collision.paths {
            let file = file_entry(&mut files, path);
            match collision.kind {
                CollisionKind::Refused { .. } => file.refusals += 1,
                CollisionKind::Waited { .. } => file.waits += 1,
            }
        }
    }
    for failure in failures {
        if let FailureKind::Conflict(paths) = &failure.kind {
            for path in paths {
                file_entry(&mut files, path).conflicts += 1;
            }
        }
    }

    let mut ranked: Vec<_> = files.into_values().collect();
    ranked.sort_by_key(|file| Reverse(file.refusals + file.waits + file.conflicts));
    ranked
}

fn file_entry<'a>(files: &'a mut BTreeMap<String, ContestedFile>, path: &str) -> &'a mut ContestedFile {
    files.entry(path.to_owned()).or_insert_with(|| ContestedFile {
        path: path.to_owned(),
        ..ContestedFile::default()
    })
}
