//! Records which messages have been read, and which waits are open.
//!
//! The second format worked both out from the steps, and rechecked a waiting task on a timer.

use std::collections::BTreeMap;

use super::{Records, add};
use crate::error::Result;
use crate::limits;
use crate::record::{LetterRecord, StepRecord, TaskRecord, WaitRecord};
use crate::task::WaitCause;
use crate::time::LeaseClock;
use crate::workflow::{split_step_key, step_key, wait_key};

/// The steps and the messages of all tasks, by their keys.
#[derive(Default)]
pub(super) struct Workflows {
    pub(super) steps: BTreeMap<String, StepRecord>,
    pub(super) letters: BTreeMap<String, LetterRecord>,
}

impl Workflows {
    pub(super) fn upgrade(
        mut self,
        tasks: &mut BTreeMap<String, TaskRecord>,
        blobs: &BTreeMap<String, Vec<u8>>,
        clock: &LeaseClock,
        records: &mut Records,
    ) -> Result<()> {
        for task in tasks.values_mut() {
            self.upgrade_waiting_task(task, clock);
        }

        for (key, mut step) in self.steps {
            match split_step_key(&key) {
                [id, "receive", _] => {
                    let value = blobs.get(&format!("task/{id}/{}", step.blob));
                    let letter = self.letters.get_mut(&format!("{id}/{}", step.total));
                    match letter.filter(|_| value.is_some_and(|json| json != b"[]")) {
                        Some(letter) => letter.is_read = Some(true),
                        // It had the number of the message that it was waiting for.
                        None => step.total = 0,
                    }
                }
                [id, kind @ ("approval" | "subtasks"), name] if step.blob.is_empty() => {
                    // The rules find out at once whether it has ended.
                    let wait = WaitRecord {
                        task: id.parse()?,
                        since: step.at,
                        offset: 0,
                        check_at: Some(0),
                        ended: None,
                    };
                    add(records, wait_key(&step.task, kind, name), &wait)?;
                }
                _ => {}
            }
            add(records, key, &step)?;
        }

        for (key, letter) in self.letters {
            add(records, key, &letter)?;
        }
        Ok(())
    }

    /// Makes a waiting task due when its wait times out, rather than at its next check.
    fn upgrade_waiting_task(&self, task: &mut TaskRecord, clock: &LeaseClock) {
        let Some(wait) = &task.wait else { return };
        let Some(step) = self.steps.get(&step_key(&task.id, wait.cause.word(), &wait.step)) else {
            return;
        };

        task.retry_wall = step.wall_end;
        match wait.cause {
            WaitCause::Approval(_) | WaitCause::Subtasks(_) => {
                task.retry_at = Some(step.deadline().lease_time(clock).min(clock.now + limits::DURATION));
            }
            WaitCause::Message => task.wait_topics = Some(vec![String::new()]),
            WaitCause::Sleep => {}
        }
    }
}
