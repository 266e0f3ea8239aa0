//! Tests that the lease for converting an earlier release's namespace is released, even if the conversion fails.

use std::path::Path;

use agentcoord_redis::{RedisUrl, server_info, upgrade};
use agentcoord_testkit::redis_server::RedisServer;

use crate::server::DEADLINES;

#[tokio::test]
async fn failed_conversion_can_be_retried_immediately() {
    let dump = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../compat/data/9d94254/shared/dump.rdb");
    let server = RedisServer::start_from_dump(&dump);
    let corrupt_a_lock = "return redis.call('SET', redis.call('KEYS', 'ac:{shop}:*:lock:*')[1], string.char(193))";
    assert_eq!(server.command(&["EVAL", corrupt_a_lock, "0"]), "+OK");

    let url = RedisUrl::parse(&server.url()).unwrap();
    for _ in 0..2 {
        let info = server_info(&url, "shop", DEADLINES).await.unwrap();
        let error = upgrade::upgrade(&url, "shop", &info, DEADLINES)
            .await
            .unwrap_err()
            .to_string();
        assert!(error.contains("lock/"), "{error}");
    }

    for _ in 0..2 {
        let is_deleted = upgrade::delete_leftovers(&url, "shop", DEADLINES).await.unwrap();
        assert!(
            !is_deleted,
            "the namespace is closed, so nothing in it is known to be left over"
        );
    }
}
