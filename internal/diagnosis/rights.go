package diagnosis

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/internal/transport"
)

//go:embed check.lua
var checkLua string

var checkScript = redis.NewScript(checkLua)

// testKey is the key that Check runs commands against. It cannot collide with a lock's key.
const testKey = "quorumlock:check" + transport.CounterSuffix

const replicaText = "is a replica, so it may be missing locks that its master has not replicated yet"

// A permissionCheck holds the replies to checkScript, which tries every command required for
// locking.
type permissionCheck struct {
	command             string // command used to run the script
	withKey, withoutKey *redis.Cmd
}

// tryCommands queues checkScript on pipe, using both EVAL and EVALSHA.
func tryCommands(ctx context.Context, pipe redis.Pipeliner, s *Config) []permissionCheck {
	keys := []string{s.prefix + testKey}
	usesInfo := s.Rejoining != nil
	if s.keyless {
		keys = nil
	}
	return []permissionCheck{
		{
			command:    "EVAL",
			withKey:    checkScript.Eval(ctx, pipe, keys, usesInfo),
			withoutKey: checkScript.Eval(ctx, pipe, nil, usesInfo, testKey),
		},
		{
			command:    "EVALSHA",
			withKey:    checkScript.EvalSha(ctx, pipe, keys, usesInfo),
			withoutKey: checkScript.EvalSha(ctx, pipe, nil, usesInfo, testKey),
		},
	}
}

// keyOf returns the first key of a script command that has been sent. It includes any prefix added
// by a hook that modifies arguments in place, as most hooks do. The key follows the command name,
// the script and the number of keys.
func keyOf(script *redis.Cmd) string { return fmt.Sprint(script.Args()[3]) }

// withPrefix returns a copy of s that uses the key prefix added by the application's hooks, if
// omitting the prefix may have caused one of m's findings. Otherwise it returns nil.
func withPrefix(ctx context.Context, s Config, server *transport.Redis, m *MasterHealth) *Config {
	if cluster, ok := transport.Unwrap(server.Client()).(*redis.ClusterClient); ok {
		s.askPrefix = prefixOf(cluster)
	}
	concernsKeys := func(f Finding) bool {
		return f.Code == FindingUntriedRights || f.Code == FindingMissingRights
	}
	if s.askPrefix == nil || s.prefix != "" || m.find(concernsKeys) == nil {
		return nil
	}
	if s.prefix = s.askPrefix(ctx); s.prefix == "" {
		return nil
	}
	return &s
}

// prefixOf returns a function that discovers the prefix that a client's hooks add to keys.
func prefixOf(hooked redis.UniversalClient) func(context.Context) string {
	return func(ctx context.Context) string {
		cmd := hooked.Eval(ctx, "return KEYS[1]", []string{testKey})
		key, err := cmd.Text()
		if err != nil {
			key = keyOf(cmd)
		}
		if prefix, ok := strings.CutSuffix(key, testKey); ok {
			return prefix
		}
		return ""
	}
}

// readPermissions adds findings for missing ACL permissions, for unavailable commands, and for a
// master that refuses writes. It returns an error if the script failed to run for any other reason.
func (m *MasterHealth) readPermissions(r *replies, s *Config) error {
	var missing, optional, renamed, renamedOptional, refusals []string
	var reason, unknown error
	tried := false
	for _, run := range r.permissions {
		answer, err := run.withKey.StringSlice()
		if transport.CauseOf(err) == transport.CauseNoRights { // the command or the key was denied
			if answer, err = run.withoutKey.StringSlice(); err == nil {
				m.addFinding(FindingUntriedRights,
					"this user lacks permission to use the key %q, which Check uses to test the locking commands", keyOf(run.withKey))
			}
		}
		switch {
		case transport.CauseOf(err) == transport.CauseNoRights:
			missing = append(missing, run.command)
			reason = err
		case redis.HasErrorPrefix(err, "NOSCRIPT"): // EVALSHA is allowed, but EVAL loaded no script
		case err != nil:
			return m.findRefusal(err)
		default:
			tried, refusals = true, answer
		}
	}
	for i := 0; i+1 < len(refusals); i += 2 {
		command, err := refusals[i], errors.New(refusals[i+1])
		isOptional := command == "MGET" || command == "PTTL"
		isDenied := transport.CauseOfText(err.Error()) == transport.CauseNoRights
		switch {
		case command == "evictions": // the client then reads the count only once a second
			m.showsEvictions = false
		case m.findRefusal(err) == nil: // not a permission problem; findRefusal added a finding
		case isUnknownCommand(err) && isOptional:
			renamedOptional, unknown = append(renamedOptional, command), err
		case isUnknownCommand(err):
			renamed, unknown = append(renamed, command), err
		case !isDenied && isOptional:
			m.addRefused(FindingFewRights, command+" in scripts", "so locking takes extra commands", err)
		case !isDenied:
			m.addRefused(FindingMissingRights, command+" in scripts", "which locks need", err)
		case isOptional:
			optional = append(optional, command)
		default:
			missing, reason = append(missing, command), err
		}
	}
	if len(renamedOptional) > 0 {
		m.addRenamed(FindingFewRights, strings.Join(renamedOptional, ", "), "so locking takes extra commands", unknown)
	}
	if len(renamed) > 0 {
		m.addRenamed(FindingMissingRights, strings.Join(renamed, ", "), "which locks need", unknown)
	}
	if len(optional) > 0 {
		m.addFinding(FindingFewRights, "this user cannot run %s, so locking takes extra commands; %s",
			strings.Join(optional, ", "), m.howToAllow(commandRules(optional)))
	}
	if len(missing) == 0 {
		return nil
	}
	rule := commandRules(missing)
	if !tried { // the script never ran, so other permissions may be missing too
		rule = "+eval +evalsha +get +mget +set +del +pexpire +pttl +time"
		if s.Rejoining != nil {
			rule += " +info"
		}
	}
	m.addFinding(FindingMissingRights, "this user cannot run %s, which locks need; %s (%w)",
		strings.Join(missing, ", "), m.howToAllow(rule), reason)
	return nil
}

// unknownCommand matches a server's reply to a command that it lacks. The wording is different
// inside a script, where it also depends on the version.
var unknownCommand = regexp.MustCompile(`(?i)unknown (\w+ )?command`)

func isUnknownCommand(err error) bool { return err != nil && unknownCommand.MatchString(err.Error()) }

// deniesDatabase reports whether err comes from an ACL that limits databases, as in Valkey 9.1.
func deniesDatabase(err error) bool {
	return transport.CauseOf(err) == transport.CauseNoRights && strings.Contains(err.Error(), "access database")
}

// howToAllow returns advice on granting the given ACL rules. Providers that hide CONFIG also hide
// ACL SETUSER.
func (m *MasterHealth) howToAllow(rules string) string {
	if m.Managed {
		return fmt.Sprintf("to grant access, add \"%s\" to the user's ACL permissions", rules)
	}
	return fmt.Sprintf("to grant access, run \"ACL SETUSER <user> %s\"", rules)
}

func commandRules(commands []string) string {
	return "+" + strings.ToLower(strings.Join(commands, " +"))
}

// readKeys adds a finding for any keys that the user may not access.
func (m *MasterHealth) readKeys(r *replies, _ *Config) error {
	var denied []string
	for _, cmd := range r.keys {
		if err := cmd.Err(); transport.DeniesKey(err) {
			denied = append(denied, keyOf(cmd))
		} else if err != nil && !transport.IsAnswer(err) {
			return err
		}
	}
	if len(denied) > 0 {
		m.addUnredacted(FindingMissingRights, fmt.Errorf("this user lacks permission to use the keys %q; %s",
			denied, m.howToAllow(transport.KeyRules(denied...))))
	}
	return nil
}

// tryChannels adds a finding if the user cannot publish or subscribe to the channels that wake
// waiters. The test needs a new connection and can only produce a warning, so it is abandoned when
// ctx is done.
func tryChannels(ctx context.Context, m *MasterHealth, client redis.UniversalClient, timeout MasterTimeout) {
	const channel = "quorumlock:check"
	result := make(chan error, 1)
	go func() {
		err := client.Publish(ctx, channel, "").Err()
		if err == nil {
			subscription := client.Subscribe(ctx, channel)
			_, err = subscription.ReceiveTimeout(ctx, timeout.answer())
			subscription.Close()
		}
		result <- err
	}()
	select {
	case <-ctx.Done():
	case err := <-result:
		switch {
		case isUnknownCommand(err):
			m.addRenamed(FindingNoChannels, "a command that wakes waiters", "so waiters are slow to notice a free lock", err)
		case transport.CauseOf(err) == transport.CauseNoRights && !transport.DeniesSelect(err):
			m.addFinding(FindingNoChannels, "this user lacks permission to use the channels that wake waiters, so waiters are slow to notice a free lock; "+
				"%s, with '&quorumlock:*' unless the user has all channels (%w)",
				m.howToAllow("+subscribe +publish"), err)
		}
	}
}

// findRefusal adds a finding and returns nil if err means that the master, in its current state,
// would refuse the command for any user. Otherwise it returns err.
func (m *MasterHealth) findRefusal(err error) error {
	switch transport.CauseOfText(err.Error()) {
	case transport.CauseOutOfMemory:
		m.addFinding(FindingOutOfMemory, "refuses new locks because its memory is full: %w", err)
	case transport.CauseReplica:
		m.addFinding(FindingReplica, replicaText)
	case transport.CauseRefusesWrites:
		m.addFinding(FindingRefusesWrites, "refuses new locks: %w", err)
	default:
		return err
	}
	return nil
}
