package diagnosis

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

//go:embed check.lua
var checkLua string

var checkScript = redis.NewScript(checkLua)

// rightsKey is the key on which Check tries the commands. No lock can have this key.
const rightsKey = "quorumlock:check" + transport.CounterSuffix

const replicaText = "is a replica, which loses locks that its master has not copied yet"

// A rightsTrial has the replies to the script that uses every command that locks need.
type rightsTrial struct {
	command             string // that has run the script
	withKey, withoutKey *redis.Cmd
}

func tryRights(ctx context.Context, pipe redis.Pipeliner, s *Config) []rightsTrial {
	keys, usesInfo := []string{s.prefix + rightsKey}, s.Rejoining != nil
	if s.keyless {
		keys = nil
	}
	return []rightsTrial{
		{"EVAL", checkScript.Eval(ctx, pipe, keys, usesInfo), checkScript.Eval(ctx, pipe, nil, usesInfo, rightsKey)},
		{"EVALSHA", checkScript.EvalSha(ctx, pipe, keys, usesInfo), checkScript.EvalSha(ctx, pipe, nil, usesInfo, rightsKey)},
	}
}

// keyOf returns the first key of a script that was sent. The key has the prefix of a hook that changes
// the arguments in place, as most hooks do.
func keyOf(script *redis.Cmd) string { return fmt.Sprint(script.Args()[3]) }

// withPrefix returns a copy of s with the prefix that a hook of the application gives each key, if the
// lack of that prefix may have caused a finding of m. Otherwise it returns nil.
func withPrefix(ctx context.Context, s Config, server *transport.Redis, m *MasterHealth) *Config {
	if cluster, ok := transport.Unwrap(server.Client()).(*redis.ClusterClient); ok {
		s.askPrefix = prefixOf(cluster)
	}
	concernsKeys := func(f Finding) bool {
		return f.Code == FindingUntriedRights || f.Code == FindingMissingRights || f.Code == FindingUnmarked
	}
	if s.askPrefix == nil || s.prefix != "" || m.find(concernsKeys) == nil {
		return nil
	}
	if s.prefix = s.askPrefix(ctx); s.prefix == "" {
		return nil
	}
	return &s
}

// prefixOf returns a function that finds out what the hooks of a client put before each key.
func prefixOf(hooked redis.UniversalClient) func(context.Context) string {
	return func(ctx context.Context) string {
		cmd := hooked.Eval(ctx, "return KEYS[1]", []string{rightsKey})
		key, err := cmd.Text()
		if err != nil {
			key = keyOf(cmd)
		}
		if prefix, ok := strings.CutSuffix(key, rightsKey); ok {
			return prefix
		}
		return ""
	}
}

// readRights adds a finding for missing rights. It returns an error if the master did not run the script for another reason.
func (m *MasterHealth) readRights(r *replies, s *Config) error {
	var missing, useful, refusals []string
	var reason error
	tried := false
	for _, run := range r.rights {
		answer, err := run.withKey.StringSlice()
		if transport.CauseOf(err) == transport.CauseNoRights { // the user may not run the command, or not use the key
			if answer, err = run.withoutKey.StringSlice(); err == nil {
				m.addFinding(FindingUntriedRights, "this user may not use the key %q, on which Check tries what locks need", keyOf(run.withKey))
			}
		}
		switch {
		case transport.CauseOf(err) == transport.CauseNoRights:
			missing, reason = append(missing, run.command), err
		case redis.HasErrorPrefix(err, "NOSCRIPT"): // the user may run EVALSHA, but EVAL could not load the script
		case err != nil:
			return m.findRefusal(err)
		default:
			tried, refusals = true, answer
		}
	}
	for i := 0; i+1 < len(refusals); i += 2 {
		switch command, err := refusals[i], errors.New(refusals[i+1]); {
		case m.findRefusal(err) == nil:
		case command == "MGET" || command == "PTTL":
			useful = append(useful, command)
		default:
			missing, reason = append(missing, command), err
		}
	}
	if len(useful) > 0 {
		m.addFinding(FindingFewRights, "this user may not run %s, so locks need more commands; %s",
			strings.Join(useful, ", "), m.howToAllow(commandRules(useful)))
	}
	if len(missing) == 0 {
		return nil
	}
	rule := commandRules(missing)
	if !tried { // the script did not run, so any other right may be missing too
		rule = "+eval +evalsha +get +mget +set +del +pexpire +pttl +time"
		if s.Rejoining != nil {
			rule += " +info"
		}
	}
	advice := m.howToAllow(rule)
	if strings.Contains(reason.Error(), "Unknown") {
		advice = "remove its rename-command from the server's configuration, or from the provider's parameter group"
	}
	m.addFinding(FindingMissingRights, "this user may not run %s, which locks need; %s (%w)", strings.Join(missing, ", "), advice, reason)
	return nil
}

// howToAllow returns the remedy for missing rights. A provider that hides CONFIG hides ACL SETUSER too.
func (m *MasterHealth) howToAllow(rules string) string {
	if m.Managed {
		return fmt.Sprintf("adding \"%s\" to the user's rights allows it", rules)
	}
	return fmt.Sprintf("\"ACL SETUSER <user> %s\" allows it", rules)
}

func commandRules(commands []string) string {
	return "+" + strings.ToLower(strings.Join(commands, " +"))
}

// readKeys adds a finding for keys that this user may not use.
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
		m.addFinding(FindingMissingRights, "this user may not use the keys %q; %s", denied, m.howToAllow(transport.KeyRules(denied...)))
	}
	return nil
}

// tryChannels adds a finding if this user cannot wake waiters, or cannot be woken. That needs a new connection and is only a warning, so
// tryChannels gives up when ctx ends.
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
		case redis.HasErrorPrefix(err, "unknown command"):
			m.addFinding(FindingNoChannels, "lacks a command that wakes waiters, so they get a free lock late (%w)", err)
		case transport.CauseOf(err) == transport.CauseNoRights && !transport.DeniesSelect(err):
			m.addFinding(FindingNoChannels, "this user may not use the channels that wake waiters, so they get a free lock late; "+
				"%s, with '&quorumlock:*' unless the user has all channels (%w)", m.howToAllow("+subscribe +publish"), err)
		}
	}
}

// findRefusal adds the finding for a command that the master refuses in its present state, to any user. It returns err if it has another
// reason.
func (m *MasterHealth) findRefusal(err error) error {
	switch transport.CauseOfText(err.Error()) {
	case transport.CauseOutOfMemory:
		m.addFinding(FindingOutOfMemory, "refuses new locks, since its memory is full: %w", err)
	case transport.CauseReplica:
		m.addFinding(FindingReplica, replicaText)
	case transport.CauseRefusesWrites:
		m.addFinding(FindingRefusesWrites, "refuses new locks: %w", err)
	default:
		return err
	}
	return nil
}
