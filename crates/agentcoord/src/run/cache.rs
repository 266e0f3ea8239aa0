//! The steps that a worker keeps between a task's runs. Without them, each run would read every earlier result again.

use agentcoord_core::ids::Id;
use agentcoord_core::limits;
use agentcoord_core::workflow::KnownSteps;
use hashlink::LinkedHashMap;

/// When it's full, it drops the tasks that ran longest ago.
#[derive(Default)]
pub(crate) struct StepCache {
    tasks: LinkedHashMap<Id, KnownSteps>,
    bytes: usize,
}

impl StepCache {
    pub(crate) fn take(&mut self, task: &Id) -> KnownSteps {
        let known = self.tasks.remove(task).unwrap_or_default();
        self.bytes -= known.bytes();
        known
    }

    pub(crate) fn put(&mut self, task: &Id, known: KnownSteps) {
        if known.bytes() == 0 {
            return;
        }
        self.bytes += known.bytes();
        if let Some(replaced) = self.tasks.insert(task.clone(), known) {
            self.bytes -= replaced.bytes();
        }

        while self.bytes > limits::STEP_CACHE_BYTES
            && let Some((_, oldest)) = self.tasks.pop_front()
        {
            self.bytes -= oldest.bytes();
        }
    }
}

#[cfg(test)]
mod tests {
    use agentcoord_core::ids::Token;
    use agentcoord_core::workflow::{SaveStep, StepKind};

    use super::*;

    #[test]
    fn the_cache_keeps_the_latest_tasks_within_its_limit() {
        let mut cache = StepCache::default();
        let tasks = [Id::random(), Id::random(), Id::random()];
        for task in &tasks {
            let mut known = KnownSteps::default();
            for number in 0..5 {
                let save = SaveStep::new(task.clone(), Token(1), StepKind::Step { order: 0 }, number.to_string());
                known.expect_value(&save.with_value("1".repeat(limits::STEP_BYTES)));
            }
            cache.put(task, known);
        }

        let half = limits::STEP_CACHE_BYTES / 2;
        assert_eq!(tasks.map(|task| cache.take(&task).bytes()), [0, half, half]);
        assert_eq!(cache.bytes, 0);
    }
}
