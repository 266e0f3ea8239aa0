//! The Lua implementation of the rules, with one script per verb. The `agentcoord-redis` crate runs them.
//!
//! Together, the scripts form one library of Redis functions: the shared code once, then each `<noun>/<verb>.lua` as a
//! function body. A library is compiled, and its shared functions created, when it's loaded. With EVALSHA they were
//! recreated on every call, which took a third of the call's time or more. The library's name includes a digest of its
//! source, so several versions can run side by side. Each function receives the keys meta, hot, index, events and root,
//! and its arguments in the order given at the top of the prelude.

mod shapes;

use std::sync::OnceLock;

use crate::verbs::with_all_verbs;

macro_rules! include_lua {
    ($($file:literal),+ $(,)?) => { [$(include_str!(concat!("../lua/", $file, ".lua"))),+] };
}

/// The library's shared files, in order. Each may use the ones before it, and names the file in `machine/` that has the
/// same rules. The record shapes are inserted after the prelude.
const SHARED_FILES: [&str; 23] = include_lua![
    "order",
    "prelude",
    "scans",
    "state",
    "frame",
    "sessions",
    "derive",
    "owners",
    "overlaps",
    "blockers",
    "locks",
    "handover",
    "deadlocks",
    "tasks",
    "choice",
    "dispatch",
    "dependencies",
    "retries",
    "succession",
    "board",
    "rules",
    "completion",
    "workflows",
];
/// How many of those files make up a step's frame. Only they use Redis keys, arguments and commands.
#[cfg(test)]
const FRAME_FILE_COUNT: usize = 5;

/// The script that writes a namespace's meta record if it doesn't have one.
pub const FOUND: &str = include_str!("../lua/namespace/found.lua");
/// The script that raises a namespace's epoch by compare-and-set.
pub const RAISE: &str = include_str!("../lua/namespace/raise.lua");
/// The script that stops all steps before state is copied in.
pub const CLOSE: &str = include_str!("../lua/namespace/close.lua");
/// The script that allows steps again once the state has been copied in.
pub const OPEN: &str = include_str!("../lua/namespace/open.lua");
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
/// The script that deletes the oldest events.
pub const TRIM: &str = include_str!("../lua/namespace/trim.lua");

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

        // The body needs its own function, because the shared code uses nearly all the locals that Lua allows in one.
        format!("#!lua{flags}\n{shared}\nbegin_call(KEYS, ARGV)\nreturn (function()\n{body}end)()\n")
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

fn shared_source() -> String {
    // The shapes fill in a table from the prelude, and the rules use them to read records.
    let [order, prelude, rules @ ..] = SHARED_FILES;
    format!("{order}{prelude}{}{}", shapes::generate(), rules.concat())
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
                 callback = function(keys, arguments)\nbegin_call(keys, arguments)\n{}end}}\n",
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
mod tests {
    use std::collections::BTreeSet;
    use std::path::Path;

    use serde::de::value::Error as ValueError;
    use serde::de::{DeserializeOwned, Deserializer, Visitor};
    use serde::forward_to_deserialize_any;

    use super::*;
    use crate::agent::Register;
    use crate::op::Verb;
    use crate::table::Table;
    use crate::{limits, record, time};

    /// A deserializer that only records which fields a struct asks for.
    struct FieldRecorder<'a>(&'a mut Vec<&'static str>);

    impl<'de> Deserializer<'de> for FieldRecorder<'_> {
        type Error = ValueError;

        fn deserialize_struct<V: Visitor<'de>>(
            self,
            _name: &'static str,
            fields: &'static [&'static str],
            _visitor: V,
        ) -> Result<V::Value, ValueError> {
            self.0.extend(fields);
            Err(serde::de::Error::custom("only the names were wanted"))
        }

        fn deserialize_any<V: Visitor<'de>>(self, _visitor: V) -> Result<V::Value, ValueError> {
            Err(serde::de::Error::custom("not a struct"))
        }

        forward_to_deserialize_any! {
            bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf option unit unit_struct
            newtype_struct seq tuple tuple_struct map enum identifier ignored_any
        }
    }

    fn field_names<T: DeserializeOwned>() -> Vec<&'static str> {
        let mut fields = Vec::new();
        let captured = T::deserialize(FieldRecorder(&mut fields));
        assert!(captured.is_err());
        fields
    }

    /// Every verb with the fields of its body.
    fn list_verbs() -> Vec<(&'static str, Vec<&'static str>)> {
        macro_rules! list {
            ($($noun:ident/$verb:ident: $request:ident $(($flag:ident))?,)+) => {
                vec![$((<crate::$noun::$request>::NAME, field_names::<crate::$noun::$request>())),+]
            };
        }
        let mut verbs = with_all_verbs!(list);

        // Serde doesn't list the fields of a struct that flattens another.
        for (_, fields) in verbs.iter_mut().filter(|(name, _)| *name == Register::NAME) {
            *fields = [field_names::<Register>(), vec!["is_generated", "former_name"]].concat();
        }
        verbs
    }

    fn list_script_files() -> Vec<String> {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("lua");
        let list_dir = |dir: &Path| {
            std::fs::read_dir(dir)
                .expect("a directory")
                .map(|entry| entry.expect("an entry").path())
        };

        let mut names = Vec::new();
        for noun in list_dir(&root).filter(|path| path.is_dir() && !path.ends_with("namespace")) {
            for file in list_dir(&noun) {
                let relative = file.strip_prefix(&root).expect("below lua/").with_extension("");
                names.push(relative.to_str().expect("ASCII").to_owned());
            }
        }
        names
    }

    /// The fields that the header `-- request {a, b}` lists.
    fn header_fields(script: &Script) -> Vec<&'static str> {
        let (_, rest) = script
            .body
            .split_once("-- request {")
            .expect("a line `-- request {..}`");
        let (fields, _) = rest.split_once('}').expect("a closing brace");
        identifiers(fields).collect()
    }

    fn strip_comment(line: &str) -> &str {
        line.split("--").next().unwrap_or_default()
    }

    fn identifiers(text: &str) -> impl Iterator<Item = &str> {
        text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_')
            .filter(|word| !word.is_empty())
    }

    #[test]
    fn scripts_files_and_verbs_match_one_to_one() {
        let scripts: BTreeSet<String> = ALL.iter().map(|script| script.name.to_owned()).collect();
        let files: BTreeSet<String> = list_script_files().into_iter().collect();
        let verbs: BTreeSet<String> = list_verbs().into_iter().map(|(name, _)| name.to_owned()).collect();

        assert_eq!(scripts, files);
        assert_eq!(scripts, verbs);
        assert_eq!(scripts.len(), ALL.len());
    }

    #[test]
    fn header_lists_the_request_fields_and_the_body_uses_no_others() {
        for (name, fields) in list_verbs() {
            let script = Script::for_verb(name).expect(name);
            assert_eq!(header_fields(script), fields, "{name}");

            let code = script.body.lines().map(strip_comment).collect::<Vec<_>>().join("\n");
            for rest in code.split("request.").skip(1) {
                let used = identifiers(rest).next().unwrap_or_default();
                assert!(fields.contains(&used), "{name} uses request.{used}");
            }
        }
    }

    #[test]
    fn every_header_says_what_the_script_does_and_returns() {
        for script in ALL {
            assert!(
                script.body.starts_with(&format!("-- {}: ", script.name)),
                "{}",
                script.name
            );
            assert!(
                script.body.lines().any(|line| line.starts_with("-- returns ")),
                "{}",
                script.name
            );
        }
    }

    #[test]
    fn bodies_take_keys_and_arguments_by_name_only() {
        for text in ALL
            .iter()
            .map(|script| script.body)
            .chain(SHARED_FILES.into_iter().skip(FRAME_FILE_COUNT))
        {
            for forbidden in ["KEYS", "ARGV", "redis.call", "redis.pcall", "cjson", "tostring"] {
                assert!(
                    !text.contains(forbidden),
                    "{forbidden} in {}",
                    text.lines().next().unwrap_or_default()
                );
            }
        }

        let namespace_scripts = [FOUND, RAISE, CLOSE, OPEN, RETIRE, REMOVE, PROBE, MARK, STATE, TRIM];
        for text in SHARED_FILES.into_iter().take(FRAME_FILE_COUNT).chain(namespace_scripts) {
            for forbidden in ["KEYS[", "'KEYS'", "'SCAN'", "cjson", "tostring"] {
                assert!(!text.contains(forbidden), "{forbidden}");
            }
        }
    }

    #[test]
    fn probe_checks_every_command_that_scripts_run() {
        for text in SHARED_FILES {
            for call in ["redis.call('", "redis.pcall('", "call_redis('", "call_in_chunks('"] {
                for (position, _) in text.match_indices(call) {
                    let command = identifiers(&text[position + call.len()..])
                        .next()
                        .unwrap_or_default()
                        .to_lowercase();
                    assert!(PROBE.contains(&format!("{{'{command}'")), "{command}");
                }
            }
        }
    }

    #[test]
    fn every_script_is_a_function_with_its_flags() {
        let source = &library().source;
        assert!(source.is_ascii());
        assert!(source.starts_with(&format!("#!lua name={}\n", library().name)));
        for script in ALL {
            let flags = if script.allow_oom {
                "flags = {'allow-oom'}"
            } else {
                "flags = {}"
            };
            let registered = format!("{{function_name = '{}', {flags},", script.function());
            assert_eq!(source.matches(&registered).count(), 1, "{}", script.name);
        }
    }

    /// Lua refuses a function with more than 200 locals, and the shared files are one function.
    #[test]
    fn shared_files_have_fewer_locals_than_lua_allows() {
        let locals = |line: &str| match line.strip_prefix("local ") {
            Some(rest) if rest.starts_with("function ") => 1,
            Some(rest) => identifiers(rest.split(" = ").next().unwrap_or_default()).count(),
            None => 0,
        };

        let count: usize = SHARED_FILES.into_iter().flat_map(str::lines).map(locals).sum();
        assert!((1..200).contains(&count), "{count} locals");
    }

    #[test]
    fn lua_limits_match_rust_limits() {
        for (name, value) in [
            ("OFFER", limits::OFFER),
            ("RECONNECT", limits::RECONNECT),
            ("MAX_CRASHES", limits::MAX_CRASHES.into()),
            ("BACKOFF_FIRST", limits::BACKOFF_FIRST),
            ("BACKOFF_MOST", limits::BACKOFF_MOST),
            ("BACKOFF_JITTER", limits::BACKOFF_JITTER.into()),
            ("KEY_TTL", limits::KEY_TTL),
            ("REPLAY_TTL", limits::REPLAY_TTL),
            ("REPLAY_WINDOW", limits::REPLAY_WINDOW),
            ("EVENT_WINDOW", limits::EVENT_WINDOW),
            ("REAP_PER_STEP", limits::REAP_PER_STEP as u64),
            ("WORK_PER_STEP", limits::WORK_PER_STEP as u64),
            ("DEPENDENCIES", limits::DEPENDENCIES as u64),
            ("PRUNE_READS", limits::PRUNE_READS as u64),
            ("SAVED_STEPS", limits::SAVED_STEPS as u64),
            ("WAIT_READS", limits::WAIT_READS as u64),
            ("RECHECK_FIRST", limits::RECHECK_FIRST),
            ("RECHECK_MOST", limits::RECHECK_MOST),
            ("OUTCOME_TTL", limits::OUTCOME_TTL),
            ("OUTCOME_REPEATS", limits::OUTCOME_REPEATS.into()),
            ("SEAL_RUN", limits::SEAL_RUN),
            ("HASH_DIGITS", crate::audit::chain::HASH_DIGITS as u64),
            ("SEEKS_PER_STEP", limits::SEEKS_PER_STEP as u64),
            ("TASKS_COMPARED", limits::TASKS_COMPARED as u64),
            ("CLAIMS_COMPARED", limits::CLAIMS_COMPARED as u64),
            ("LOCKS_COMPARED", limits::LOCKS_COMPARED as u64),
            ("PASSES", limits::PASSES.into()),
            ("AUDIENCE", limits::AUDIENCE as u64),
            ("OWNER_DEPTH", limits::OWNER_DEPTH as u64),
            ("LOCK_EDGES", limits::LOCK_EDGES as u64),
            ("LOCK_ENTRIES", limits::LOCK_ENTRIES as u64),
            ("SHORT_ID", crate::ids::SHORT_ID as u64),
            ("WALL_STEP_LIMIT", time::WALL_STEP_LIMIT),
            ("WALL_GAP_LIMIT", time::WALL_GAP_LIMIT),
            ("NEVER", time::NEVER),
            ("TOKENS_OF_EPOCH", crate::ids::TOKENS_OF_EPOCH),
            ("TOKEN_LIMIT", crate::ids::TOKEN_LIMIT),
            ("TOKENS_OF_MS", crate::ids::TOKENS_OF_MS),
            ("TOKEN_LEAP", crate::ids::TOKEN_LEAP),
            ("TOKENS_OF_TIME", crate::ids::TOKENS_OF_TIME),
        ] {
            let is_defined = |scope| library().source.contains(&format!("\n{scope}{name} = {value}\n"));
            assert!(is_defined("local ") || is_defined("workflow."), "{name}");
        }
    }

    /// Returns the words of the library between the first `start` and the next `end`.
    fn words_between(start: &str, end: &str) -> Vec<&'static str> {
        let rest = library().source.split_once(start).expect(start).1;
        identifiers(rest.split_once(end).expect(end).0).collect()
    }

    #[test]
    fn arrays_have_the_fields_of_their_records_in_order() {
        let counts = field_names::<record::Counts>();
        assert_eq!(words_between("local function build_counters(", ")"), counts);
        let packed = words_between("            counts.blocked", "}")
            .join(" ")
            .replace("counts ", "");
        assert_eq!(packed, counts[1..].join(" "));

        let hot: Vec<String> = Table::ALL
            .into_iter()
            .filter(|table| table.is_hot())
            .map(|table| format!("{} = true", table.name()))
            .collect();
        assert!(
            library()
                .source
                .contains(&format!("\nlocal HOT_TABLES = {{{}}}\n", hot.join(", "))),
            "{hot:?}"
        );

        for table in Table::ALL {
            assert_eq!(
                library()
                    .source
                    .matches(&format!("\nshapes.{} = ", table.name()))
                    .count(),
                1,
                "{table:?}"
            );
        }

        let state = field_names::<record::State>().join(", ");
        assert!(
            library()
                .source
                .contains(&format!("local {state} = unpack(unpack_table(bytes, HOT))")),
            "{state}"
        );

        let clock = format!("clock.{}", field_names::<time::LeaseClock>().join(", clock."));
        assert!(
            library().source.contains(&format!("\n        {{{clock}}},\n")),
            "{clock}"
        );

        let event = [
            "csn", "at", "client", "request", "actor", "verb", "wakes", "images", "texts", "gone",
        ];
        assert_eq!(field_names::<record::Event>(), event, "append_event lists these");
        assert_eq!(
            field_names::<record::Image>(),
            ["table", "key", "record"],
            "commit lists these"
        );
    }

    /// This only matches text. It recognizes declarations, and assignments outside of table constructors.
    #[test]
    fn scripts_assign_to_declared_locals_only() {
        let source = &library().source;
        let mut declared: BTreeSet<&str> = BTreeSet::new();
        let mut depth = 0i32;

        for line in source.lines().map(strip_comment) {
            let depth_before = depth;
            depth += line.matches('{').count() as i32 - line.matches('}').count() as i32;

            let statement = line.trim();
            if let Some(rest) = statement
                .strip_prefix("local function ")
                .or(statement.strip_prefix("local "))
            {
                declared.extend(identifiers(rest.split(" = ").next().unwrap_or_default()));
                continue;
            }

            if let Some(name) = statement.strip_prefix("function ") {
                let (table, _) = name.split_once('.').unwrap_or_else(|| panic!("global function {name}"));
                assert!(declared.contains(table), "{statement}");
                declared.extend(identifiers(name));
                continue;
            }

            if let Some((_, parameters)) = statement.split_once("function(") {
                declared.extend(identifiers(parameters.split(')').next().unwrap_or_default()));
            }

            let Some((target, _)) = statement.split_once(" = ") else {
                continue;
            };
            let is_plain = target
                .split(", ")
                .all(|name| name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_'));
            if depth_before == 0 && is_plain {
                for name in target.split(", ") {
                    assert!(declared.contains(name), "global {name} in `{statement}`");
                }
            }
        }
        assert_eq!(depth, 0, "braces");
    }
}
