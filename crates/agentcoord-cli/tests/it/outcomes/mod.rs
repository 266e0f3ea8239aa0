//! Refusals, checks and builds: how they're recorded, how `log` describes them, and how blocked agents are shown.

mod blocked;
mod builds;
mod fixture;
mod refusals;
mod story;
