//! Checks what a compiler would, by reading the scripts as text.

use std::collections::BTreeSet;
use std::path::Path;

use serde::de::value::Error as ValueError;
use serde::de::{DeserializeOwned, Deserializer, Visitor};
use serde::forward_to_deserialize_any;

use super::*;
use crate::key_table::KeyKind;
use crate::op::Verb;
use crate::table::Table;
use crate::{record, time};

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
    with_all_verbs!(list)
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
        for forbidden in ["KEYS", "ARGV", "redis.call", "redis.pcall", "cjson.encode", "tostring"] {
            assert!(
                !text.contains(forbidden),
                "{forbidden} in {}",
                text.lines().next().unwrap_or_default()
            );
        }
    }

    let namespace_scripts = [
        FOUND, RAISE, CLOSE, OPEN, ABANDON, RETIRE, REMOVE, PROBE, MARK, STATE, SEARCH, TRIM, STREAM,
    ];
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
                // A user who may not count subscribers just publishes more.
                assert!(
                    command == "pubsub" || PROBE.contains(&format!("{{'{command}'")),
                    "{command}"
                );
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
fn shared_files_have_locals_to_spare() {
    let locals = |line: &str| match line.strip_prefix("local ") {
        Some(rest) if rest.starts_with("function ") => 1,
        Some(rest) => identifiers(rest.split(" = ").next().unwrap_or_default()).count(),
        None => 0,
    };

    let count: usize = shared_source().lines().map(locals).sum();
    assert!(
        (1..=180).contains(&count),
        "{count} locals; make new functions fields of a table, such as `task`"
    );
}

/// Lists the fields of a table that the library names.
fn list_used_fields(table: &str) -> BTreeSet<&'static str> {
    let prefix = format!("{table}.");
    let code = library().source.lines().map(strip_comment);
    let uses = code.flat_map(|line| line.split(&prefix).skip(1));
    uses.filter_map(|rest| identifiers(rest).next()).collect()
}

/// In Lua, a misspelled field is just `nil`.
#[test]
fn scripts_use_exactly_the_generated_limits() {
    let generated = constants::LIMITS.iter().map(|(name, _)| *name).collect();
    assert_eq!(list_used_fields("limits"), generated);
}

#[test]
fn scripts_use_only_the_listed_kinds_of_key() {
    for used in list_used_fields("key_kinds") {
        assert!(KeyKind::ALL.iter().any(|kind| format!("{kind:?}") == used), "{used}");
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
        library().source.contains(&format!("local {state} = unpack(fields)")),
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
