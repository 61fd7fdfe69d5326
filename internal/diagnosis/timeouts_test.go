package diagnosis_test

import (
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/internal/diagnosis"
)

func TestDialTimeoutIgnoresTheGoRedisDefault(t *testing.T) {
	tests := []struct {
		name    string
		options *redis.Options
		want    time.Duration
	}{
		{name: "default", options: &redis.Options{}, want: 0},
		{name: "chosen by the user", options: &redis.Options{DialTimeout: time.Second}, want: time.Second},
		{
			name:    "equal to the default, but set by Connect",
			options: &redis.Options{DialTimeout: 5 * time.Second, DialerRetries: 1},
			want:    5 * time.Second,
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			client := redis.NewClient(tt.options)
			defer client.Close()

			assert.Equal(t, tt.want, diagnosis.DialTimeout(client))
		})
	}
}
