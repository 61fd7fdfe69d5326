package masterstest

import (
	"fmt"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"

	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// Answering starts a fake server with canned replies, keyed by command name. An empty string is
// sent as an empty array, and a string starting with "-" as an error. The only other command the
// server supports is TIME.
func Answering(t testing.TB, replies map[string]string) (addr string) {
	t.Helper()
	s, err := server.NewServer("127.0.0.1:0")
	testenv.NoError(t, err)
	t.Cleanup(s.Close)
	for command, reply := range replies {
		testenv.NoError(t, s.Register(command, func(p *server.Peer, _ string, _ []string) {
			switch {
			case reply == "":
				p.WriteLen(0)
			case reply[0] == '-':
				p.WriteError(reply[1:])
			default:
				p.WriteBulk(reply)
			}
		}))
	}
	if _, given := replies["TIME"]; !given {
		testenv.NoError(t, s.Register("TIME", func(p *server.Peer, _ string, _ []string) {
			now := time.Now()
			p.WriteStrings([]string{fmt.Sprint(now.Unix()), fmt.Sprint(now.Nanosecond() / 1000)})
		}))
	}
	return s.Addr().String()
}

// WithInfo starts a fake server whose INFO reply includes lines. It accepts scripts but stores
// nothing.
func WithInfo(t testing.TB, lines string) (addr string) {
	t.Helper()
	return Answering(t, map[string]string{
		"EVAL":    "",
		"EVALSHA": "",
		"CONFIG":  "",
		"INFO":    "# Server\r\n" + lines + "\r\nrole:master\r\n",
	})
}
