//! Applies the same rule to the same record in Rust and, on a real Redis, in Lua.

use agentcoord_testkit::redis_server::RedisServer;
use serde_json::json;

use super::*;
use crate::agent::Tick;
use crate::ids::{Epoch, Id, RequestNo};
use crate::key_table::typed::Sample;
use crate::memory::MemoryRows;
use crate::op::{Actor, Call, Op};
use crate::time::{NEVER, Reading};

const KEY: &str = "sample/one";

const LUA_RULE: &str = "
    local sample = key_table.get(key_kinds.Sample, 'one') or {count = 0}
    sample.count = sample.count + 1
    sample.note = nil
    key_table.put(key_kinds.Sample, 'one', sample, limits.NEVER)";

fn apply_rust_rule(txn: &mut Transaction<'_>) -> TransactionResult<()> {
    let mut sample: Sample = txn.get_typed("one")?.unwrap_or_default();
    sample.count += 1;
    sample.note = None;
    txn.put_typed("one", &sample, NEVER)
}

/// Stores `text`, applies the rule, and returns what's stored then.
fn run_in_rust(text: &str, expires: LeaseMs) -> TransactionResult<String> {
    let call = Call::encode(&Op {
        epoch: Epoch(1),
        client: Id::default(),
        request: RequestNo(1),
        actor: Actor::System,
        fence: None,
        body: Tick { most: 1 },
    })?;
    let reading = Reading {
        wall: 1,
        own_wall: 1,
        boot_id: String::new(),
        boot: 1,
    };
    let mut rows = MemoryRows::default();
    let mut txn = Transaction::begin(&mut rows, &call, &reading)?;

    let record = KeyRecord {
        key: text.to_owned(),
        digest: String::new(),
        expires,
    };
    txn.put(KEY, &record)?;
    apply_rust_rule(&mut txn)?;
    Ok(txn.get::<KeyRecord>(KEY)?.expect("it was stored").key)
}

/// Like [`run_in_rust`], but returns Redis's reply, which starts with `+`, or with `-` for an error.
fn run_in_lua(server: &RedisServer, rule: &str, text: &str, expires: LeaseMs) -> String {
    let script = format!(
        "{}
        memos.set_up()
        reset_transaction()
        ROOT, now, cache = 'test', 0, {{}}
        put('key', '{KEY}', {{key = ARGV[1], digest = '', expires = {expires}}})
        local ok, problem = pcall(function() {rule} end)
        return ok and {{ok = get('key', '{KEY}').key}} or {{err = problem.failure or problem}}",
        crate::script::shared_source()
    );
    server.command(&["EVAL", &script, "0", text])
}

#[test]
fn sqlite_and_redis_store_the_same_typed_record() {
    let server = RedisServer::start();
    let check = |before: &str, expires, after: &str| {
        assert_eq!(run_in_rust(before, expires).expect(before), after);
        assert_eq!(run_in_lua(&server, LUA_RULE, before, expires), format!("+{after}"));
    };
    let new = r#"{"count":1,"is_set":false,"list":[],"text":""}"#;

    // An earlier version had fewer members.
    check("{}", NEVER, new);
    // An optional member can be cleared.
    check(r#"{"note":"old"}"#, NEVER, new);
    // Nothing is left of an expired record.
    check(r#"{"count":7,"later":1}"#, 0, new);
    // A later version has more members.
    check(
        r#"{"count":-3,"count2":[[9007199254740991],[]],"count_b":false,"is_set":true,"list":["a",""]}"#,
        NEVER,
        r#"{"count":-2,"count2":[[9007199254740991],[]],"count_b":false,"is_set":true,"list":["a",""],"text":""}"#,
    );

    let text = json!(String::from_iter(('\0'..='\u{ff}').chain(['\u{2028}', '🦀'])));
    let record = |count: u64| format!(r#"{{"count":{count},"is_set":false,"list":[{text}],"text":{text}}}"#);
    check(&record(NEVER - 1), NEVER, &record(NEVER));
}

#[test]
fn sqlite_and_redis_refuse_what_they_could_not_read_back() {
    let server = RedisServer::start();

    for (text, problem) in [
        ("12/1", "CORRUPT"),
        (r#"{"count":9007199254740991}"#, "a member must be"),
        (r#"{"later":0.5}"#, "a member must be"),
        (r#"{"later":{"a":1}}"#, "a member must be"),
        (r#"{"text":7}"#, "no number called text"),
    ] {
        assert!(run_in_rust(text, NEVER).is_err(), "{text}");
        let reply = run_in_lua(&server, LUA_RULE, text, NEVER);
        assert!(reply.contains(problem), "{text}: {reply}");
    }

    let misspelled = "key_table.put(key_kinds.Sample, 'one', {cuont = 1}, limits.NEVER)";
    assert!(run_in_lua(&server, misspelled, "{}", NEVER).contains("no number called cuont"));
}
