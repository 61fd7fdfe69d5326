package diagnosis

import (
	"regexp"
	"strings"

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
		m.addFinding(FindingMissingRights, "this user may not read %q, which strict mode needs; "+
			"\"ACL SETUSER <user> ~quorumlock:*\" allows it (%w)", transport.MarkerKey, err)
	case err == nil || m.findRefusal(err) != nil:
		m.addFinding(FindingUnmarked, "%w", transport.ErrUnmarked)
	}
	return nil
}
