package names

import (
	"context"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
	. "github.com/quorumlock/quorumlock/redlock/gocronlock"
	"github.com/go-co-op/gocron/v2"
)

var _ error = ErrNotLeader
var _ func(context.Context, *redlock.Client, string, ...redlock.Option) gocron.Elector = NewElector
var _ func(*redlock.Client, time.Duration, ...redlock.Option) gocron.Locker = NewLocker
