package transport

// Skip this file unless you care about clients of version 0.1 that share locks with this version. Those
// clients have no tickets. They wait for a message on a channel of the lock, and then all try at once.
// [Request.Announce] and [Request.Yield] let a release serve them.

// ReleaseChannel returns the channel on which clients of version 0.1 announce and await the release
// of a lock: {name}:free.
func ReleaseChannel(name string) string { return string(appendSecondKey(nil, name, ":free")) }

// Announcement is the message that this version publishes on the [ReleaseChannel]. Version 0.1
// publishes a number or an empty text, so a subscriber can tell the versions apart.
const Announcement = "released"

// Yielded is the [Reply.Token] of a release that has left the lock free because of [Request.Yield].
const Yielded Token = 2
