package memory

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

// This file implements the plain Redis commands that simple locks and tests send. It is unrelated
// to scripts/plain.lua.

// Do executes one Redis command and returns its reply as a string. ok is false if Redis would reply
// with nil or an error. The supported commands are GET, SET (with NX and PX), SETNX, DEL, INCR,
// PEXPIRE and LPUSH. LPUSH exists only for tests that need a key of another type.
func (s *Store) Do(now time.Time, command ...string) (text string, ok bool, err error) {
	name, args := strings.ToUpper(command[0]), command[1:]
	least, most := arity(name)
	switch {
	case most == 0:
		return "", false, fmt.Errorf("ERR unknown command '%s'", command[0])
	case len(args) < least || len(args) > most:
		return "", false, fmt.Errorf("ERR wrong number of arguments for '%s' command", strings.ToLower(name))
	}
	text, err = s.do(name, args[0], args[1:], now.UnixMilli())
	if errors.Is(err, errNil) {
		return "", false, nil
	}
	return text, err == nil, err
}

// arity returns the minimum and maximum number of arguments for a command, or 0, 0 if the command
// is unknown.
func arity(command string) (least, most int) {
	switch command {
	case "GET", "DEL", "INCR":
		return 1, 1
	case "SETNX", "PEXPIRE", "LPUSH":
		return 2, 2
	case "SET":
		return 2, math.MaxInt
	}
	return 0, 0
}

var (
	errNil       = errors.New("nil")
	errWrongType = serverError("WRONGTYPE Operation against a key holding the wrong kind of value")
)

// do executes a command whose argument count has already been checked. It returns errNil for a nil
// reply.
func (s *Store) do(name, key string, args []string, now int64) (string, error) {
	e := s.find(key, now)
	switch name {
	case "GET":
		if e == nil {
			return "", errNil
		} else if e.kind == listKind {
			return "", errWrongType
		}
		return e.String(), nil
	case "SET":
		return s.set(key, args[0], args[1:], e != nil, now)
	case "SETNX":
		if e == nil {
			s.put(entry{key: key, text: args[0]})
		}
		return count(e == nil), nil
	case "DEL":
		s.remove(key)
		return count(e != nil), nil
	case "INCR":
		return s.incr(key, e)
	case "LPUSH":
		if e != nil && e.kind != listKind {
			return "", errWrongType
		}
		list := entry{key: key, kind: listKind}
		if e != nil {
			list = *e
		}
		list.number++
		s.put(list)
		return strconv.FormatInt(list.number, 10), nil
	}
	return s.pexpire(key, args[0], e, now) // PEXPIRE is the only other command that arity knows
}

// set implements SET with the NX and PX options.
func (s *Store) set(key, value string, options []string, exists bool, now int64) (string, error) {
	var ttl int64
	onlyNew := false
	for i := 0; i < len(options); i++ {
		switch strings.ToUpper(options[i]) {
		case "NX":
			onlyNew = true
			continue
		case "PX":
			i++
			if i < len(options) {
				ms, err := integer(options[i])
				if err != nil {
					return "", err
				}
				if ms <= 0 {
					return "", errors.New("ERR invalid expire time in 'set' command")
				}
				ttl = ms
				continue
			}
		}
		return "", errors.New("ERR syntax error")
	}
	if onlyNew && exists {
		return "", errNil
	}
	s.put(entry{key: key, text: value, expires: expiry(now, ttl)})
	return "OK", nil
}

// incr implements INCR. e is the key's entry, or nil if the key is missing.
func (s *Store) incr(key string, e *entry) (string, error) {
	next := entry{key: key, text: "0"}
	if e != nil {
		next = *e
	}
	if next.kind == listKind {
		return "", errWrongType
	}
	n, err := integer(next.String())
	if err != nil {
		return "", err
	}
	if n == math.MaxInt64 {
		return "", errors.New("ERR increment or decrement would overflow")
	}
	next.kind, next.number, next.leadingZero = numberKind, n+1, false
	s.put(next)
	return next.String(), nil
}

// pexpire implements PEXPIRE. e is the key's entry, or nil if the key is missing.
func (s *Store) pexpire(key, ttl string, e *entry, now int64) (string, error) {
	ms, err := integer(ttl)
	switch {
	case err != nil:
		return "", err
	case e != nil && ms <= 0:
		s.remove(key)
	case e != nil:
		next := *e
		next.expires = expiry(now, ms)
		s.put(next)
	}
	return count(e != nil), nil
}

// String returns the value as GET would.
func (e *entry) String() string {
	switch {
	case e.kind != numberKind:
		return e.text
	case e.leadingZero:
		return "0" + strconv.FormatInt(e.number, 10)
	}
	return strconv.FormatInt(e.number, 10)
}

// integer parses a number as strictly as Redis does, rejecting forms such as +1 and 007.
func integer(text string) (int64, error) {
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || strconv.FormatInt(n, 10) != text {
		return 0, errors.New("ERR value is not an integer or out of range")
	}
	return n, nil
}

// count returns the reply of a single-key command that reports how many keys it changed.
func count(done bool) string {
	if done {
		return "1"
	}
	return "0"
}
