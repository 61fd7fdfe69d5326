package names

import (
	"time"

	"github.com/quorumlock/quorumlock/redlock/transport"
	. "github.com/quorumlock/quorumlock/redlock/transport/memory"
)

var _ error = ErrCounter

const _ = MaxCounter

var _ func(transport.Queue, func(*transport.Request) transport.Reply) = Serve
var _ Store
var _ time.Time = new(Store).Started
var _ func(string, string) bool = new(Store).Publish
var _ func() = (*new(Store)).Clear
var _ func() Store = (*new(Store)).Clone
var _ func(string, time.Time) (transport.Token, error) = (*new(Store)).Counter
var _ func(time.Time, ...string) (string, bool, error) = (*new(Store)).Do
var _ func() = (*new(Store)).Evict
var _ func(string, time.Time) (string, time.Duration, bool) = (*new(Store)).Get
var _ func(func() time.Duration) = (*new(Store)).Journal
var _ func() int = (*new(Store)).Len
var _ func(time.Duration) = (*new(Store)).Revert
var _ func(*transport.Request, time.Time) transport.Reply = (*new(Store)).Run
