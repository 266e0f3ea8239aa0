//! The Lua implementation of the rules, with one script per verb. The `agentcoord-redis` crate runs them.
//!
//! Together, the scripts form one library of Redis functions: the shared code once, then each `<noun>/<verb>.lua` as a
//! function body. A library is compiled, and its shared functions created, when it's loaded, which saves a third of
//! each call's time. The library's name includes a digest of its source, so several versions can run side by side.
//! The prelude's `begin_call` reads a function's arguments.

mod constants;
mod shapes;

use std::sync::OnceLock;

use crate::verbs::with_all_verbs;

macro_rules! include_lua {
    ($($file:literal),+ $(,)?) => { [$(include_str!(concat!("../lua/", $file, ".lua"))),+] };
}

/// The library's shared files, in order. Each may use the ones before it, and names the file in `machine/` that has the
/// same rules. The generated constants come first, and the record shapes after the prelude.
const SHARED_FILES: [&str; 38] = include_lua![
    "order",
    "prelude",
    "scans",
    "state",
    "frame",
    "key_table",
    "sessions",
    "derive",
    "owners",
    "overlaps",
    "blockers",
    "locks",
    "handover",
    "deadlocks",
    "lines",
    "tasks",
    "groups",
    "pauses",
    "cancelling",
    "choice",
    "dispatch",
    "dependencies",
    "retries",
    "task_keys",
    "cleanups",
    "reruns",
    "stopping",
    "succession",
    "board",
    "workers",
    "rules",
    "completion",
    "workflows",
    "waits",
    "messages",
    "calendar",
    "deletion",
    "limiters",
];
/// How many of those files make up a transaction's frame. Only they use Redis keys, arguments and commands.
#[cfg(test)]
const FRAME_FILE_COUNT: usize = 5;

/// The script that writes a namespace's meta record if it doesn't have one.
pub const FOUND: &str = include_str!("../lua/namespace/found.lua");
/// The script that raises a namespace's epoch by compare-and-set.
pub const RAISE: &str = include_str!("../lua/namespace/raise.lua");
/// The script that stops all transactions before state is copied in.
pub const CLOSE: &str = include_str!("../lua/namespace/close.lua");
/// The script that allows transactions again once the state has been copied in.
pub const OPEN: &str = include_str!("../lua/namespace/open.lua");
/// The script that opens a namespace again after its conversion has failed.
pub const ABANDON: &str = include_str!("../lua/namespace/abandon.lua");
/// The script that closes a namespace before it's deleted.
pub const RETIRE: &str = include_str!("../lua/namespace/retire.lua");
/// The script that deletes the meta record of a closed namespace.
pub const REMOVE: &str = include_str!("../lua/namespace/remove.lua");
/// The script that lists the commands that this user isn't allowed to run.
pub const PROBE: &str = include_str!("../lua/namespace/probe.lua");
/// The script that assigns a run ID to a server that hides its own.
pub const MARK: &str = include_str!("../lua/namespace/mark.lua");
/// The script that reads the fence, the state and the time.
pub const STATE: &str = include_str!("../lua/namespace/state.lua");
/// The script that searches the event log.
#[doc(hidden)]
pub const SEARCH: &str = include_str!("../lua/namespace/search.lua");
/// The script that deletes the oldest events.
pub const TRIM: &str = include_str!("../lua/namespace/trim.lua");
/// The script that appends pages to tasks' streams.
#[doc(hidden)]
pub const STREAM: &str = include_str!("../lua/namespace/stream.lua");

/// The script of one verb.
#[derive(Clone, Copy, Debug)]
pub struct Script {
    /// `noun/verb`, as in [`Verb::NAME`](crate::op::Verb::NAME).
    pub name: &'static str,
    /// Whether it may run when the server is out of memory. That's true of every verb that doesn't add content.
    pub allow_oom: bool,
    body: &'static str,
}

impl Script {
    /// Returns the name of the script's function in the [`library`]. Each version of the library uses different names.
    #[must_use]
    pub fn function(&self) -> String {
        self.function_name_in(&library().name)
    }

    /// Returns the verb as a script for EVAL. That's much slower than the [`library`], but it works on a server that's
    /// out of memory, which refuses to load libraries.
    #[must_use]
    pub fn standalone(&self) -> String {
        let flags = if self.allow_oom { " flags=allow-oom" } else { "" };
        let shared = shared_source();
        let body = self.body;

        // The body needs its own function, so that its locals don't count towards the shared code's limit.
        format!("#!lua{flags}\n{shared}\nbegin_call(ARGV)\nreturn (function()\n{body}end)()\n")
    }

    fn function_name_in(&self, library: &str) -> String {
        format!("{library}_{}", self.name.replace('/', "_"))
    }

    /// Returns a verb's script, or `None` if this version doesn't know the verb.
    #[must_use]
    pub fn for_verb(verb: &str) -> Option<&'static Self> {
        ALL.iter().find(|script| script.name == verb)
    }
}

/// The placeholder for the library's name in its source, until the name is known.
const NAME_PLACEHOLDER: &str = "@library@";

/// The library of all verbs.
#[derive(Clone, Debug)]
pub struct Library {
    /// Its name, which changes whenever the source does.
    pub name: String,
    /// Its full source, for FUNCTION LOAD.
    pub source: String,
}

pub(crate) fn shared_source() -> String {
    // The shapes fill in a table from the prelude, and the rules use them to read records.
    let [order, prelude, rules @ ..] = SHARED_FILES;
    format!(
        "{}{order}{prelude}{}{}",
        constants::generate(),
        shapes::generate(),
        rules.concat()
    )
}

/// Returns the library, assembling it on first use.
#[must_use]
pub fn library() -> &'static Library {
    static LIBRARY: OnceLock<Library> = OnceLock::new();
    LIBRARY.get_or_init(|| {
        let mut source = format!("#!lua name={NAME_PLACEHOLDER}\n{}", shared_source());

        for script in ALL {
            let function = script.function_name_in(NAME_PLACEHOLDER);
            let flags = if script.allow_oom { "'allow-oom'" } else { "" };
            // The library outlives a call, so each function starts with `begin_call` to clear whatever the previous
            // call left.
            source.push_str(&format!(
                "\nredis.register_function{{function_name = '{function}', flags = {{{flags}}}, \
                 callback = function(_, arguments)\nbegin_call(arguments)\n{}end}}\n",
                script.body
            ));
        }

        // The digest also covers the flags, so a server that has the same code with different flags reloads it.
        let name = format!("agentcoord_{}", &crate::op::sha256(source.as_bytes())[..12]);
        Library {
            source: source.replace(NAME_PLACEHOLDER, &name),
            name,
        }
    })
}

macro_rules! scripts {
    ($($noun:ident/$verb:ident: $request:ident $(($flag:ident))?,)+) => {
        /// The scripts of all verbs.
        pub const ALL: &[Script] = &[$(Script {
            name: concat!(stringify!($noun), "/", stringify!($verb)),
            allow_oom: scripts!(@ $($flag)?),
            body: include_str!(concat!("../lua/", stringify!($noun), "/", stringify!($verb), ".lua")),
        }),+];
    };
    (@ adds_content) => { false };
    (@) => { true };
}
with_all_verbs!(scripts);

#[cfg(test)]
mod tests;
