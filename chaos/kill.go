package chaos

// These steps kill masters and clients. On real servers, the signal is sent in internal/servers/masters for
// a master, and in chaos/internal/live/agent for a client.

// Kill kills the given masters with SIGKILL.
func (s *Script) Kill(masters ...string) {
	for _, m := range masters {
		s.down[m] = true
		s.onMaster(m, began(FaultKill, "kill"), "is killed", BackendMaster.Kill)
	}
}

// Start restarts the given masters after [Script.Kill].
func (s *Script) Start(masters ...string) {
	for _, name := range masters {
		s.down[name] = false
		s.showsLoss[name] = s.volatile
		e := ended(FaultKill, "restart")
		s.onMaster(name, e, "is restarted", func(m BackendMaster) (string, error) {
			proof, err := m.Start()
			if counted, ok := m.(countedMaster); ok && counted.StartedEmpty() {
				e.FaultName = "amnesia"
			}
			return proof, err
		})
	}
}

// A countedMaster is a [BackendMaster] that counts its keys when it is restarted.
type countedMaster interface {
	StartedEmpty() bool // whether the latest Start found no keys
}

// Restart kills a master and starts it again.
func (s *Script) Restart(master string) {
	s.Kill(master)
	s.Start(master)
}

// Failover kills a master and promotes its replica. The step fails if the replica has the lock's key.
func (s *Script) Failover(master string) {
	const what = "is killed, and its replica is promoted"
	s.losingKey(master, began(FaultKill, "forget"), what, BackendMaster.Failover)
	s.down[master] = false
}

// Die kills the client's process.
func (c *Client) Die() {
	c.fault(&Event{Kind: Died, Fault: FaultKill, FaultName: "crash"}, "dies (SIGKILL)", BackendClient.Die)
	c.inside = false
}
