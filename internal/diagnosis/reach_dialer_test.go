package diagnosis

import (
	"net"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
)

func TestHasKnownDialerTellsTheDefaultDialerFromACustomOne(t *testing.T) {
	plain := redis.NewClient(&redis.Options{})
	defer plain.Close()
	custom := redis.NewClient(&redis.Options{Dialer: new(net.Dialer).DialContext})
	defer custom.Close()

	assert.True(t, hasKnownDialer(plain.Options()))
	assert.False(t, hasKnownDialer(custom.Options()))
}
