package filter

import (
	"cmp"
	_ "embed"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/redis/go-redis/v9"
)

//go:embed guard.lua
var guardLua string

// guardText is the same in every run, so that the master's cache of scripts does not grow.
var guardText = strings.NewReplacer(
	"$SHAPES", shapesText, "$REFUSAL", refusalText, "$CHANNELS", waiterChannels, "$UNDECLARED", undeclaredSuffix,
).Replace(guardLua)

// noScript is the hash of no script. The master replies NOSCRIPT, and the client then sends the text.
const noScript = "0000000000000000000000000000000000000000"

// checkKey is the key on which redlock.Client.Check tries its commands. All clients share it, so the run gets one of its own.
const checkKey = "quorumlock:check:fence"

var errKeyCount = errors.New("ERR the script's number of keys is missing or wrong")

// checkScript checks the declared keys of a script call, and returns the call of the guarded script.
func (c *connection) checkScript(name string, args []string) ([]string, error) {
	if len(args) < 2 {
		return nil, errKeyCount
	}
	script, rest := args[0], args[2:]
	count, err := strconv.Atoi(args[1])
	if err != nil || count < 0 || count > len(rest) {
		return nil, errKeyCount
	}
	keys := rest[:count]
	if i := slices.Index(keys, checkKey); i >= 0 {
		keys[i] = c.config.Lock + ":" + checkKey
	}
	if err := c.admit(keys); err != nil {
		return nil, err
	}
	if strings.HasPrefix(name, "evalsha") {
		script = c.guardedHash(script)
	} else {
		script = c.guard(script)
	}
	return slices.Concat([]string{name, script}, args[1:], []string{c.config.Lock}), nil
}

// guard puts guard.lua before a script.
func (f *Filter) guard(script string) string {
	guarded := guardText + script
	if strings.HasPrefix(script, "#!") { // its flags must stay in the first line
		guarded = strings.Replace(script, "\n", "\n"+guardText, 1)
	}
	hash := redis.NewScript(guarded).Hash()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.hashes[redis.NewScript(script).Hash()] = hash
	f.hashes[hash] = hash // SCRIPT LOAD returns this one
	return guarded
}

// guardedHash returns the hash of the guarded script. Scripts that have not passed the filter, such as the owner's, do not exist.
func (f *Filter) guardedHash(hash string) string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return cmp.Or(f.hashes[strings.ToLower(hash)], noScript)
}

// replaceArgs replaces each argument of a subcommand.
func replaceArgs(command []string, replace func(string) string) []string {
	for i := 2; i < len(command); i++ {
		command[i] = replace(command[i])
	}
	return command
}
