//! Generates the blocking Python client from the asyncio one.

use std::fs;

use anyhow::{Context, Result, bail};

use crate::command;

const PACKAGE: &str = "python/agentcoord";

/// Each asyncio module and its blocking counterpart.
const MODULES: [(&str, &str); 11] = [
    ("aio.py", "blocking.py"),
    ("_async/__init__.py", "_sync/__init__.py"),
    ("_async/chunks.py", "_sync/chunks.py"),
    ("_async/events.py", "_sync/events.py"),
    ("_async/limiter.py", "_sync/limiter.py"),
    ("_async/routing.py", "_sync/routing.py"),
    ("_async/semaphore.py", "_sync/semaphore.py"),
    ("_async/steps.py", "_sync/steps.py"),
    ("_async/views.py", "_sync/views.py"),
    ("_async/workflow.py", "_sync/workflow.py"),
    ("testing/_async.py", "testing/_sync.py"),
];

/// The replacements, in the order they're applied.
const DIFFERENCES: [(&str, &str); 26] = [
    ("._awaiting import", "._waiting import"),
    ("..aio import", "..blocking import"),
    ("._async.", "._sync."),
    (".asyncio_pool import", ".thread_pool import"),
    (" pending, run", " run"),
    (" pending, require_decided", " require_decided"),
    ("    @pending\n", ""),
    (" must_be_awaited,", ""),
    ("    @must_be_awaited\n", ""),
    ("import Awaitable, ", "import "),
    (", overload", ""),
    ("Awaitable[T] | T", "T"),
    ("AsyncIterator", "Iterator"),
    ("async def ", "def "),
    ("async with", "with"),
    ("async for", "for"),
    ("await ", ""),
    ("__aenter__", "__enter__"),
    ("__aexit__", "__exit__"),
    ("__aiter__", "__iter__"),
    ("__anext__", "__next__"),
    ("StopAsyncIteration", "StopIteration"),
    ("threads and event loops", "threads"),
    ("Parts of the asyncio client", "Parts of the blocking client"),
    (
        "The client for asyncio. `agentcoord.CoordinationClient`",
        "The client for ordinary code. `agentcoord.aio`",
    ),
    ("same methods for ordinary code.", "same methods for asyncio."),
];

/// Removes the overloads of methods, which only tell asynchronous callbacks from ordinary ones.
fn remove_overloads(source: &str) -> String {
    let paragraphs = source.split_inclusive("\n\n");
    paragraphs.filter(|text| !text.starts_with("    @overload")).collect()
}

/// Returns the path and the text of each blocking module.
pub(crate) fn generate() -> Result<Vec<(String, String)>> {
    let mut files = Vec::new();
    for (source, target) in MODULES {
        let path = command::root().join(PACKAGE).join(source);
        let text = fs::read_to_string(&path).with_context(|| path.display().to_string())?;
        let header = format!("# Generated from {source} by `cargo xtask docs`. Don't edit it.\n");
        files.push((format!("{PACKAGE}/{target}"), header + &remove_overloads(&text)));
    }

    for (asynchronous, blocking) in DIFFERENCES {
        // If the sources no longer match a pattern, some asyncio code would be left in the blocking client.
        if !files.iter().any(|(_, text)| text.contains(asynchronous)) {
            bail!("the asyncio client has no `{asynchronous}`: update the table in xtask/src/python/blocking.rs");
        }
        for (_, text) in &mut files {
            *text = text.replace(asynchronous, blocking);
        }
    }
    Ok(files)
}
