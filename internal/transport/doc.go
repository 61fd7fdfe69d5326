// Package transport carries lock requests to the Redis masters and brings back their replies.
// [NewRedis] adapts a go-redis client to the [Master] interface; simulations and tests provide their
// own implementations.
//
// # The way of a request
//
//  1. The client passes a [Request] to [Masters.Send] or a variant, which creates one [Call] per master.
//  2. Each master's router picks a queue for the call. Most calls go to the main queue. Slow
//     extensions, read-only requests ([OpLook]) and cluster shards get separate queues.
//  3. The queue starts one of its lanes. A lane carries one batch of calls at a time and is the
//     [Queue] that a [Master] sees. The queue's pacer decides whether another lane may start while
//     a batch is in flight, which pays off only if network latency is high or there are few calls.
//  4. Each lane to a real server has its own [Redis], whose worker takes the waiting calls as a
//     batch. All Redis values for a server share an endpoint, which holds the go-redis client.
//  5. The worker borrows a connection from the pool and sends the batch as a single invocation of
//     the Lua script in scripts/. A server that has not reported that it is standalone may shard,
//     so it gets a pipeline with one invocation per request instead. So does a server that has
//     answered CROSSSLOT, as do wrapped clients and cluster clients, which cannot lend connections.
//     A large batch of slow extensions takes several invocations, and read-only requests do not use
//     this script. See exchange.go for all the cases in which a call is retried, and redial.go for
//     a master that is down.
//  6. The worker stores a [Reply] in each call, with the server's report on data loss (report.go),
//     and the lane delivers it to the call's [Receiver]. The lane also tells the [Monitor] whether the
//     master has answered.
//
// A master receives the requests for a given lock in order, except for slow extensions and
// read-only requests. Every call gets exactly one reply, which is an error if the master does not
// answer in time.
//
// # Goroutines
//
// Steps 1 to 3 run on the caller's goroutine and never block on the network. Calls into go-redis
// cannot be interrupted and run application hooks, yet the caller must return as soon as its
// context is done. The package therefore starts the following goroutines:
//
//   - A worker for each busy lane, which also invokes the receivers. It exits when its queue is
//     empty, provided that it is at least a second old or [Masters.Close] has been called.
//   - A watchdog for each batch that times out. It fails the batch and takes over as the lane's
//     worker. The old worker exits when go-redis returns; a helper cancels its context after a
//     grace period.
//   - Two goroutines per subscription: one to receive messages and one to close the connection.
//   - Short-lived helpers that start a batch when the pacer allows, open a connection for an
//     additional lane, probe idle connections after a timeout, or load a cluster's slot map.
//
// # Mutexes
//
// No mutex is held during a round trip or while a receiver runs.
//
//   - queue.mu guards a queue's waiting calls, lanes and pacer.
//   - router.mu guards a master's extra queues.
//   - shards.mu guards the table of locks with outstanding calls to a cluster.
//   - endpoint.mu guards the assignment of queues to workers, and the servers that subscriptions
//     follow.
//   - masterTime.mu guards the masters' clock offsets.
//   - collector.mu guards the replies collected by a call to [Masters.Gather].
package transport
