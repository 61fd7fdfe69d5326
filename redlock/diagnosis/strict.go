package diagnosis

import (
	"context"
	"regexp"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

// markerScript reads KEYS[1], or else the key ARGV[1]. For the latter, it asks for the right first, because a denial would appear in ACL LOG.
const markerScript = `if ARGV[1] and redis.acl_check_cmd and not redis.acl_check_cmd('GET', ARGV[1]) then return {} end
return {redis.call('GET', KEYS[1] or ARGV[1]) or ''}`

// askMarker declares the marker as a key if the client needs it, because a hook may change the keys.
func askMarker(ctx context.Context, pipe redis.Pipeliner, s *Config) *redis.Cmd {
	if s.Strict && !s.keyless {
		return pipe.Eval(ctx, markerScript, []string{s.prefix + transport.MarkerKey})
	}
	return pipe.Eval(ctx, markerScript, nil, s.prefix+transport.MarkerKey)
}

var completeMarker = regexp.MustCompile(`^([[:xdigit:]]+) \d+$`)

// MarkerID returns the id in the value of [transport.MarkerKey], or "" if the value is not a complete marker.
func MarkerID(value string) string {
	if parts := completeMarker.FindStringSubmatch(value); parts != nil {
		return parts[1]
	}
	return ""
}

// readMarker adds a finding if only one of the client and the master is set up for strict mode.
func (m *MasterHealth) readMarker(r *replies, s *Config) error {
	reply, err := r.marker.StringSlice()
	m.Marker = MarkerID(strings.Join(reply, ""))
	switch {
	case err != nil && !transport.IsAnswer(err):
		return err
	case !s.Strict && m.Marker != "":
		m.addFinding(FindingNotStrict, "is initialized for strict mode, which protects locks only if all clients use it")
	case !s.Strict || m.Marker != "":
	case transport.CauseOf(err) == transport.CauseNoRights:
		m.addFinding(FindingMissingRights, "this user may not read %q, which strict mode needs; %s (%w)",
			transport.MarkerKey, m.howToAllow("~quorumlock:*"), err)
	case err == nil || m.findRefusal(err) != nil:
		m.addFinding(FindingUnmarked, "%w", transport.ErrUnmarked)
	}
	return nil
}
