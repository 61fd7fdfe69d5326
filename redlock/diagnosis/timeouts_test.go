package diagnosis_test

import (
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/redlock/diagnosis"
)

func TestDialTimeoutIgnoresTheGoRedisDefault(t *testing.T) {
	for want, options := range map[time.Duration]*redis.Options{
		0:               {},
		time.Second:     {DialTimeout: time.Second},
		5 * time.Second: {DialTimeout: 5 * time.Second, DialerRetries: 1}, // as Connect sets it
	} {
		client := redis.NewClient(options)
		if got := diagnosis.DialTimeout(client); got != want {
			t.Errorf("got %v, want %v", got, want)
		}
		client.Close()
	}
}
