//go:build long && unix

package main

import (
	"context"
	"crypto/rand"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/redlock"
)

// These tests add authentication to three running Sentinels, with the steps of one-redis.md:
//
//  1. Add the lock user to each Sentinel, and set sentinel-pass, the password that it sends to the other Sentinels.
//  2. Restart the clients with that user's credentials.
//  3. Require a password for each Sentinel's default user.
//
// A Sentinel is called open if it requires no authentication.

func TestSentinelUpgradeKeepsLockingAvailable(t *testing.T) {
	t.Parallel()
	g := startOpenGroup(t)
	eventually(t, "the Sentinels know the whole group", g.isHealthy)
	running := g.connect()

	for _, step := range upgradeSteps(t) {
		if step.credentials != "" { // the clients are redeployed
			g.apply(step)
			require.NoError(t, running.Close())
			running = g.connect()
			g.assertLockingWorks(running)
			continue
		}

		// The Sentinels are changed and restarted one at a time.
		for _, s := range g.sentinels {
			s.enter(step.commands)
			g.assertLockingWorks(running)

			s.restartSentinel()
			g.assertLockingWorks(running)
			g.awaitPings()
		}
	}

	// The Sentinels now require authentication.
	for _, s := range g.sentinels {
		err := s.anonymous().Do(bounded(t), "SENTINEL", "FAILOVER", "mymaster").Err()

		require.ErrorContains(t, err, "NOAUTH")
	}

	// They can still fail over, or no client would get a lock after the master dies.
	eventually(t, "doctor accepts the group", g.isHealthy)
	require.NoError(t, g.master.process.Kill(bounded(t)))
	g.assertLockingWorks(running)
}

func TestSentinelUpgradeStopsLockingInAnyOtherOrder(t *testing.T) {
	t.Parallel()
	steps := upgradeSteps(t)
	addUser, updateClients, requirePassword := steps[0], steps[1], steps[2]

	// Each of the five other orders begins in one of these ways.
	tests := map[string]struct {
		steps     []upgradeStep
		wantError string
	}{
		"clients first":  {steps: []upgradeStep{updateClients}, wantError: "WRONGPASS"},
		"password first": {steps: []upgradeStep{requirePassword}, wantError: "NOAUTH"},
		"clients last":   {steps: []upgradeStep{addUser, requirePassword}, wantError: "NOAUTH"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			g := startOpenGroup(t)

			g.run(g.sentinels...).assertExit(t, 0)

			g.apply(tt.steps...)
			g.run(g.sentinels...).assertExit(t, exitNoQuorum, tt.wantError)
		})
	}
}

func TestSentinelUpgradeLosesTheQuorumWithoutSentinelPass(t *testing.T) {
	t.Parallel()
	g := startOpenGroup(t)
	eventually(t, "the Sentinels know the whole group", g.isHealthy)

	// Follow all steps, but leave out the command that sets sentinel-pass.
	for _, step := range upgradeSteps(t) {
		step.commands = slices.DeleteFunc(step.commands, func(c string) bool {
			return strings.Contains(c, "sentinel-pass")
		})
		g.apply(step)
	}

	// After a restart, a Sentinel has to open new connections to the others, and has no password for them.
	s := g.sentinels[0]
	s.restartSentinel()

	eventually(t, "the other Sentinels refuse the restarted one", func() bool {
		return redis.HasErrorPrefix(s.admin.Do(bounded(t), "SENTINEL", "CKQUORUM", "mymaster").Err(), "NOQUORUM")
	})
}

// Adding requirepass looks like a shortcut for the steps. It has no effect, because the Sentinel has saved a "user
// default" line without a password in its file.
func TestSentinelUpgradeByRequirepassLeavesTheSentinelOpen(t *testing.T) {
	t.Parallel()
	sentinelSection(t).Code("user default") // fails the test unless the page mentions this line
	s := startOpenGroup(t).sentinels[0]

	s.restartSentinel("requirepass ADMIN_PASSWORD\n")
	err := s.anonymous().Do(bounded(t), "SENTINEL", "FLUSHCONFIG").Err()

	assert.NoError(t, err, "an anonymous client is still an administrator")
}

// An upgradeStep has either commands for each Sentinel, or credentials for the clients' URL.
type upgradeStep struct {
	commands    []string
	credentials string
}

// upgradeSteps returns the numbered steps in page order. The page indents their commands by seven spaces.
func upgradeSteps(t *testing.T) (steps []upgradeStep) {
	t.Helper()
	section := sentinelSection(t).Section("Adding authentication")
	stepNumber := regexp.MustCompile(`\n\d\. `)
	stepTexts := stepNumber.Split(section.Text, -1)[1:] // without the introduction
	for _, text := range stepTexts {
		step := upgradeStep{
			commands:    regexp.MustCompile(`(?m)^ {7}.+`).FindAllString(text, -1),
			credentials: regexp.MustCompile(`\w+:\w+@`).FindString(text),
		}
		require.NotZero(t, step, "a step in one-redis.md has neither indented commands nor user:password@:\n%s", text)

		steps = append(steps, step)
	}

	require.Len(t, steps, 3, "steps in one-redis.md")
	return steps
}

// A documentedGroup is the Sentinel group of one-redis.md.
type documentedGroup struct {
	t           *testing.T
	master      *documentedServer
	sentinels   []*documentedServer
	credentials string // for the Sentinels, in the URL of new clients
}

// shortFailoverTimeout is a line for a Sentinel's file. By default, a split vote delays the failover by six minutes.
const shortFailoverTimeout = "sentinel failover-timeout mymaster 10000\n"

// startOpenGroup starts a group whose Sentinels require no authentication.
func startOpenGroup(t *testing.T) *documentedGroup {
	t.Helper()
	master, config := startReplicatedMaster(t)
	config = regexp.MustCompile(`(?m)^ +(requirepass|user) .*`).ReplaceAllString(config, "")
	config += shortFailoverTimeout
	g := &documentedGroup{t: t, master: master}
	for range 3 {
		s := newDocumentedServer(t)
		s.start(config, "--sentinel")
		g.sentinels = append(g.sentinels, s)
	}
	return g
}

// apply carries out each step on the whole group, without restarting a Sentinel.
func (g *documentedGroup) apply(steps ...upgradeStep) {
	for _, step := range steps {
		if step.credentials != "" {
			g.credentials = step.credentials
		}
		for _, s := range g.sentinels {
			s.enter(step.commands)
		}
	}
}

// url returns the group's URL for a client that knows only these Sentinels.
func (g *documentedGroup) url(sentinels []*documentedServer) string {
	url := "redis://" + g.credentials + sentinels[0].addr + "?master_name=mymaster&username=locks&password=PASSWORD"
	for _, s := range sentinels[1:] {
		url += "&addr=" + s.addr
	}
	return withLongDial(url)
}

// connect returns a new client that knows all Sentinels.
func (g *documentedGroup) connect() *redlock.Client {
	locks, err := redlock.Connect(bounded(g.t), []string{g.url(g.sentinels)}, withLongTimeout(time.Minute)...)
	require.NoError(g.t, err)
	g.t.Cleanup(func() { locks.Close() })
	return locks
}

// run takes a lock with a new client that knows only these Sentinels. Each call has its own lock, because a
// failover can lose a release.
func (g *documentedGroup) run(sentinels ...*documentedServer) result {
	return execute(envWith(g.url(sentinels)), "run", "--key", rand.Text(), "--wait=100s", longTTL, "true")
}

// assertLockingWorks checks that a running client gets a lock, and also a new client of each Sentinel. A client
// that knows all Sentinels would hide that one of them refuses it.
func (g *documentedGroup) assertLockingWorks(running *redlock.Client) {
	g.t.Helper()
	err := running.Do(bounded(g.t), rand.Text(), func(context.Context, *redlock.Lock) error { return nil })
	require.NoError(g.t, err)

	for _, s := range g.sentinels {
		g.run(s).assertExit(g.t, 0)
	}
}

// isHealthy reports whether all three Sentinels see the whole group.
func (g *documentedGroup) isHealthy() bool {
	got := executeDoctor(envWith(g.url(g.sentinels)))
	return strings.Count(got.stdout, healthySentinel) == 3
}

// awaitPings waits until both other Sentinels have accepted a new PING from each Sentinel.
func (g *documentedGroup) awaitPings() {
	began := time.Now()
	for _, s := range g.sentinels {
		eventually(g.t, "the Sentinels authenticate to each other", func() bool {
			elapsed := time.Since(began)
			ages := s.pingReplyAges()
			return len(ages) == 2 && slices.Max(ages)+time.Millisecond <= elapsed // the ages are rounded
		})
	}
}

// pingReplyAges returns how long ago each of the other Sentinels last accepted a PING from this one.
func (s *documentedServer) pingReplyAges() (ages []time.Duration) {
	peers := redis.NewMapStringStringSliceCmd(s.t.Context(), "SENTINEL", "SENTINELS", "mymaster")
	require.NoError(s.t, s.admin.Process(bounded(s.t), peers))
	for _, peer := range peers.Val() {
		age, err := time.ParseDuration(peer["last-ok-ping-reply"] + "ms")
		require.NoError(s.t, err)
		ages = append(ages, age)
	}
	return ages
}

// anonymous returns a client with one connection and no credentials, like the prompt of redis-cli.
func (s *documentedServer) anonymous() *redis.Client {
	client := redis.NewClient(&redis.Options{Addr: s.addr, PoolSize: 1, ReadTimeout: noTimeout})
	s.t.Cleanup(func() { client.Close() })
	return client
}

// enter sends commands over one anonymous connection. Each must succeed.
func (s *documentedServer) enter(commands []string) {
	prompt := s.anonymous()
	for _, command := range commands {
		masterstest.Do(s.t, prompt, masterstest.Words(command)...)
	}
}

// restartSentinel restarts a Sentinel with the file that it has saved, followed by these lines. Each must end
// with a newline.
func (s *documentedServer) restartSentinel(extraLines ...string) {
	s.stop()
	s.start(s.readFile(s.configFile())+strings.Join(extraLines, ""), "--sentinel")
}
