#!lua flags=no-writes
-- namespace/state: reads the fence, the state and the time in one command.
local META, HOT = unpack(KEYS)
return {
    redis.call('HMGET', META, 'epoch', 'instance', 'closed', 'freeze_wall'),
    redis.call('HGET', HOT, 'state'),
    redis.call('TIME'),
}
