package filter

import (
	"fmt"
	"slices"
	"strings"
)

// waiterChannels is the prefix of the randomly named channels on which redlock clients wait.
const waiterChannels = "quorumlock:"

// A connection validates the commands from one client connection.
type connection struct {
	*Filter
	database string // the run's database
	selected bool   // whether the connection is using that database
}

// apply returns what to send to the master for command. A refused command is replaced by a script
// that just returns the error. This keeps the replies in order without the filter having to parse
// them.
func (c *connection) apply(command []string) []string {
	passed, err := c.check(command)
	if err != nil {
		return []string{"eval", "return redis.error_reply(ARGV[1])", "0", err.Error()}
	}
	return passed
}

// check returns the command to forward to the master, with any script replaced by its guarded
// version. It returns an error if the filter refuses the command. It also records the command's
// keys, its script and any database selection.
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

// admit records keys for later cleanup. It returns an error if any does not belong to the run, or
// if the connection has not selected the run's database.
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

// refusalText uses the error code for a missing ACL permission, which clients know how to handle.
const refusalText = "NOPERM on existing masters the harness has no permissions for the "

func refusal(what, name string) error { return fmt.Errorf("%s%s %q", refusalText, what, name) }
