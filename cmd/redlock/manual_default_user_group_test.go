//go:build long && unix

package main

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// These tests follow "The default user" in users.md on a running Sentinel group, whose Sentinels, and
// usually its replicas too, log in as a default user without a password. A connection outlives a change of password,
// so a mistake shows only after a link has dropped.

const defaultUserWithoutPassword = "user default on nopass ~* +@all"

func TestDefaultUserStepsKeepAGroupAvailable(t *testing.T) {
	t.Parallel()
	g := startGroupWithoutPassword(t)

	g.requireAvailableThroughout(g.documentedChanges())
}

// The replicas already have their own user, so the operator skips each step whose condition names them.
func TestDefaultUserStepsKeepAGroupAvailableIfOnlyItsSentinelsUseThatUser(t *testing.T) {
	t.Parallel()
	const replicaLogin = "user replica on >secret +psync +replconf +ping\nmasteruser replica\nmasterauth secret\n"
	g := startGroupWithLogins(t, defaultUserWithoutPassword+"\n"+replicaLogin, "")
	steps := g.stepsOf("The default user")
	numbered := regexp.MustCompile(`\n\d\. `).Split(steps.Text, -1)
	isForReplicas := regexp.MustCompile(`^If [^.]*replicas[^.]*log in as`).MatchString
	steps.Text = strings.Join(slices.DeleteFunc(numbered, isForReplicas), "\n")

	g.requireAvailableThroughout(g.changesIn(steps))
}

// requireAvailableThroughout applies the changes beside a running client. Locking must work after each
// of them although the links drop, and after restarts and a failover at the end.
func (g *groupWithUsers) requireAvailableThroughout(changes []groupChange) {
	running := g.connect()
	for _, change := range changes {
		applyEverywhere(change)

		g.dropLinks()
		g.awaitLinks(change.text)
		g.assertLockingWorks(running)
	}

	g.requireRestartsAndFailoverWork()
}

// The password is already set, and the operator enters the commands of the first two steps afterward.
func TestDefaultUsersFirstStepsRepairAGroupThatSkippedThem(t *testing.T) {
	t.Parallel()
	g := startGroupWithoutPassword(t)
	changes := g.documentedChanges()
	firstOfThirdStep := slices.IndexFunc(changes, func(c groupChange) bool {
		return strings.HasPrefix(c.text, "ACL SETUSER default")
	})
	applyEverywhere(changes[firstOfThirdStep:]...)
	g.dropLinks()
	g.awaitRefusedReplica()
	g.awaitRefusedSentinel()

	applyEverywhere(changes[:firstOfThirdStep]...)

	g.requireRestartsAndFailoverWork()
}

func TestDefaultUserStepsBreakAGroupIfAPreparationIsLeftOut(t *testing.T) {
	t.Parallel()
	tests := map[string]struct {
		stopBefore string // the links drop before this change, or else after the last
		restarts   bool   // a replica restarts
		await      func(*groupWithUsers)
	}{
		"SENTINEL SET":          {await: (*groupWithUsers).awaitRefusedSentinel},
		"CONFIG SET masteruser": {stopBefore: "ACL SETUSER default", await: (*groupWithUsers).awaitRefusedReplica},
		"ACL SETUSER replica":   {await: (*groupWithUsers).awaitRefusedReplica},
		"CONFIG SET masterauth": {await: (*groupWithUsers).awaitRefusedReplica},
		"masterauth":            {restarts: true, await: (*groupWithUsers).awaitRefusedReplica},
	}
	for leftOut, test := range tests {
		t.Run(leftOut, func(t *testing.T) {
			t.Parallel()
			g := startGroupWithoutPassword(t)
			for _, change := range g.documentedChanges() {
				if test.stopBefore != "" && strings.HasPrefix(change.text, test.stopBefore) {
					break
				}
				if !strings.HasPrefix(change.text, leftOut) {
					applyEverywhere(change)
				}
			}

			g.dropLinks()
			if test.restarts {
				g.replicas[0].restart()
			}

			test.await(g)
		})
	}
}

func TestReplacingRequirepassHidesThePasswordAndKeepsAGroupAvailable(t *testing.T) {
	t.Parallel()
	g := startGroupWithLogins(t, "requirepass ADMIN_PASSWORD\nmasterauth ADMIN_PASSWORD\n",
		"sentinel auth-pass mymaster ADMIN_PASSWORD\n")
	running := g.connect()
	steps := g.stepsOf("Replacing requirepass")

	applyEverywhere(g.changesIn(g.stepsOf("A user for the replicas"))...)
	for _, s := range g.servers() {
		prompt := s.admin.Conn()
		for _, command := range steps.FindAll(`(?m)^ {7}(.+)`) {
			args := masterstest.Words(command)
			if i := slices.Index(args, any(`""`)); i >= 0 {
				args[i] = ""
			}
			require.NoError(t, prompt.Do(bounded(t), args...).Err(), command)
		}
		require.NoError(t, prompt.Close())
		editConfig(`requirepass .*`, steps.Code("user default"))(s)

		s.assertHidesAdminPassword()
		require.ErrorContains(t, s.anonymous().Ping(bounded(t)).Err(), "NOAUTH")
	}
	g.dropLinks()
	g.awaitLinks("the steps")
	g.assertLockingWorks(running)

	g.requireRestartsAndFailoverWork()
	for _, s := range g.servers() {
		s.assertHidesAdminPassword()
	}
}

// A groupWithUsers is a Sentinel group whose master and replicas also have the user admin, whom the steps do not affect.
type groupWithUsers struct {
	*documentedGroup
	replicas []*documentedServer
}

// startGroupWithoutPassword starts the group of one-redis.md, but with defaultUserWithoutPassword.
func startGroupWithoutPassword(t *testing.T) *groupWithUsers {
	t.Helper()
	return startGroupWithLogins(t, defaultUserWithoutPassword+"\n", "")
}

// startGroupWithLogins starts the group of one-redis.md, but with these lines in place of those for the
// administrator and the replicas.
func startGroupWithLogins(t *testing.T, serverLines, sentinelLines string) *groupWithUsers {
	t.Helper()
	g := &groupWithUsers{documentedGroup: &documentedGroup{t: t, master: newDocumentedServer(t)}}
	g.replicas = []*documentedServer{newDocumentedServer(t), newDocumentedServer(t)}
	logins := regexp.MustCompile(`(?m)^.*(ADMIN_PASSWORD|REPLICA_PASSWORD|masteruser).*\n`)
	adapt := func(config string) string {
		return strings.ReplaceAll(logins.ReplaceAllString(config, ""), "10.0.0.1 6379", hostAndPort(g.master.addr))
	}

	replicaConfig := serverLines + adminUser + "repl-diskless-sync-delay 0\n" +
		adapt(configInPage(t, "masters.md", "bind")+configInPage(t, "one-redis.md", "user replica"))
	masterConfig, _, _ := strings.Cut(replicaConfig, "replicaof")
	for _, s := range g.servers() {
		s.useAdminUser()
	}
	g.master.start(masterConfig)
	for _, s := range g.replicas {
		s.start(replicaConfig)
	}
	g.awaitLinks("the start")

	sentinelConfig := adapt(configInPage(t, "one-redis.md", "port")) + sentinelLines + shortFailoverTimeout
	for range 3 {
		s := newDocumentedServer(t)
		s.admin = s.anonymous()
		s.start(sentinelConfig, "--sentinel")
		g.sentinels = append(g.sentinels, s)
	}
	return g
}

func (g *groupWithUsers) servers() []*documentedServer {
	return append([]*documentedServer{g.master}, g.replicas...)
}

// A groupChange is one command or edit of the steps.
type groupChange struct {
	text    string // as on the page
	servers []*documentedServer
	apply   func(*documentedServer)
}

// documentedChanges returns the commands and edits of "The default user", in the page's order.
func (g *groupWithUsers) documentedChanges() []groupChange {
	steps := g.stepsOf("The default user")
	steps.Text = strings.Replace(steps.Text, "#a-user-for-the-replicas", g.stepsOf("A user for the replicas").Text, 1)
	return g.changesIn(steps)
}

// stepsOf returns a section of users.md without its introduction.
func (g *groupWithUsers) stepsOf(section string) testenv.Page {
	steps := readPage(g.t, "docs/operate/users.md").Section(section)
	_, steps.Text, _ = strings.Cut(steps.Text, "\n1. ")
	return steps
}

func (g *groupWithUsers) changesIn(steps testenv.Page) (changes []groupChange) {
	const change = "`((?:SENTINEL SET|CONFIG SET|ACL SETUSER|user replica|masteruser|masterauth|>|~)[^`]*)`"
	for _, text := range steps.FindAll(change) {
		change := groupChange{text: text, servers: g.servers(), apply: func(s *documentedServer) { s.do(text) }}
		switch {
		case strings.HasPrefix(text, "SENTINEL"):
			change.servers = g.sentinels
		case strings.HasPrefix(text, "master"), strings.HasPrefix(text, "user"): // a setting's last line counts
			change.apply = editConfig(`\z`, "\n"+text+"\n")
		case strings.HasPrefix(text, ">"):
			change.apply = editConfig(`nopass`, text)
		case strings.HasPrefix(text, "~"):
			change.apply = editConfig(`user default .*`, "${0} "+text)
		}
		changes = append(changes, change)
	}
	return changes
}

// editConfig returns a function that replaces a pattern in a server's redis.conf.
func editConfig(pattern, replacement string) func(*documentedServer) {
	return func(s *documentedServer) {
		edited := regexp.MustCompile(pattern).ReplaceAllString(s.readFile(s.configFile()), replacement)
		require.NoError(s.t, os.WriteFile(s.configFile(), []byte(edited), 0o600))
	}
}

// applyEverywhere finishes each change on all of its servers before the next.
func applyEverywhere(changes ...groupChange) {
	for _, change := range changes {
		for _, s := range change.servers {
			change.apply(s)
		}
	}
}

// dropLinks disconnects the replicas and the Sentinels, which must then log in again.
func (g *groupWithUsers) dropLinks() {
	for _, s := range g.servers() {
		s.do("CLIENT KILL USER default")
		s.do("CLIENT KILL TYPE replica")
	}
}

// awaitLinks waits until both replicas follow the master, and each Sentinel has reached it again.
func (g *groupWithUsers) awaitLinks(after string) {
	g.t.Helper()
	eventually(g.t, "the replicas and Sentinels log in after "+after, func() bool {
		followers := strings.Count(g.master.do("INFO replication"), "state=online")
		// A Sentinel names its connection only once it has logged in.
		watchers := len(regexp.MustCompile(`name=sentinel-\w+-cmd`).FindAllString(g.master.do("CLIENT LIST"), -1))
		return followers == len(g.replicas) && watchers == len(g.sentinels)
	})
}

func (g *groupWithUsers) awaitRefusedReplica() {
	g.t.Helper()
	replica, refusal := g.replicas[0], regexp.MustCompile(`NOAUTH|Unable to AUTH`)
	eventually(g.t, "the master refuses a replica", func() bool { return refusal.MatchString(replica.readFile(replica.logFile)) })
}

func (g *groupWithUsers) awaitRefusedSentinel() {
	g.t.Helper()
	eventually(g.t, "a Sentinel considers the master down", func() bool {
		return strings.Contains(g.sentinels[0].do("INFO sentinel"), "down,")
	})
}

// requireRestartsAndFailoverWork restarts each Sentinel and server from its own file, and then kills the master.
// The new master needs the other replica, or it refuses every lock.
func (g *groupWithUsers) requireRestartsAndFailoverWork() {
	g.t.Helper()
	g.awaitLinks("the steps")
	running := g.connect()
	for _, s := range g.sentinels {
		s.restartSentinel()
	}
	for _, s := range g.servers() {
		s.restart()
		g.awaitLinks("a restart")
		g.assertLockingWorks(running)
	}

	eventually(g.t, "doctor accepts the group", g.isHealthy)
	require.NoError(g.t, g.master.process.Kill(bounded(g.t)))
	g.assertLockingWorks(running)

	// The former master rejoins as a replica.
	g.master.startFromFiles()
	g.master.awaitLinkToMaster()
}
