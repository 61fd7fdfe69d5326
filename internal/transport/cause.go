package transport

import (
	"errors"
	"strings"

	"github.com/redis/go-redis/v9"
)

// A Cause classifies a master's error. Error messages vary between server versions, so other code
// should call [CauseOf] rather than parse them.
type Cause uint8

const (
	// CauseUnknown is the cause of a nil or unrecognized error.
	CauseUnknown Cause = iota

	// CauseNoRights means that the user lacks ACL permission for a command, key or channel.
	CauseNoRights

	// CauseWrongPassword means that the user name or password is incorrect.
	CauseWrongPassword

	// CauseNoPassword means that the server requires a password but the client sent none.
	CauseNoPassword

	// CauseWrongType means that one of the lock's keys holds something other than a string.
	CauseWrongType

	// CauseBadCounter means that the counter key does not contain a valid counter.
	CauseBadCounter

	// CauseReplica means that the server is a replica.
	CauseReplica

	// CauseOutOfMemory means that the server has reached its maxmemory.
	CauseOutOfMemory

	// CauseRefusesWrites means that the server refuses writes for another reason, such as a full
	// disk.
	CauseRefusesWrites

	// CauseClosed means that the application has closed the go-redis client.
	CauseClosed

	// CauseCrossSlot means that the lock's keys map to different cluster hash slots.
	CauseCrossSlot
)

// codes maps error codes to causes. The code is the uppercase word at the start of an error
// message.
var codes = map[string]Cause{
	"NOPERM": CauseNoRights, "ACL": CauseNoRights,
	"WRONGPASS": CauseWrongPassword,
	"NOAUTH":    CauseNoPassword,
	"WRONGTYPE": CauseWrongType,
	"READONLY":  CauseReplica, "MASTERDOWN": CauseReplica,
	"CROSSSLOT": CauseCrossSlot,
	"OOM":       CauseOutOfMemory,
	"MISCONF":   CauseRefusesWrites, "NOREPLICAS": CauseRefusesWrites, "BUSY": CauseRefusesWrites,
	"CLUSTERDOWN": CauseRefusesWrites, "TRYAGAIN": CauseRefusesWrites,
}

// phrases identifies errors that carry only the generic ERR code.
var phrases = []struct {
	text  string
	cause Cause
}{
	{"user executing the script can't", CauseNoRights}, // up to Redis 7.0
	{"no permission", CauseNoRights},
	{"the fence counter is not", CauseBadCounter},
}

// CauseOf classifies an error from a master.
func CauseOf(err error) Cause {
	if errors.Is(err, redis.ErrClosed) {
		return CauseClosed
	}
	var answer redis.Error
	if err == nil || !errors.As(err, &answer) {
		return CauseUnknown
	}
	return CauseOfText(answer.Error())
}

// CauseOfText is like [CauseOf] but takes a server's error message, such as one received by a
// script.
func CauseOfText(text string) Cause {
	text = Redact(text) // echoed arguments could be mistaken for an error code
	// For errors raised inside a script, the server may put other text before the code.
	for word := range strings.FieldsSeq(text) {
		if cause, ok := codes[strings.TrimPrefix(word, "-")]; ok {
			return cause
		}
	}
	text = strings.ToLower(text)
	for _, phrase := range phrases {
		if strings.Contains(text, phrase.text) {
			return phrase.cause
		}
	}
	return CauseUnknown
}

// Redirects reports whether err is a cluster redirection (MOVED or ASK) to another node.
func Redirects(err error) bool {
	return redis.HasErrorPrefix(err, "MOVED ") || redis.HasErrorPrefix(err, "ASK ")
}

// isTransient reports whether a cluster temporarily refused a call because of a slot migration or
// failover. Such a call had no effect.
func (e *endpoint) isTransient(err error) bool {
	// A single-server client never follows redirections.
	redirected := e.single == nil && Redirects(err)
	awaitsFailover := errors.Is(err, redis.ErrClusterTopologyUnhealthy)
	return redirected ||
		awaitsFailover ||
		redis.HasErrorPrefix(err, "TRYAGAIN") ||
		redis.HasErrorPrefix(err, "CLUSTERDOWN")
}

// suggestsUnfit reports whether err warrants inspecting the master again. The error alone does not
// prove that the master is unsuitable for locking.
func suggestsUnfit(err error) bool {
	cause := CauseOf(err)
	unknownAnswer := cause == CauseUnknown && !noConnection(err)
	return cause == CauseReplica || cause == CauseNoRights || unknownAnswer
}

// DeniesKey reports whether a server refused a request because the user lacks permission for one of
// its keys.
func DeniesKey(err error) bool {
	return CauseOf(err) == CauseNoRights &&
		strings.Contains(err.Error(), "access") &&
		strings.Contains(err.Error(), " key")
}

// DeniesSelect reports whether a server refused a connection because the user lacks permission to
// SELECT a database.
func DeniesSelect(err error) bool {
	return CauseOf(err) == CauseNoRights && strings.Contains(err.Error(), "'select'")
}
