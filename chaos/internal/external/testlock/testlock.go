// Package testlock provides a lock program for testing the chaos harness itself. It is an
// implementation detail of the harness. The program follows the Redis documentation, except where a
// variant replaces part of it.
package testlock

import (
	"encoding/json"
	"fmt"
	"os"
	"strconv"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/chaos/internal/external"
)

const argument = "test-lock"

// Command returns a command line that runs the current executable as a lock program. The variants
// are separated by spaces.
func Command(masters int, variants string) string {
	return fmt.Sprintf("'%s' %s %d %s", os.Args[0], argument, masters, variants)
}

// RunIfAsked runs the lock program and exits if the process was started with a command line from
// [Command]. Tests must call it at the start of TestMain.
func RunIfAsked() {
	if len(os.Args) < 3 || os.Args[1] != argument {
		return
	}
	masters, err := strconv.Atoi(os.Args[2])
	if err == nil {
		err = serve(masters, os.Args[3:])
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

// serve answers the harness's requests until standard input is closed. The lock uses the given
// number of masters and has the named variants applied.
func serve(masters int, names []string) error {
	in, out := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	var open external.Open
	if err := in.Decode(&open); err != nil {
		return err
	}
	l := newLock(open.Lock, time.Duration(open.TTLMS)*time.Millisecond)
	for _, url := range open.Servers[:masters] {
		options, err := redis.ParseURL(url)
		if err != nil {
			return err
		}
		options.MaxRetries = -1
		options.ReadTimeout = l.ttl / 8
		if masters == 1 {
			options.ReadTimeout = 10 * time.Second // there is no other master to fall back on
		}
		l.masters = append(l.masters, redis.NewClient(options))
	}
	for _, name := range names {
		if variants[name] == nil {
			return fmt.Errorf("unknown variant %q", name)
		}
		variants[name](l)
	}
	// The first iteration has no action, and its empty reply acknowledges the open request.
	for request := (struct{ Do string }{}); ; {
		if err := out.Encode(l.reply(request.Do)); err != nil || !in.More() {
			return err
		}
		if err := in.Decode(&request); err != nil {
			return err
		}
	}
}

func (l *lock) reply(action string) map[string]any {
	reply := map[string]any{}
	switch action {
	case "acquire":
		reply["granted"] = l.acquire()
		reply["token"] = l.token
	case "remaining":
		reply["remaining_ms"] = max(0, time.Until(l.until).Milliseconds())
	case "extend":
		if !l.extend() {
			reply["error"] = "the lock is lost"
		}
	case "release":
		l.held = false
		l.release()
	}
	return reply
}
