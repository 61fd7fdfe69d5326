//go:build unix && !race

package chaos

// KeyOn returns the state of the lock's key and token counter on a master.
func (s *Script) KeyOn(master string) Key { return s.key(master) }

// Narrate records a phrase about the client for the story of a property.
func (c *Client) Narrate(phrase string) {
	if c.script.Running() {
		c.record(Event{Kind: Said, Text: phrase})
	}
}

// GrantedDuringLease reports whether another client's lease was valid at this client's last grant.
func (c *Client) GrantedDuringLease() bool { return c.script.holderAt(c.since, c) != nil }
