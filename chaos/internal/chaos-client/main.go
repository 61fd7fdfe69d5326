// Command chaos-client is a client process of the harness, and nothing else. A complete run starts more than a thousand clients. This
// program starts in half the time of chaos, in which a dependency of dockertest first compiles JSON schemas.
package main

import "github.com/quorumlock/quorumlock/chaos/live/agent"

func main() { agent.RunClientIfChild() }
