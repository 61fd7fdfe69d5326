package shapes

import (
	"context"
	"time"

	. "github.com/quorumlock/quorumlock/redlock/transport"
)

var _ map[Call]bool
var _ = Call.Counter
var _ = Call.Release
var _ map[Cause]bool
var _ map[Kind]bool
var _ map[Marker]bool
var _ = Marker.Value
var _ Master = interface {
	Name() string
	Serve(Queue)
}(nil)
var _ map[Op]bool
var _ = Op.String
var _ Queue = interface {
	Settle()
	Take() ([]Call, time.Duration)
}(nil)
var _ map[Reader]bool
var _ = func(v Readers) Readers { return Readers{v.Token, v.Gate, v.Entries} }
var _ = Readers.String
var _ Receiver = interface {
	Receive(int, Reply)
}(nil)
var _ map[Reply]bool
var _ = func(v Reply) Reply {
	return Reply{v.Status, v.Token, v.Holder, v.Err, v.Marker, v.Server, v.Survey, v.Quiet, v.Time, v.Uptime}
}
var _ map[Request]bool
var _ map[Server]bool
var _ = Server.Value
var _ map[Status]bool
var _ = Status.String
var _ Subscriber = interface {
	Subscribe(context.Context, string, func(string))
}(nil)
var _ = func(v Survey) Survey { return Survey{v.Offered, v.Holders} }
var _ map[Token]bool
