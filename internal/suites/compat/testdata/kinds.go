package main

import (
	"flag"

	"github.com/quorumlock/quorumlock/redlock"
)

// This file extends client.go with slots and readers, for releases that support them.
func init() {
	for name, option := range map[string]redlock.Option{"two-slots": redlock.WithSlots(2), "shared": redlock.WithShared()} {
		flag.BoolFunc(name, "the kind of the lock", func(string) error {
			options = append(options, option)
			return nil
		})
	}
	questions["slot"] = func() int { return lock.Slot() }
}
