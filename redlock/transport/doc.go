// Package transport is plumbing of package redlock: it carries the client's requests to the Redis
// masters, and the replies back. Most programs never import it. [NewRedis] returns a master for a
// go-redis client, and simulations and tests implement [Master] themselves.
//
// # The way of a request
//
//  1. The client gives a [Request] to [Masters.Send], which makes one [Call] of it for each master.
//  2. The router of each master chooses a queue for the call. Most calls take the main queue. Slow
//     extensions, looks and the shards of a cluster have queues of their own.
//  3. The queue starts one of its lanes. A lane carries one batch of calls at a time, and is the [Queue]
//     that a [Master] sees. The queue's pacer decides whether a second lane may start before the first
//     has its replies, which pays only if the master is distant, or if the calls are few.
//  4. Each lane to a real server has its own [Redis], whose worker takes the waiting calls as one batch.
//     All Redis values for one server share an endpoint, which has the go-redis client.
//  5. The worker sends the batch as one call of the Lua script in scripts/, over a connection that it
//     borrows from the pool. A wrapped client or a cluster client cannot lend a connection, and gets a
//     pipeline with one script call for each request. exchange.go has all cases in which the worker
//     sends a call again.
//  6. The worker stores a [Reply] in each call, and the lane passes each reply to the call's [Receiver].
//
// A master gets the requests for one lock in their order, except slow extensions and looks. Each call
// gets exactly one reply, which is an error if the master does not answer in time.
//
// # Goroutines
//
// Steps 1 to 3 run in the caller's goroutine, and never wait for the network. A call of go-redis cannot be interrupted and
// runs the application's hooks, but the caller must return when its context ends. So the package starts these goroutines:
//
//   - A worker for each lane that has work. It also calls the receivers. It ends when its queue is
//     empty, once it is a second old or [Masters.Close] was called.
//   - A watchdog for each batch that misses its timeout. It fails the batch and becomes the lane's next
//     worker. The former worker ends when go-redis returns, and a helper cancels its context in time.
//   - Two goroutines for each subscription: one receives, and one closes the connection.
//   - Short-lived helpers that start a batch when the pacer allows it, open a connection for a further
//     lane, test idle connections after a timeout, or load the map of a cluster.
//
// # Mutexes
//
// No mutex is held while a receiver runs, or during a round trip.
//
//   - queue.mu guards the waiting calls of one queue, its lanes and its pacer.
//   - router.mu guards the extra queues of one master.
//   - shards.mu guards the table of the locks that have calls under way to a cluster.
//   - endpoint.mu guards the handover of queues to workers, and the servers that subscriptions follow.
//   - masterTime.mu guards the offsets of the masters' clocks.
//   - collector.mu guards the replies for one call of [Masters.Gather].
//
// Files whose names begin with "legacy" serve only clients and setups of version 0.1. Skip them at first.
package transport
