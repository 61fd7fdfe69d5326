package filter

import (
	"fmt"
	"slices"
	"strings"
)

// waiterChannels begins the random name of the channel on which a client of package redlock waits.
const waiterChannels = "quorumlock:"

// A connection checks the commands of one client.
type connection struct {
	*Filter
	database string // of the run
	selected bool   // the connection uses that database
}

// apply returns what the master receives for a command. In place of a refused command, that is a script which only returns the error.
// So the error keeps its place among the replies, and the filter need not read them.
func (c *connection) apply(command []string) []string {
	passed, err := c.check(command)
	if err != nil {
		return []string{"eval", "return redis.error_reply(ARGV[1])", "0", err.Error()}
	}
	return passed
}

func (c *connection) check(command []string) ([]string, error) {
	name, args := nameOf(command), command[1:]
	switch name {
	case "select":
		if !slices.Equal(args, []string{c.database}) {
			return nil, refusal("database", strings.Join(args, " "))
		}
		c.selected = true
		return command, nil
	case "eval", "eval_ro", "evalsha", "evalsha_ro":
		return c.checkScript(name, args)
	case "script|load":
		return replaceArgs(command, c.guard), nil
	case "script|exists":
		return replaceArgs(command, c.guardedHash), nil
	}
	shape, ok := shapes[name]
	if !ok {
		return nil, refusal("command", name)
	}
	keys, channels := shape.split(args)
	for _, channel := range channels {
		if !c.owns(channel) && !strings.HasPrefix(channel, waiterChannels) {
			return nil, refusal("channel", channel)
		}
	}
	if len(keys) == 0 {
		return command, nil
	}
	return command, c.admit(keys)
}

// admit returns an error unless the keys belong to the run, and remembers them.
func (c *connection) admit(keys []string) error {
	if !c.selected {
		return refusal("database", "0")
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, key := range keys {
		if !c.owns(key) {
			return refusal("key", key)
		}
		c.keys[key] = true
	}
	return nil
}

func (f *Filter) owns(name string) bool { return strings.Contains(name, f.config.Lock) }

// refusalText has the code of a missing right, which clients know how to handle.
const refusalText = "NOPERM on existing masters the harness has no permissions for the "

func refusal(what, name string) error { return fmt.Errorf("%s%s %q", refusalText, what, name) }
