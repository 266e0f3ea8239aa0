#!lua flags=no-writes
-- namespace/state: reads the fence, the state and the time in one command.
return {
    redis.call('HMGET', KEYS[1], 'epoch', 'instance', 'closed', 'freeze_wall'),
    redis.call('HGET', KEYS[2], 'state'),
    redis.call('TIME'),
}
