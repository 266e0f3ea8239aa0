//! The formats that can be imported, and how to tell them apart. Nothing here touches the queue.

mod cursor;
mod detect;
pub(crate) mod issues;
mod json;
pub(crate) mod json_lines;
pub(crate) mod markdown;
pub(crate) mod trackers;
pub(crate) mod unsupported;

pub(crate) use self::detect::{Content, detect_content};
