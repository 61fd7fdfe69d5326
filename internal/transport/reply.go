package transport

import (
	"errors"
	"strconv"
	"strings"
	"time"
)

// errMalformed is reported for each request in a script call whose output cannot be parsed.
var errMalformed = errors.New("unexpected reply from the script")

// A scriptError is an error that the server returned for a single request in a batch.
type scriptError string

func (e scriptError) Error() string { return string(e) }

// RedisError implements redis.Error, marking the error as a reply from the server.
func (scriptError) RedisError() {}

// parse sets a batch's replies from the script's output. Lines are matched to requests by position
// alone, so if any part is malformed, none can be trusted. In that case all requests fail, except
// those that succeeded on an earlier try.
func parse(text string, batch []Call) {
	var earlier [maxBatch]bool // whether each request succeeded on an earlier try
	for i := range batch {
		earlier[i] = batch[i].succeeded()
	}
	if parseLines(text, batch) {
		return
	}
	for i := range batch {
		if !earlier[i] {
			batch[i].Reply = Reply{Err: errMalformed}
		}
	}
}

// parseLines sets each call's reply from the corresponding line of text. It reports whether there
// was exactly one well-formed line per call.
func parseLines(text string, batch []Call) (ok bool) {
	var lastLine footer
	if footerFor(batch) != "" {
		if text, lastLine, ok = cutFooter(text); !ok {
			return false
		}
	}
	if strings.Count(text, "\n")+1 != len(batch) {
		return false
	}
	for i := range batch {
		var line string
		line, text, _ = strings.Cut(text, "\n")
		reply, ok := parseLine(line, batch[i].Request)
		if !ok {
			return false
		}
		lastLine.addTo(&reply, batch[i].Request)
		batch[i].set(reply)
	}
	return true
}

// A footer is the last line of the script's output. It describes the master rather than any one
// request.
type footer struct {
	// time is the master's wall clock, in microseconds.
	time int64

	// uptime is how long the master has been running, or 0 if no request asked for it.
	uptime time.Duration
}

// cutFooter splits the script's output into the per-request lines and the footer.
func cutFooter(text string) (lines string, f footer, ok bool) {
	lines, last, found := strings.CutLast(text, "\n")
	if !found {
		return "", f, false
	}
	seconds, rest, ok1 := cutNumber(last)
	microseconds, rest, ok2 := cutNumber(rest)
	uptime, ok3 := parseNumber(rest)
	f = footer{time: seconds*1e6 + microseconds, uptime: time.Duration(uptime) * time.Second}
	return lines, f, ok1 && ok2 && ok3
}

// addTo copies the master's time and uptime into reply if r asked for them, unless the reply is an
// error.
func (f *footer) addTo(reply *Reply, r *Request) {
	if reply.Err != nil {
		return
	}
	if r.WantsTime() {
		reply.Time = f.time
	}
	if r.Uptime {
		reply.Uptime = f.uptime
	}
}

// parseLine parses a line of script output and reports whether it is a valid reply to r.
func parseLine(line string, r *Request) (Reply, bool) {
	if fields, isSurvey := strings.CutPrefix(line, "S"); isSurvey && r.Slots > 0 {
		return parseSurvey(fields, r)
	}
	reply, ok := parseAnswer(line, r.Op)
	lacksSurvey := r.AnySlot && reply.Err == nil
	return reply, ok && !lacksSurvey
}

// parseSurvey parses the reply line for a lock with slots. Its tab-separated fields are the offered
// slot, each slot's holder, and the answer.
func parseSurvey(text string, r *Request) (Reply, bool) {
	fields := strings.Split(strings.Clone(text), "\t")
	slot, err := strconv.Atoi(fields[0])
	// Slot -1 means that the master offered none.
	if err != nil || slot < -1 || slot >= int(r.Slots) || len(fields) != int(r.Slots)+2 {
		return Reply{}, false
	}
	reply, ok := parseAnswer(fields[r.Slots+1], r.Op)
	reply.Survey = &Survey{Offered: int16(slot), Holders: fields[1 : r.Slots+1]}
	return reply, ok
}

// parseAnswer parses a master's answer to a request and reports whether it is well formed. The
// formats are listed in scripts/batch.lua.
func parseAnswer(text string, op Op) (Reply, bool) {
	if text == "" {
		return Reply{}, false
	}
	switch rest := text[1:]; text[0] {
	case 'A':
		counter, ok := parseNumber(rest)
		return Reply{Status: Ahead, Token: counter}, ok && op == OpConfirm
	case 'E':
		return Reply{Err: scriptError(nameFiles(strings.Clone(rest)))}, true
	case 'G':
		return Reply{Status: Gone}, rest == ""
	case 'H':
		quiet, holder, ok := cutNumber(rest)
		return Reply{Status: Held, Holder: strings.Clone(holder), Quiet: time.Duration(quiet) * time.Millisecond}, ok
	}
	counter, ok := parseNumber(text)
	return Reply{Status: Done, Token: counter}, ok
}

// cutNumber consumes a number followed by a space.
func cutNumber(text string) (n int64, rest string, ok bool) {
	digits, rest, found := strings.Cut(text, " ")
	n, ok = parseNumber(digits)
	return n, rest, ok && found
}

// parseNumber parses a non-negative integer small enough for Lua to represent exactly.
func parseNumber(digits string) (int64, bool) {
	n, err := strconv.ParseUint(digits, 10, 53)
	return int64(n), err == nil
}
