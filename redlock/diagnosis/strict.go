package diagnosis

import (
	"context"
	"regexp"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

// markerScript reads KEYS[1] or, if no key is declared, the key named by ARGV[1]. In the latter
// case it checks for permission first, because a denial would appear in ACL LOG.
const markerScript = `if ARGV[1] and redis.acl_check_cmd and not redis.acl_check_cmd('GET', ARGV[1]) then return {} end
return {redis.call('GET', KEYS[1] or ARGV[1]) or ''}`

// askMarker queues a read of the strict mode marker. In strict mode, the marker is passed as a
// declared key, because hooks may rewrite keys. The exception is a keyless inspection, whose shard
// may not own that key.
func askMarker(ctx context.Context, pipe redis.Pipeliner, s *Config) *redis.Cmd {
	if s.Strict && !s.keyless {
		return pipe.Eval(ctx, markerScript, []string{s.prefix + transport.MarkerKey})
	}
	return pipe.Eval(ctx, markerScript, nil, s.prefix+transport.MarkerKey)
}

var completeMarker = regexp.MustCompile(`^([[:xdigit:]]+) \d+$`)

// MarkerID extracts the ID from a value stored at [transport.MarkerKey]. It returns "" if the value
// is not a complete marker.
func MarkerID(value string) string {
	if parts := completeMarker.FindStringSubmatch(value); parts != nil {
		return parts[1]
	}
	return ""
}

// readMarker adds a finding if the client is set up for strict mode and the master is not, or vice
// versa. In strict mode, it also adds one if the master refuses to read the marker.
func (m *MasterHealth) readMarker(r *replies, s *Config) error {
	reply, err := r.marker.StringSlice()
	m.Marker = MarkerID(strings.Join(reply, "")) // reply has at most one element, and none on error
	switch {
	case err != nil && !transport.IsAnswer(err):
		return err
	case !s.Strict && m.Marker != "":
		m.addFinding(FindingNotStrict, "is initialized for strict mode, which protects locks only if all clients use it")
	case !s.Strict || m.Marker != "": // the client and the master agree
	case transport.CauseOf(err) == transport.CauseNoRights:
		m.addFinding(FindingMissingRights, "this user lacks permission to read %q, which strict mode needs; %s (%w)",
			transport.MarkerKey, m.howToAllow("~quorumlock:*"), err)
	case err == nil || m.findRefusal(err) != nil:
		// The marker is missing, or the read failed and findRefusal added no finding to explain
		// why.
		m.addFinding(FindingUnmarked, "%w", transport.ErrUnmarked)
	}
	return nil
}
