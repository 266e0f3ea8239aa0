//! A conversion that fails gives the namespace back to the release that stored it, and the schema number only rises.

use std::path::Path;

use agentcoord_core::ids::Epoch;
use agentcoord_core::record::SCHEMA;
use agentcoord_redis::{Meta, RedisUrl, close_namespace, read_snapshot, server_info, upgrade};
use agentcoord_testkit::redis_server::RedisServer;

use crate::server::DEADLINES;

fn start_from_sample(release: &str) -> (RedisServer, RedisUrl) {
    let data = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../compat/data");
    let server = RedisServer::start_from_dump(&data.join(release).join("shared/dump.rdb"));
    let url = RedisUrl::parse(&server.url()).unwrap();
    (server, url)
}

async fn read_meta(url: &RedisUrl) -> Meta {
    server_info(url, "shop", DEADLINES).await.unwrap().meta.unwrap()
}

#[tokio::test]
async fn failed_conversion_is_undone_and_can_be_retried_immediately() {
    let (server, url) = start_from_sample("9d94254");
    let corrupt_a_lock = "return redis.call('SET', redis.call('KEYS', 'ac:{shop}:*:lock:*')[1], string.char(193))";
    assert_eq!(server.command(&["EVAL", corrupt_a_lock, "0"]), "+OK");
    let before = read_meta(&url).await;
    let keys = server.command(&["DBSIZE"]);

    for _ in 0..2 {
        let error = upgrade::upgrade(&url, "shop", DEADLINES).await.unwrap_err().to_string();
        assert!(error.contains("lock/"), "{error}");

        let after = read_meta(&url).await;
        assert_eq!((after.schema, after.closed), (1, false));
        assert_eq!(after.generation, before.generation);
        assert_eq!(server.command(&["DBSIZE"]), keys);
    }
}

#[tokio::test]
async fn namespace_that_a_move_has_closed_is_read_as_converted_but_never_opened() {
    let (_converted_server, converted_url) = start_from_sample("9d94254");
    upgrade::upgrade(&converted_url, "shop", DEADLINES).await.unwrap();
    let generation = read_meta(&converted_url).await.generation;
    let mut expected = read_snapshot(&converted_url, "shop", &generation, DEADLINES)
        .await
        .unwrap();

    // A failback raises the schema number before its own generation is complete.
    let (_server, url) = start_from_sample("9d94254");
    let before = read_meta(&url).await;
    let desired = Meta {
        epoch: Epoch(before.epoch.0 + 1),
        schema: SCHEMA,
        ..before.clone()
    };
    let closed = close_namespace(&url, "shop", &desired, 1, DEADLINES).await.unwrap();

    assert_eq!(upgrade::upgrade(&url, "shop", DEADLINES).await.unwrap(), None);
    assert_eq!(read_meta(&url).await, closed);

    let mut found = read_snapshot(&url, "shop", &before.generation, DEADLINES)
        .await
        .unwrap();
    found.records.sort();
    expected.records.sort();
    assert_eq!(found.records, expected.records);
}

#[tokio::test]
async fn failback_leaves_a_newer_schema_alone() {
    let (server, url) = start_from_sample("dc82d086");
    server.command(&["HSET", "ac:{shop}:meta", "schema", &(SCHEMA + 1).to_string()]);
    let before = read_meta(&url).await;

    let desired = Meta {
        epoch: Epoch(before.epoch.0 + 1),
        schema: SCHEMA,
        ..before.clone()
    };
    assert_eq!(
        close_namespace(&url, "shop", &desired, 1, DEADLINES).await.unwrap(),
        before
    );
}
