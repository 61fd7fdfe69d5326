package diagnosis

import (
	"net"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/internal/dial"
)

func TestHasKnownDialerTellsTheDefaultDialerFromACustomOne(t *testing.T) {
	for want, dialer := range map[bool]dial.Func{true: nil, false: new(net.Dialer).DialContext} {
		client := redis.NewClient(&redis.Options{Dialer: dialer})
		defer client.Close()
		if hasKnownDialer(client.Options()) != want {
			t.Errorf("want %v", want)
		}
	}
}
