package transport

import (
	"errors"
	"strings"

	"github.com/redis/go-redis/v9"
)

// A Cause is the kind of a master's error. Servers send errors as texts, which differ between versions. Only [CauseOf] reads them.
type Cause uint8

const (
	CauseUnknown       Cause = iota
	CauseNoRights            // the user may not use a command, a key or a channel
	CauseWrongPassword       // the user or the password is wrong
	CauseNoPassword          // the server asks for a password
	CauseWrongType           // a key of the lock has data of another type
	CauseBadCounter          // the key of the counter has a text that is not a counter
	CauseReplica             // the server is a replica
	CauseOutOfMemory         // maxmemory is reached
	CauseRefusesWrites       // the server refuses writes for another reason, such as a full disk
	CauseClosed              // the application has closed the go-redis client
	CauseCrossSlot           // the keys of the lock are in different hash slots of a cluster
)

// codes are the words in capitals with which errors begin.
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

// CauseOfText works like [CauseOf] for the text of an error, as a script gets it.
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

// inTransit reports whether a cluster has refused a call because it moves the slot, or chooses another server for it. The call has changed
// nothing.
func (e *endpoint) inTransit(err error) bool {
	redirected := e.single == nil && Redirects(err) // a client of one server never follows a redirection
	return redirected || redis.HasErrorPrefix(err, "TRYAGAIN") || redis.HasErrorPrefix(err, "CLUSTERDOWN")
}

// suggestsUnfit reports whether an error may come from a master that must not be used. Only an inspection can tell.
func suggestsUnfit(err error) bool {
	cause := CauseOf(err)
	unknownAnswer := cause == CauseUnknown && !noConnection(err)
	return cause == CauseReplica || cause == CauseNoRights || unknownAnswer
}

// DeniesKey reports whether a server has refused a request because the user may not use one of its keys.
func DeniesKey(err error) bool {
	return CauseOf(err) == CauseNoRights && strings.Contains(err.Error(), "access") && strings.Contains(err.Error(), " key")
}

// DeniesSelect reports whether a server has refused a connection because the user may not choose a database.
func DeniesSelect(err error) bool {
	return CauseOf(err) == CauseNoRights && strings.Contains(err.Error(), "'select'")
}
