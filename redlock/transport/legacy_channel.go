package transport

// Skip this file unless you care about clients of version 0.1 that share locks with this version. Those
// clients have no tickets. They wait for a message on a channel of the lock, and then all try at once.
// [Request.Announce] and [Request.Yield] let a release serve them.

// ReleaseChannel returns the channel on which clients of version 0.1 announce and await the release of a lock: {name}:free.
func ReleaseChannel(name string) string { return string(appendSecondKey(nil, name, ":free")) }

// Announcement is the message of this version on the [ReleaseChannel]. Version 0.1 sends a number or nothing.
const Announcement = "released"

// Yielded is the counter in the reply to a release that has left the lock free, see [Request.Yield].
const Yielded Token = 2
