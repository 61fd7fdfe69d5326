package transport

import (
	"errors"
	"strings"

	"github.com/redis/go-redis/v9"
)

// A Cause classifies a master's error. Servers send errors as texts that differ between versions,
// so other code asks [CauseOf] and does not read the texts.
type Cause uint8

const (
	// CauseUnknown stands for no error, and for every error that has none of the other causes.
	CauseUnknown Cause = iota

	// CauseNoRights means that the user may not use a command, a key or a channel.
	CauseNoRights

	// CauseWrongPassword means that the user name or the password is wrong.
	CauseWrongPassword

	// CauseNoPassword means that the server demands a password, and the client has sent none.
	CauseNoPassword

	// CauseWrongType means that a key of the lock has data of another type than a string.
	CauseWrongType

	// CauseBadCounter means that the key of the counter has a text that is not a valid counter.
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

	// CauseCrossSlot means that the keys of the lock are in different hash slots of a cluster.
	CauseCrossSlot
)

// codes maps the code of an error to its cause. The code is the word in capitals with which the
// error begins.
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

// phrases identify the errors that have only the general code ERR.
var phrases = []struct {
	text  string
	cause Cause
}{
	{"user executing the script can't", CauseNoRights}, // up to Redis 7.0
	{"no permission", CauseNoRights},
	{"the fence counter is not", CauseBadCounter},
}

// CauseOf returns the kind of a master's error.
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

// CauseOfText works like [CauseOf], but takes the text of a server's error, such as a script
// receives.
func CauseOfText(text string) Cause {
	text = Redact(text) // the arguments that a server repeats may be any word
	// Inside a script, a server may put its own words before the code.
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

// Redirects reports whether a node of a cluster has answered that another node has the key.
func Redirects(err error) bool {
	return redis.HasErrorPrefix(err, "MOVED ") || redis.HasErrorPrefix(err, "ASK ")
}

// inTransit reports whether a cluster has refused a call for the moment, because the cluster is
// moving the hash slot or choosing another server for it. Such a call has changed nothing.
func (e *endpoint) inTransit(err error) bool {
	redirected := e.single == nil && Redirects(err) // a client of one server never follows a redirection
	awaitsFailover := errors.Is(err, redis.ErrClusterTopologyUnhealthy)
	return redirected || awaitsFailover || redis.HasErrorPrefix(err, "TRYAGAIN") || redis.HasErrorPrefix(err, "CLUSTERDOWN")
}

// suggestsUnfit reports whether an error is a reason to inspect the master again. The error alone
// does not prove that the master is unfit for locks.
func suggestsUnfit(err error) bool {
	cause := CauseOf(err)
	unknownAnswer := cause == CauseUnknown && !noConnection(err)
	return cause == CauseReplica || cause == CauseNoRights || unknownAnswer
}

// DeniesKey reports whether a server has refused a request because the user may not use one of its
// keys.
func DeniesKey(err error) bool {
	return CauseOf(err) == CauseNoRights && strings.Contains(err.Error(), "access") && strings.Contains(err.Error(), " key")
}

// DeniesSelect reports whether a server has refused a connection because the user may not choose a
// database.
func DeniesSelect(err error) bool {
	return CauseOf(err) == CauseNoRights && strings.Contains(err.Error(), "'select'")
}
