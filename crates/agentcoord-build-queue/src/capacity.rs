//! How many slots a machine has.

use std::thread::available_parallelism;

use agentcoord::internal::process;

use crate::names::BUILD;
use crate::queue::BuildQueue;

const CORES_PER_BUILD: usize = 4;
const MEMORY_BYTES_PER_BUILD: u64 = 8 << 30;

impl BuildQueue<'_> {
    /// Returns how many slots are called `name`. Zero means that their queue is turned off.
    pub fn slot_count(self, name: &str) -> usize {
        match self.settings.slot_count(name) {
            Some(configured) => configured,
            None if name == BUILD => {
                let cores = available_parallelism().map_or(1, usize::from);
                default_build_slots(cores, process::memory())
            }
            None => 1,
        }
    }
}

fn default_build_slots(cores: usize, memory_bytes: u64) -> usize {
    let by_cores = cores / CORES_PER_BUILD;
    let by_memory = usize::try_from(memory_bytes / MEMORY_BYTES_PER_BUILD).unwrap_or(usize::MAX);
    by_cores.min(by_memory).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scarcer_resource_decides_the_default() {
        for (cores, gibibytes, slots) in [(2, 4, 1), (8, 16, 2), (32, 16, 2), (8, 128, 2), (15, 64, 3), (64, 0, 1)] {
            assert_eq!(
                default_build_slots(cores, gibibytes << 30),
                slots,
                "{cores} cores, {gibibytes} GiB"
            );
        }
    }
}
