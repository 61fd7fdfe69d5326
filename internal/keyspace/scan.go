package keyspace

import (
	"context"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

// pageSize is the number of keys that a master examines in one round trip.
const pageSize = 1000

// A Scan goes through the keys of one database, page by page. As with SCAN, a page may be empty, and a key may appear twice.
type Scan struct {
	client           redis.Cmdable
	pattern, keyType string
	cursor           uint64
	done             bool
}

// Strings returns a scan of all keys that have a string.
func Strings(client redis.Cmdable) *Scan {
	return &Scan{client: client, pattern: "*", keyType: "string"}
}

// Counters returns a scan of the strings that are named like counters.
func Counters(client redis.Cmdable) *Scan {
	return &Scan{client: client, pattern: "*" + transport.CounterSuffix, keyType: "string"}
}

// CountersOfAnyType is [Counters] without the option TYPE of SCAN.
func CountersOfAnyType(client redis.Cmdable) *Scan {
	return &Scan{client: client, pattern: "*" + transport.CounterSuffix}
}

// Done reports whether Next has returned the last page.
func (s *Scan) Done() bool { return s.done }

// Next returns the next page. After an error, the scan stays where it was.
func (s *Scan) Next(ctx context.Context) ([]string, error) {
	keys, cursor, err := s.client.ScanType(ctx, s.cursor, s.pattern, pageSize, s.keyType).Result()
	if err != nil {
		return nil, err
	}
	s.cursor, s.done = cursor, cursor == 0
	return keys, nil
}
