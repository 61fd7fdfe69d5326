package transport

// This file matters only when locks are shared with version 0.1 clients. Those clients do not use
// tickets. They wait for a message on a per-lock channel and then all try at once.
// [Request.Announce] and [Request.Yield] let a release accommodate them.

// ReleaseChannel returns {name}:free, the channel on which version 0.1 clients announce and wait
// for a lock's release.
func ReleaseChannel(name string) string { return string(appendSecondKey(nil, name, ":free")) }

// Announcement is the message that this version publishes on the [ReleaseChannel]. Version 0.1
// publishes a number or an empty string, so subscribers can tell the two apart.
const Announcement = "released"

// Yielded is the [Reply.Token] for a release that left the lock free because of [Request.Yield].
const Yielded Token = 2
