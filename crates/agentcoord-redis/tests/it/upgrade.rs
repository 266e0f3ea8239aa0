//! The right to convert a namespace of an earlier release ends with the conversion, also when that has failed.

use std::path::Path;

use agentcoord_redis::{Deadlines, RedisUrl, server_info, upgrade};
use agentcoord_testkit::redis_server::RedisServer;

#[tokio::test]
async fn conversion_that_fails_can_be_tried_again_at_once() {
    let dump = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../compat/data/9d94254/shared/dump.rdb");
    let server = RedisServer::start_from_dump(&dump);
    let damage = "return redis.call('SET', redis.call('KEYS', 'ac:{shop}:*:lock:*')[1], string.char(193))";
    assert_eq!(server.command(&["EVAL", damage, "0"]), "+OK");
    let (url, deadlines) = (RedisUrl::parse(&server.url()).unwrap(), Deadlines::default());
    for _ in 0..2 {
        let found = server_info(&url, "shop", deadlines).await.unwrap();
        let error = upgrade::upgrade(&url, "shop", &found, deadlines)
            .await
            .unwrap_err()
            .to_string();
        assert!(error.contains("lock/"), "{error}");
    }
    for _ in 0..2 {
        let is_deleted = upgrade::forget_earlier(&url, "shop", deadlines).await.unwrap();
        assert!(
            !is_deleted,
            "the namespace is closed, so nothing in it is known to be left over"
        );
    }
}
