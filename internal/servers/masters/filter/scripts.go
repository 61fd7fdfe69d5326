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

// guardText is identical across runs, so that the master's script cache does not keep growing.
var guardText = strings.NewReplacer(
	"$SHAPES", shapesText, "$REFUSAL", refusalText, "$CHANNELS", waiterChannels, "$UNDECLARED", undeclaredSuffix,
).Replace(guardLua)

// noScript is a hash that matches no script. The master replies NOSCRIPT, which prompts the client
// to send the source.
const noScript = "0000000000000000000000000000000000000000"

// checkKey is the scratch key used by redlock.Client.Check. It is normally shared by all clients,
// so the filter substitutes a key private to the run.
const checkKey = "quorumlock:check:fence"

var errKeyCount = errors.New("ERR the script's key count is missing or wrong")

// checkScript validates a script call's declared keys and rewrites it to call the guarded script.
func (c *connection) checkScript(name string, args []string) ([]string, error) {
	if len(args) < 2 {
		return nil, errKeyCount
	}
	script, rest := args[0], args[2:]
	count, err := strconv.Atoi(args[1])
	if err != nil || count < 0 || count > len(rest) {
		return nil, errKeyCount
	}
	keys := rest[:count] // aliases args, so the substitution below reaches the master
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
	// guard.lua takes the lock name from the last argument.
	return slices.Concat([]string{name, script}, args[1:], []string{c.config.Lock}), nil
}

// guard prepends guard.lua to script and records the resulting hash.
func (f *Filter) guard(script string) string {
	guarded := guardText + script
	if strings.HasPrefix(script, "#!") { // the shebang and its flags must stay on the first line
		guarded = strings.Replace(script, "\n", "\n"+guardText, 1)
	}
	hash := redis.NewScript(guarded).Hash()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.hashes[redis.NewScript(script).Hash()] = hash
	f.hashes[hash] = hash // SCRIPT LOAD returns this one
	return guarded
}

// guardedHash maps a script's hash to the hash of its guarded version. Scripts that were not loaded
// through the filter, such as those of the master's owner, appear not to exist.
func (f *Filter) guardedHash(hash string) string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return cmp.Or(f.hashes[strings.ToLower(hash)], noScript)
}

// replaceArgs applies replace to each argument after the subcommand, in place.
func replaceArgs(command []string, replace func(string) string) []string {
	for i := 2; i < len(command); i++ {
		command[i] = replace(command[i])
	}
	return command
}
