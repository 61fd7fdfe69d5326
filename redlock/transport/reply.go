package transport

import (
	"errors"
	"strconv"
	"strings"
	"time"
)

var errMalformed = errors.New("unexpected reply of the script")

// A scriptError is the error of Redis for one request of a batch.
type scriptError string

func (e scriptError) Error() string { return string(e) }

// RedisError makes it a redis.Error.
func (scriptError) RedisError() {}

// parse sets the replies of a batch from what the script returned. Only its position ties a line to a request. So if any part of the text
// has the wrong shape, no line can be trusted, and all requests fail.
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

// parseLines reports whether the text has exactly one fitting line for each request.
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

// A footer is the last line of a reply. It describes the master.
type footer struct {
	time   int64 // in microseconds
	uptime time.Duration
}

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

// addTo completes a reply with what its request has asked for.
func (f *footer) addTo(reply *Reply, r *Request) {
	if reply.Err != nil {
		return
	}
	if r.Op == OpAcquire {
		reply.Time = f.time
	}
	if r.Uptime {
		reply.Uptime = f.uptime
	}
}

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

// parseSurvey reads the offered slot, the holder of each slot, and the answer.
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
