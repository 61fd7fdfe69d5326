package transport

import (
	"errors"
	"strconv"
	"strings"
	"time"
)

// errMalformed is the error of each request in a script call if the script's reply has the wrong
// shape.
var errMalformed = errors.New("unexpected reply of the script")

// A scriptError is an error that the server has returned for one request of a batch.
type scriptError string

func (e scriptError) Error() string { return string(e) }

// RedisError implements redis.Error, so that the error counts as an answer of the server.
func (scriptError) RedisError() {}

// parse sets the replies of a batch from the text that the script has returned. Only its position
// ties a line of the text to a request. So if any part of the text has the wrong shape, no line can
// be trusted. All requests then fail, except those that succeeded when they were sent before.
func parse(text string, batch []Call) {
	var earlier [maxBatch]bool // the request has succeeded when it was sent before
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

// parseLines sets the reply of each call from its line of the text. It reports whether the text has
// exactly one well-formed line for each call.
func parseLines(text string, batch []Call) (ok bool) {
	var about footer
	if footerFor(batch) != "" {
		if text, about, ok = cutFooter(text); !ok {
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
		about.addTo(&reply, batch[i].Request)
		batch[i].set(reply)
	}
	return true
}

// A footer is the last line of the script's reply, which describes the master and belongs to no
// request.
type footer struct {
	// time is the master's wall clock, in microseconds.
	time int64

	// uptime is how long the master has been running. It is 0 unless a request has asked for it.
	uptime time.Duration
}

// cutFooter splits the script's reply into the lines for the requests and the footer.
func cutFooter(text string) (lines string, f footer, ok bool) {
	end := strings.LastIndexByte(text, '\n')
	if end < 0 {
		return "", f, false
	}
	seconds, rest, ok1 := cutNumber(text[end+1:])
	microseconds, rest, ok2 := cutNumber(rest)
	uptime, ok3 := parseNumber(rest)
	return text[:end], footer{seconds*1e6 + microseconds, time.Duration(uptime) * time.Second}, ok1 && ok2 && ok3
}

// addTo copies the master's time and its uptime into the reply to a request that asks for them.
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

// parseLine reads the script's line for one request, and reports whether the line fits that
// request.
func parseLine(line string, r *Request) (Reply, bool) {
	if r.Strict && r.Op.hasToken() {
		return parseStrict(line, r.Op)
	}
	if fields, isSurvey := strings.CutPrefix(line, "S"); isSurvey && r.Slots > 0 {
		return parseSurvey(fields, r)
	}
	reply, ok := parseAnswer(line, r.Op)
	lacksSurvey := r.AnySlot && reply.Err == nil
	return reply, ok && !lacksSurvey
}

// parseSurvey reads the line for a lock with slots. Its fields are the offered slot, the holder of
// each slot, and the answer, with tabs between them.
func parseSurvey(text string, r *Request) (Reply, bool) {
	fields := strings.Split(strings.Clone(text), "\t")
	slot, err := strconv.Atoi(fields[0])
	if err != nil || slot < -1 || slot >= int(r.Slots) || len(fields) != int(r.Slots)+2 {
		return Reply{}, false
	}
	reply, ok := parseAnswer(fields[r.Slots+1], r.Op)
	reply.Survey = &Survey{Offered: int16(slot), Holders: fields[1 : r.Slots+1]}
	return reply, ok
}

// parseAnswer reads a master's answer to one request, and reports whether it is well formed.
// scripts/batch.lua lists the forms.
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

// cutNumber reads a number and the space after it.
func cutNumber(text string) (n int64, rest string, ok bool) {
	digits, rest, found := strings.Cut(text, " ")
	n, ok = parseNumber(digits)
	return n, rest, ok && found
}

// parseNumber reads a number that Lua can hold exactly.
func parseNumber(digits string) (int64, bool) {
	n, err := strconv.ParseUint(digits, 10, 53)
	return int64(n), err == nil
}
