package diagnosis

import (
	"context"
	"regexp"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

// markerScript reads the key ARGV[1]. Unless ARGV[2] is 1, it asks for the right first, because a denial would appear in ACL LOG.
const markerScript = `if ARGV[2] ~= '1' and redis.acl_check_cmd and not redis.acl_check_cmd('GET', ARGV[1]) then return {} end
return {redis.call('GET', ARGV[1]) or ''}`

var completeMarker = regexp.MustCompile(`^([[:xdigit:]]+) \d+$`)

// MarkerID returns the id in the value of [transport.MarkerKey], or "" if the value is not a complete marker.
func MarkerID(value string) string {
	if parts := completeMarker.FindStringSubmatch(value); parts != nil {
		return parts[1]
	}
	return ""
}

// readMarker adds a finding if only one of the client and the master is set up for strict mode.
func (m *MasterHealth) readMarker(ctx context.Context, client redis.UniversalClient, s *Config) error {
	reply, err := client.Eval(ctx, markerScript, nil, transport.MarkerKey, s.Strict).StringSlice()
	m.Marker = MarkerID(strings.Join(reply, ""))
	switch {
	case err != nil && !transport.IsAnswer(err):
		return err
	case !s.Strict && m.Marker != "":
		m.addFinding(FindingNotStrict, "is initialized for strict mode, which protects locks only if all clients use it")
	case !s.Strict || m.Marker != "":
	case transport.CauseOf(err) == transport.CauseNoRights:
		m.addFinding(FindingMissingRights, "this user may not read %q, which strict mode needs; "+
			"\"ACL SETUSER <user> ~quorumlock:*\" allows it (%w)", transport.MarkerKey, err)
	case err == nil || m.findRefusal(err) != nil:
		m.addFinding(FindingUnmarked, "%w", transport.ErrUnmarked)
	}
	return nil
}

// findCopies adds a finding for each master that has the marker of an earlier one.
func (h *Health) findCopies() {
	for i := range h.Masters {
		m := &h.Masters[i]
		j := slices.IndexFunc(h.Masters[:i], func(other MasterHealth) bool { return other.Marker == m.Marker })
		if m.Marker != "" && j >= 0 && (!m.hasRunID() || m.RunID != h.Masters[j].RunID) {
			m.addFinding(FindingCopiedMarker, "has a copy of the data of %s (master %d)", h.Masters[j].Node, j+1)
		}
	}
}
