#!lua flags=allow-oom
-- namespace/remove: deletes a retired namespace's meta record, which is its last remaining key.
-- returns the number of keys deleted

local META = unpack(KEYS)
local INSTANCE = unpack(ARGV)

local instance, leaving = unpack(redis.call('HMGET', META, 'instance', 'leaving'))
if instance ~= INSTANCE or leaving ~= '1' then
    return 0
end
return redis.call('DEL', META)
