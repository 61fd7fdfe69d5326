package chaos

import "fmt"

// Every fault goes through these functions, which record it with the proof that it took effect.

// fault injects or clears a fault and records it along with its proof. The function act may add
// its observations to e.
func (s *Script) fault(e *Event, what string, act func() (proof string, err error)) {
	s.do(func() error {
		proof, err := act()
		if err != nil {
			return fmt.Errorf("%s %s: %w", e.Actor, what, err)
		}
		e.Text = what
		if proof != "" {
			e.Text += ": " + proof
		}
		s.recorder.Record(*e)
		return nil
	})
}

// onMaster injects or clears a fault on a master.
func (s *Script) onMaster(name string, e *Event, what string, act func(BackendMaster) (proof string, err error)) {
	e.Actor = name
	s.hadFault[name] = true
	s.fault(e, what, func() (string, error) {
		m, err := s.backend.Master(name)
		if err != nil {
			return "", err
		}
		return act(m)
	})
}

// watchingKey is like onMaster, but also records whether the fault removed the lock's key. It
// claims no loss if the key cannot be read, as on a hung master or a system other than Redis.
func (s *Script) watchingKey(name string, e *Event, what string, act func(BackendMaster) (proof string, err error)) {
	s.onMaster(name, e, what, func(m BackendMaster) (string, error) {
		if s.down[name] {
			return act(m)
		}
		before, _ := m.Key()
		proof, err := act(m)
		if err == nil && before.Held {
			after, err := m.Key()
			e.KeyLost = err == nil && !after.Held
		}
		return proof, err
	})
}

// losingKey is like watchingKey, but fails unless the fault removes the lock's key.
func (s *Script) losingKey(name string, e *Event, what string, act func(BackendMaster) (proof string, err error)) {
	s.watchingKey(name, e, what, act)
	s.Require(e.KeyLost || s.program && s.lacksProgramsLease(name), "master "+name+" did not lose the lock's key")
}

// fault injects or clears a client fault.
func (c *Client) fault(e *Event, what string, act func(BackendClient) (proof string, err error)) {
	e.Actor = c.name
	c.script.fault(e, what, func() (string, error) {
		return act(c.backend)
	})
}

// began returns the event that records the injection of a fault; see [Event.FaultName].
func began(kind FaultKind, name string) *Event {
	return &Event{Kind: Began, Fault: kind, FaultName: name}
}

// ended is like began, for clearing a fault.
func ended(kind FaultKind, name string) *Event {
	return &Event{Kind: Ended, Fault: kind, FaultName: name}
}

// noProof is the action for an event that is only recorded, because the step after it does the
// work.
func noProof(BackendClient) (string, error) { return "", nil }
