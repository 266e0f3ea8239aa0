//! `land --no-wait`: the agent moves on while its branch lands in the background.

mod claims;
mod failures;
mod hearing;
mod scene;
mod story;
