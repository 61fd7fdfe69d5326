package filter

import "strings"

// A shape specifies which of a command's arguments are keys or channels, and so must belong to the
// run. guard.lua uses the same names.
type shape string

const (
	noKey        shape = "none"
	firstKey     shape = "first"
	twoKeys      shape = "two"
	allKeys      shape = "all"
	keyPairs     shape = "pairs"   // alternating keys and values
	keysAndTime  shape = "timeout" // all but the last argument
	firstChannel shape = "channel"
	allChannels  shape = "channels"
)

// allowed lists every command that may reach a master, apart from SELECT and the scripting
// commands. The most common ones come first because guard.lua searches the list in order.
var allowed = []struct {
	shape shape
	names string
}{
	{allKeys, "mget del unlink exists touch watch"},
	{firstChannel, "publish"},
	{noKey, `time info ping echo dbsize role command config|get cluster|slots cluster|shards cluster|info
		hello auth quit multi exec discard unwatch wait waitaof unsubscribe
		client|id client|setname client|getname client|setinfo client|tracking client|caching`},
	{firstKey, `get set pexpire pttl setnx setex psetex getset getdel getex delex delifeq append strlen incr incrby decr decrby
		expire expireat pexpireat expiretime pexpiretime ttl persist type
		hget hmget hgetall hkeys hvals hlen hexists hset hsetnx hmset hincrby hdel
		lpush rpush lpop rpop lrem lset linsert ltrim llen lindex lpos lrange
		sadd srem spop scard sismember smembers
		zadd zincrby zrem zpopmin zpopmax zremrangebyscore zremrangebyrank zcard zcount zscore zrank zrange zrevrange zrangebyscore`},
	{twoKeys, "rename renamenx rpoplpush brpoplpush lmove blmove smove"},
	{keyPairs, "mset msetnx"},
	{keysAndTime, "blpop brpop bzpopmin bzpopmax"},
	{allChannels, "subscribe"},
}

// shapes maps each allowed command to its shape. shapesText encodes the same table for guard.lua,
// as " mget=all del=all ...".
var shapes, shapesText = func() (byName map[string]shape, text string) {
	byName = map[string]shape{}
	for _, group := range allowed {
		for name := range strings.FieldsSeq(group.names) {
			byName[name] = group.shape
			text += " " + name + "=" + string(group.shape)
		}
	}
	return byName, text
}()

// nameOf returns a command's name in ACL notation, such as "get" or "config|get".
func nameOf(command []string) string {
	name := strings.ToLower(command[0])
	switch name {
	case "client", "cluster", "config", "script":
		if len(command) > 1 {
			return name + "|" + strings.ToLower(command[1])
		}
	}
	return name
}

// split extracts the keys and channels from a command's arguments.
func (s shape) split(args []string) (keys, channels []string) {
	if len(args) == 0 {
		return nil, nil
	}
	switch s {
	case firstKey:
		keys = args[:1]
	case twoKeys:
		keys = args[:min(2, len(args))]
	case allKeys:
		keys = args
	case keyPairs:
		for i := 0; i < len(args); i += 2 {
			keys = append(keys, args[i])
		}
	case keysAndTime:
		keys = args[:len(args)-1]
	case firstChannel:
		channels = args[:1]
	case allChannels:
		channels = args
	}
	return keys, channels
}
