package diagnosis

import (
	"context"
	"errors"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/internal/failover"
	"github.com/quorumlock/quorumlock/internal/transport"
)

// findSentinel adds a finding if err is related to Sentinel: either the master's address is really
// a Sentinel's, or the Sentinels do not lead to a master that accepts the client. It returns false
// for any other error.
func findSentinel(ctx context.Context, m *MasterHealth, client redis.UniversalClient, err error, timeout MasterTimeout) bool {
	single, ok := client.(*redis.Client)
	if !ok {
		return false
	}
	asking, cancel := context.WithTimeout(ctx, timeout.answer())
	defer cancel()
	found, ok := errors.AsType[*failover.Error](err)
	if !ok {
		found = failover.Recognize(asking, single, err)
	}
	switch {
	case found == nil && failover.IsGroup(single.Options()) && classifyConnError(ctx, nil, err, timeout) == FindingLogin:
		m.addFinding(FindingLogin, "the master rejected the credentials; %s (%w)", failover.Logins, err)
	case found == nil:
		return false
	case found.Mistake:
		m.addFinding(FindingSentinel, "%w", found)
	case transport.CauseOf(found) == transport.CauseNoRights:
		m.addFinding(FindingMissingRights, "%w", found)
	default:
		// Passing a nil client avoids dialing again.
		m.addFinding(classifyConnError(ctx, nil, err, timeout), "%w", found)
	}
	return true
}
