package plan

import "github.com/redis/go-redis/v9"

// go-redis turns these settings off with -1, because 0 selects the default.
const (
	NoRetries = -1
	noTimeout = -1
)

// A GoRedisConfig names a go-redis configuration that applications may use.
type GoRedisConfig string

// The configurations. The files in testdata depend on the values.
const (
	GoRedisDefaults         GoRedisConfig = ""
	goRedisRESP2            GoRedisConfig = "resp2"
	goRedisSmallPool        GoRedisConfig = "small-pool"
	goRedisSmallPoolOneDial GoRedisConfig = "small-pool-one-dial"
	goRedisNoTimeouts       GoRedisConfig = "no-timeouts"
	GoRedisLikeConnect      GoRedisConfig = "as-connect"
)

// GoRedisOptions maps each configuration to the function that applies it.
var GoRedisOptions = map[GoRedisConfig]func(*redis.Options){
	GoRedisDefaults:         func(*redis.Options) {},
	goRedisRESP2:            func(o *redis.Options) { o.Protocol = 2 },
	goRedisSmallPool:        func(o *redis.Options) { o.PoolSize = 4 },
	goRedisSmallPoolOneDial: func(o *redis.Options) { o.PoolSize, o.DialerRetries = 4, 1 },
	goRedisNoTimeouts:       func(o *redis.Options) { o.ReadTimeout, o.WriteTimeout = noTimeout, noTimeout },
	GoRedisLikeConnect: func(o *redis.Options) {
		o.MaxRetries = NoRetries
		o.DialerRetries = 1
		o.ContextTimeoutEnabled = true
		o.DisableIdentity = true
	},
}
