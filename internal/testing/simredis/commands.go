package simredis

import (
	"crypto/sha1"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"
)

const ok = status("OK")

var (
	errNoScript   = errors.New("NOSCRIPT No matching script")
	errNotInteger = errors.New("ERR value is not an integer or out of range")
	errBadExpiry  = errors.New("ERR invalid expire time in 'set' command")
)

// run executes a command received from a client.
func (s *Server) run(c *conn, words []string) (reply any) {
	if s.Ran != nil {
		defer func() { s.Ran(c.link, words, reply) }()
	}
	switch strings.ToUpper(words[0]) {
	case "HELLO":
		c.resp3 = words[1] == "3"
		return pairs{"server", "redis", "version", "7.0.0"}
	case "CLIENT":
		return ok
	case "CONFIG":
		appendOnly := map[bool]string{false: "yes", true: "no"}[s.volatile]
		return pairs{"maxmemory-policy", s.policy(), "appendonly", appendOnly, "appendfsync", "always"}
	case "SUBSCRIBE":
		c.channels = append(c.channels, words[1])
		return push{"subscribe", words[1], int64(len(c.channels))}
	case "PING":
		if len(c.channels) > 0 && !c.resp3 {
			return []any{"pong", ""}
		}
		return status("PONG")
	case "EVAL":
		hash := fmt.Sprintf("%x", sha1.Sum([]byte(words[1])))
		script, err := compile(hash, words[1])
		if err != nil {
			return err
		}
		s.scripts[hash] = script
		return s.eval(c.link, script, words[2:])
	case "EVALSHA":
		if s.scripts[words[1]] == nil {
			return errNoScript
		}
		return s.eval(c.link, s.scripts[words[1]], words[2:])
	case "GET":
		c.link.requests[words[1]]++
	}
	return s.command(words)
}

// eval runs a script. The words are EVAL's arguments, starting at the key count.
func (s *Server) eval(from *Link, script *script, words []string) any {
	count, _ := strconv.Atoi(words[0])
	keys, args := words[1:1+count], words[1+count:]
	from.traffic.Scripts++
	for _, key := range slices.Compact(slices.Sorted(slices.Values(keys))) {
		from.requests[key]++
	}
	return s.network.lua.run(s, script, keys, args)
}

// command executes a command that is available to both clients and scripts.
func (s *Server) command(words []string) any {
	switch name, args := strings.ToUpper(words[0]), words[1:]; name {
	case "GET":
		return s.get(args[0])
	case "MGET":
		values := make([]any, len(args))
		for i, key := range args {
			values[i] = s.get(key)
		}
		return values
	case "SET":
		return s.set(args[0], args[1], args[2:])
	case "DEL":
		if _, found := s.find(args[0]); !found {
			return int64(0)
		}
		delete(s.keys, args[0])
		return int64(1)
	case "PTTL":
		return s.pttl(args[0])
	case "PEXPIRE":
		return s.pexpire(args[0], args[1])
	case "SCAN":
		return s.scan(args)
	case "PUBLISH":
		return s.publish(args[0], args[1])
	case "TIME":
		now := s.now()
		return []any{strconv.FormatInt(now.Unix(), 10), strconv.Itoa(now.Nanosecond() / 1000)}
	case "INFO":
		return s.info()
	default:
		return fmt.Errorf("ERR unknown command '%s'", name)
	}
}

// info implements INFO, and returns all sections whichever is asked for.
func (s *Server) info() string {
	const maxMemory = 1 << 30
	appendOnly, used := 1, maxMemory/2
	if s.volatile {
		appendOnly = 0
	}
	if s.evicted > 0 {
		used = maxMemory
	}
	return fmt.Sprintf("# Server\r\nredis_version:7.0.0\r\nredis_mode:standalone\r\n"+
		"run_id:%s\r\nuptime_in_seconds:%d\r\nrole:master\r\naof_enabled:%d\r\n"+
		"used_memory:%d\r\nmaxmemory:%d\r\nmaxmemory_policy:%s\r\nevicted_keys:%d\r\n",
		s.runID, s.now().Unix()-s.started.Unix(), appendOnly, used, maxMemory, s.policy(), s.evicted)
}

func (s *Server) policy() string {
	if s.mayEvict {
		return "allkeys-lru"
	}
	return "noeviction"
}

func (s *Server) get(key string) any {
	if e, found := s.find(key); found {
		return e.value
	}
	return nil
}

// set implements SET with the options NX, XX, KEEPTTL, PX and PXAT.
func (s *Server) set(key, value string, options []string) any {
	old, exists := s.find(key)
	e, refused := entry{value: value}, false
	for ; len(options) > 0; options = options[1:] {
		switch option := strings.ToUpper(options[0]); option {
		case "NX", "XX":
			refused = exists == (option == "NX")
		case "KEEPTTL":
			e.expires = old.expires
		case "PX", "PXAT":
			options = options[1:]
			var err error
			if e.expires, err = strconv.ParseInt(options[0], 10, 64); err != nil {
				return errNotInteger
			}
			if e.expires <= 0 {
				return errBadExpiry
			}
			if option == "PX" {
				e.expires += s.now().UnixMilli()
			}
		default:
			return errors.New("ERR syntax error")
		}
	}
	if refused {
		return nil
	}
	s.store(key, e)
	return ok
}

// pttl implements PTTL, which returns -2 for a missing key and -1 for one that never expires.
func (s *Server) pttl(key string) int64 {
	switch e, found := s.find(key); {
	case !found:
		return -2
	case e.expires == 0:
		return -1
	default:
		return e.expires - s.now().UnixMilli()
	}
}

// pexpire implements PEXPIRE without options such as GT.
func (s *Server) pexpire(key, digits string) any {
	life, err := strconv.ParseInt(digits, 10, 64)
	e, found := s.find(key)
	switch {
	case err != nil:
		return errNotInteger
	case !found:
		return int64(0)
	case life <= 0:
		delete(s.keys, key)
	default:
		s.store(key, entry{e.value, s.now().Add(time.Duration(life) * time.Millisecond).UnixMilli()})
	}
	return int64(1)
}

// scan implements SCAN, returning all matching keys in a single page.
func (s *Server) scan(args []string) any {
	pattern, found := "*", []any{}
	if len(args) > 2 && strings.EqualFold(args[1], "MATCH") {
		pattern = args[2]
	}
	for _, key := range slices.Sorted(maps.Keys(s.keys)) {
		if matches, _ := path.Match(pattern, key); matches && s.get(key) != nil {
			found = append(found, key)
		}
	}
	return []any{"0", found}
}

func (s *Server) publish(channel, message string) (receivers int64) {
	for _, c := range s.conns {
		if slices.Contains(c.channels, channel) {
			c.reply(push{"message", channel, message})
			receivers++
		}
	}
	return receivers
}
