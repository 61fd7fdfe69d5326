package main

import (
	"fmt"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/spf13/cobra"

	"github.com/quorumlock/quorumlock/internal/diagnosis"
	"github.com/quorumlock/quorumlock/internal/misconfig"
	"github.com/quorumlock/quorumlock/redlock"
)

// connections holds one go-redis client per master. Each client connects on first use. Every
// element is a *redis.Client, even for a Sentinel group.
type connections []redis.UniversalClient

// minAnswerTimeout is the lower bound for answerTimeout. It is a variable so that tests can raise
// it to avoid timeouts on a busy machine.
var minAnswerTimeout = 2 * time.Second

// answerTimeout returns the time allowed for the given masters to accept a connection and reply.
func answerTimeout(masters ...redis.UniversalClient) time.Duration {
	timeout := minAnswerTimeout
	for _, master := range masters {
		timeout = max(timeout, diagnosis.DialTimeout(master)+time.Second)
	}
	return timeout
}

// connect returns connections to the masters. Every local user can read a password on the command
// line, so run and lead, which last as long as their job, refuse one. The other subcommands warn.
func (f *masterFlags) connect(cmd *cobra.Command) (connections, error) {
	if runsJob := cmd.Name() == "run" || cmd.Name() == "lead"; runsJob && slices.ContainsFunc(f.urls, hasPassword) {
		return nil, fmt.Errorf("every user of this machine could read the password in --masters while the job runs; "+
			"move the URLs to --masters-file or %s, or the password to --password-file", mastersVar)
	}
	c, err := f.dial()
	if err == nil {
		warnOfPassword(cmd, "--masters", f.urls, "--masters-file or "+mastersVar)
	}
	return c, err
}

func (f *masterFlags) dial() (c connections, err error) {
	options, err := f.options()
	if err != nil {
		return nil, err
	}
	for _, o := range options {
		client := redis.NewClient(o)
		// Some subcommands, such as list, use the client without the library.
		client.AddHook(misconfig.ProtectedHook{Err: misconfig.ErrProtectedMode})
		c = append(c, client)
	}
	return c, nil
}

func (c connections) close() {
	for _, client := range c {
		client.Close()
	}
}

// leaseOptions returns the client options for the given TTL. It is a variable so that tests can add
// a master timeout long enough for a busy machine.
var leaseOptions = func(ttl time.Duration) []redlock.Option {
	return []redlock.Option{redlock.WithTTL(ttl)}
}

// ignoreOutage is the command's [redlock.Trace].Outage. Each subcommand has its own message for a lost
// quorum, and cron would email a line about a spare master after every run.
func ignoreOutage(string, error) {}

// newClient returns a lock client that uses c. Closing the client does not close c. A trace in opts
// must set Outage to ignoreOutage.
func (f *masterFlags) newClient(c connections, opts ...redlock.Option) (*redlock.Client, error) {
	opts = append([]redlock.Option{redlock.WithTrace(&redlock.Trace{Outage: ignoreOutage})}, opts...)
	opts = append(opts, redlock.WithQuorum(f.quorumOf(len(c))))
	if f.setsRejoinDelay() { // a delay of 0 turns the default off
		opts = append(opts, redlock.WithRejoinDelay(f.rejoinDelay))
	}
	return redlock.New(c, opts...)
}
