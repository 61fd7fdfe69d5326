package diagnosis

import (
	"errors"
	"fmt"
	"slices"

	"github.com/quorumlock/quorumlock/internal/dial"
	"github.com/quorumlock/quorumlock/internal/misconfig"
	"github.com/quorumlock/quorumlock/internal/transport"
)

// A Finding is a problem that [Examine] found with one master or with the masters as a whole. Its
// message is meant for humans; programs must use Code.
type Finding struct {
	Code FindingCode
	Err  error // describes the problem
}

// Error returns the message of f.Err.
func (f Finding) Error() string { return f.Err.Error() }

// Unwrap returns f.Err.
func (f Finding) Unwrap() error { return f.Err }

// Severity describes how a [Finding] affects locking.
type Severity string

// Severities, from most to least severe.
const (
	Unfit       Severity = "unfit"       // the master must not be used until an operator fixes it
	Unavailable Severity = "unavailable" // the master cannot grant locks now; the rest may suffice
	Warning     Severity = "warning"     // locking works, but an operator should be aware
)

// A FindingCode identifies a kind of problem. Codes are stable, whereas messages may change.
type FindingCode string

// Codes with severity [Unfit].
const (
	// FindingSameServer means that the same server is listed twice.
	FindingSameServer FindingCode = "same-server"
	// FindingReplica means that the server is a replica.
	FindingReplica FindingCode = "replica"
	// FindingOldVersion means that the server's version is not supported.
	FindingOldVersion FindingCode = "old-version"
	// FindingMissingRights means that the Redis user may not run a command required for locking.
	FindingMissingRights FindingCode = "missing-rights"
	// FindingNoScripts means that the server does not run Lua scripts.
	FindingNoScripts FindingCode = "no-scripts"
	// FindingClusterNode means that the server is one of several shards in a cluster.
	FindingClusterNode FindingCode = "cluster-node"
	// FindingSeveralServers means that the master's address leads to more than one server.
	FindingSeveralServers FindingCode = "several-servers"
	// FindingSentinel means that the server is a Sentinel, or that the Sentinels do not recognize
	// the URL's master_name.
	FindingSentinel FindingCode = "sentinel"
)

// Codes with severity [Unavailable].
const (
	// FindingRefused means that no server is listening at the master's address.
	FindingRefused FindingCode = "connection-refused"
	// FindingUnknownHost means that the master's host name does not resolve.
	FindingUnknownHost FindingCode = "unknown-host"
	// FindingNoAnswer means that the master did not reply in time.
	FindingNoAnswer FindingCode = "no-answer"
	// FindingExpectsTLS means that the master requires TLS but the client did not use it.
	FindingExpectsTLS FindingCode = "expects-tls"
	// FindingExpectsNoTLS means that the client used TLS but the master does not.
	FindingExpectsNoTLS FindingCode = "expects-no-tls"
	// FindingCertificate means that one side rejected the other's certificate.
	FindingCertificate FindingCode = "certificate"
	// FindingLogin means that the username or password is missing or wrong.
	FindingLogin FindingCode = "login"
	// FindingLoading means that the master is still loading its data.
	FindingLoading FindingCode = "loading"
	// FindingUnreachable means that there is no usable connection for some other reason.
	FindingUnreachable FindingCode = "unreachable"
	// FindingOutOfMemory means that the master refuses writes because it has reached maxmemory.
	FindingOutOfMemory FindingCode = "out-of-memory"
	// FindingRefusesWrites means that the master refuses writes for some other reason, such as a
	// full disk.
	FindingRefusesWrites FindingCode = "refuses-writes"
	// FindingRejoining means that the master restarted recently; see redlock.WithRejoinDelay.
	FindingRejoining FindingCode = "rejoining"
	// FindingBadKey means that one of a checked lock's keys holds unrelated data or has no expiry.
	FindingBadKey FindingCode = "bad-key"
)

// Codes with severity [Warning].
const (
	// FindingEviction means that the master may evict locks.
	FindingEviction FindingCode = "eviction"
	// FindingNoPersistence means that the master loses its data on restart.
	FindingNoPersistence FindingCode = "no-persistence"
	// FindingLateSync means that the master loses its latest writes in a power failure.
	FindingLateSync FindingCode = "late-sync"
	// FindingClock means that the master's clock differs from the local clock.
	FindingClock FindingCode = "clock"
	// FindingRestarted means that the master started less than a TTL ago and does not sync every
	// write to disk, so it may have lost locks that are still held.
	FindingRestarted FindingCode = "restarted"
	// FindingNoInfo means that the Redis user may not run INFO.
	FindingNoInfo FindingCode = "no-info"
	// FindingNoConfig means that the Redis user may not run CONFIG GET, or that the server hides
	// its settings.
	FindingNoConfig FindingCode = "no-config"
	// FindingUntriedRights means that the Redis user may not access the key that Check uses to test
	// commands.
	FindingUntriedRights FindingCode = "untried-rights"
	// FindingUntriedAddress means that Check could not determine whether the master's address leads
	// to more than one server.
	FindingUntriedAddress FindingCode = "untried-address"
	// FindingNoRewriteSync means that the master loses its latest writes if power fails during an
	// AOF rewrite.
	FindingNoRewriteSync FindingCode = "no-rewrite-sync"
	// FindingNoRunID means that the master has no run_id, so it gets two votes if listed twice.
	FindingNoRunID FindingCode = "no-run-id"
	// FindingNoChannels means that the Redis user may not use the channels that wake waiters.
	FindingNoChannels FindingCode = "no-channels"
	// FindingFewRights means that the Redis user may not run MGET or PTTL, so locking takes more
	// commands.
	FindingFewRights FindingCode = "few-rights"
	// FindingClusterMode means that the master is a node in a cluster that may have several shards.
	FindingClusterMode FindingCode = "cluster-mode"
	// FindingMoved means that the master's address now leads to a different server from the one
	// this client is connected to.
	FindingMoved FindingCode = "moved"
	// FindingOtherType means that a checked lock's key holds an expiring value of another type.
	FindingOtherType FindingCode = "other-type"
	// FindingFailover means that the master's Sentinel group has a defect that could prevent a
	// failover or produce two masters.
	FindingFailover FindingCode = "failover"
	// FindingNoMinReplicas means that the master of a Sentinel group keeps granting locks even when
	// partitioned from the group.
	FindingNoMinReplicas FindingCode = "no-min-replicas"
	// FindingUntriedFailover means that it is unknown whether the Sentinel group can fail over.
	FindingUntriedFailover FindingCode = "untried-failover"
	// FindingNoSpare means that no lock can be acquired if any one master fails. It applies to the
	// masters as a whole.
	FindingNoSpare FindingCode = "no-spare"
	// FindingOtherList means that a client with different masters or a different quorum can acquire
	// the same lock. It applies to the masters as a whole.
	FindingOtherList FindingCode = "other-list"
)

// Severity returns the severity of findings with code c.
func (c FindingCode) Severity() Severity {
	switch c {
	case FindingSameServer, FindingReplica, FindingOldVersion, FindingMissingRights,
		FindingNoScripts, FindingClusterNode, FindingSeveralServers,
		FindingSentinel:
		return Unfit
	case FindingRefused, FindingUnknownHost, FindingNoAnswer, FindingExpectsTLS,
		FindingExpectsNoTLS, FindingCertificate, FindingLogin, FindingLoading, FindingUnreachable,
		FindingOutOfMemory, FindingRefusesWrites, FindingRejoining, FindingBadKey:
		return Unavailable
	}
	return Warning
}

// FaultsList reports whether c indicates that the master list misrepresents the actual servers, in
// which case two clients' quorums may have no server in common. A master that is unfit for any
// other reason merely loses its vote.
func (c FindingCode) FaultsList() bool {
	return c == FindingSameServer || c == FindingSeveralServers
}

// addFinding adds a finding unless m already has one with the same code. A finding from addRenamed
// or addRefused does not count, because its remedy is different.
func (m *MasterHealth) addFinding(code FindingCode, format string, args ...any) {
	m.addUnredacted(code, m.errorf(format, args...))
}

// addUnredacted is like addFinding, for an error that is known to contain no secret.
func (m *MasterHealth) addUnredacted(code FindingCode, err error) {
	isSame := func(f Finding) bool {
		hasOwnRemedy := errors.Is(f, misconfig.ErrRenamedCommand) || errors.Is(f, misconfig.ErrRefusedCommand)
		return f.Code == code && !hasOwnRemedy
	}
	if !slices.ContainsFunc(m.Findings, isSame) {
		m.Findings = append(m.Findings, Finding{code, err})
	}
}

// addRenamed adds a finding about commands that the server does not know, which no ACL permission
// can bring back. effect continues the sentence after the commands, and reply is the server's error.
func (m *MasterHealth) addRenamed(code FindingCode, commands, effect string, reply error) {
	err := m.errorf("has renamed or disabled %s, %s; remove the matching rename-command from the server's configuration, "+
		"or from the provider's parameter group (%w)", commands, effect, reply)
	m.Findings = append(m.Findings, Finding{code, misconfig.WithCause(err, misconfig.ErrRenamedCommand)})
}

// addRefused is like addRenamed, for commands that the server knows but refuses regardless of the
// user's permissions. For example, some providers forbid TIME in scripts.
func (m *MasterHealth) addRefused(code FindingCode, commands, effect string, reply error) {
	err := m.errorf("refuses %s, %s (%w)", commands, effect, reply)
	m.Findings = append(m.Findings, Finding{code, misconfig.WithCause(err, misconfig.ErrRefusedCommand)})
}

// errorf formats the error of a finding, without secrets and without the master's address.
func (m *MasterHealth) errorf(format string, args ...any) error {
	return transport.RedactError(dial.WithoutAddress(fmt.Errorf(format, args...), m.Node))
}

// summarize sets Errors from the findings.
func (m *MasterHealth) summarize() {
	findings := m.Findings
	m.Findings = nil
	for _, f := range findings {
		m.Add(f)
	}
}

// Add appends f to Findings and, unless it is only a warning, to Errors.
func (m *MasterHealth) Add(f Finding) {
	m.Findings = append(m.Findings, f)
	if f.Code.Severity() != Warning {
		m.Errors = append(m.Errors, f)
	}
}
