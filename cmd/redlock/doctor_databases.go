package main

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/internal/keyspace"
	"github.com/quorumlock/quorumlock/redlock"
)

// Clients with different databases of the same servers share no key, so they never notice each other. Only a look into both shows them.
// It may be on purpose, as with staging beside production. So it is a note, which changes no exit status.

const (
	twinLife     = 25 * time.Hour // covers a daily job; an older counter is left over
	maxTwinPages = 10             // for one database
)

const unsearchedDatabases = "doctor could not search the other databases for the same locks, which needs +select and +scan"

// A twin is a lock that is also in use in another database of a master.
type twin struct {
	lock, master string
	ours, theirs int           // the databases
	idle         time.Duration // since the last grant in theirs, or 0 while it is held
}

func (t *twin) String() string {
	use := "holds"
	if t.idle > 0 {
		use = fmt.Sprintf("got, %v ago,", t.idle.Round(time.Second))
	}
	return fmt.Sprintf("another client %s the lock %q in database %d of %s, and this client has database %d: "+
		"these are two locks, so give both clients one database if they must exclude each other",
		use, t.lock, t.theirs, t.master, t.ours)
}

// databaseNotes returns what an operator may want to know about the other databases of the masters.
func (d *doctorFlags) databaseNotes(ctx context.Context, c connections, health redlock.Health) (notes []string) {
	twin, unsearched := findTwin(ctx, c, health, d.counterKeys())
	if twin != nil {
		notes = append(notes, twin.String())
	}
	if unsearched {
		notes = append(notes, unsearchedDatabases)
	}
	return notes
}

var databaseInUse = regexp.MustCompile(`(?m)^db(\d+):keys=`)

// findTwin returns the twin that was in use last, or nil. It looks at these counters, or else at those that both databases have. unsearched
// reports whether a database with keys could not be read.
func findTwin(ctx context.Context, c connections, health redlock.Health, counters []string) (found *twin, unsearched bool) {
	for i, master := range c {
		if !health.Masters[i].Reachable {
			continue
		}
		ctx, cancel := context.WithTimeout(ctx, 2*answerTimeout(master))
		ours := master.(*redis.Client)
		for _, match := range databaseInUse.FindAllStringSubmatch(ours.Info(ctx, "keyspace").Val(), -1) {
			db, _ := strconv.Atoi(match[1])
			if db == ours.Options().DB {
				continue
			}
			uses, err := usesIn(ctx, ours, db, counters)
			unsearched = unsearched || err != nil
			for _, u := range uses {
				t := &twin{u.Lock, health.Masters[i].Node, ours.Options().DB, db, max(u.Age, time.Second)}
				if u.Held {
					t.idle = 0
				}
				if t.idle < twinLife && (found == nil || t.idle < found.idle) {
					found = t
				}
			}
		}
		cancel()
	}
	return found, unsearched
}

// usesIn reads locks in another database of a server.
func usesIn(ctx context.Context, ours *redis.Client, db int, counters []string) (uses []keyspace.Use, err error) {
	o := ours.Options()
	theirs := redis.NewClient(&redis.Options{
		Network: o.Network, Addr: o.Addr, Dialer: o.Dialer, DB: db, DialTimeout: o.DialTimeout,
		Username: o.Username, Password: o.Password, AuthEmptyPassword: o.AuthEmptyPassword, CredentialsProvider: o.CredentialsProvider,
		MaxRetries: -1, DialerRetries: 1, ContextTimeoutEnabled: true, DisableIdentity: true, MaintNotificationsConfig: o.MaintNotificationsConfig,
	})
	defer theirs.Close()
	if counters == nil {
		counters, err = keyspace.CommonCounters(ctx, ours, theirs, maxTwinPages)
	} else {
		err = theirs.Time(ctx).Err() // ReadUses would take a refusal of SELECT for that of a key
	}
	if err != nil {
		return nil, err
	}
	uses, err = keyspace.ReadUses(ctx, theirs, counters)
	slices.Reverse(uses) // the lock a is more likely than {a}, which has the same counter
	return uses, err
}
