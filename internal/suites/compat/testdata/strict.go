package main

import (
	"flag"

	"github.com/quorumlock/quorumlock/redlock"
)

// This file extends client.go with strict mode, for releases that support it.
func init() {
	flag.BoolFunc("strict", "use strict mode", func(string) error {
		options = append(options, redlock.WithStrict())
		return nil
	})
	commands["initialize"] = func() error {
		return client.Initialize(ctx, redlock.Initialization{First: true, LongestTTL: redlock.MinTTL})
	}
}
