package chaos

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
)

// A Script has the steps of a scenario, and records what happens. After the first step that fails, the other steps do nothing.
type Script struct {
	TTL    time.Duration
	Guard  Guard
	Scheme string // its name

	workload Workload
	masters  []string // that the scheme uses
	quorum   int
	program  bool // the lock is a program
	rule     bool // see Scenario.Rule
	backend  Backend
	record   *Recorder
	clients  map[int]*Client
	err      error
	over     bool // the lock has failed, so the other steps would show nothing
	silenced bool // a master has hung, or a client was cut off
	extends  bool // the lock is a program that has extended a lease

	// For notePromise:
	down         map[string]bool // the masters that are killed or hang
	keysExpire   bool            // a master has shown a key that expires
	brokePromise bool
}

// NewScript returns the script of one run.
func NewScript(backend Backend, record *Recorder, scenario Scenario, scheme Scheme, guard Guard) *Script {
	s := &Script{
		TTL: scenario.TTL, Guard: guard, Scheme: scheme.Base(), program: scheme.Program != "", rule: scenario.Rule,
		quorum: scheme.Quorum(), workload: scenario.Load(), backend: backend, record: record, clients: map[int]*Client{},
		extends: scheme.Extends, down: map[string]bool{},
	}
	for i := range scheme.Masters {
		s.masters = append(s.masters, string(rune('A'+i)))
	}
	return s
}

// Err returns the error of the step that failed.
func (s *Script) Err() error { return s.err }

// Masters returns the names of the masters that the scheme uses.
func (s *Script) Masters() []string { return s.masters }

// Majority returns the first masters that are a quorum: three of five, four of six, one of one.
func (s *Script) Majority() []string { return s.masters[:s.quorum] }

// Minority returns the other masters: the last two of five, none of one.
func (s *Script) Minority() []string { return s.masters[s.quorum:] }

// Client returns client 1, 2 and so on. The first call starts the client.
func (s *Script) Client(number int) *Client {
	if c, ok := s.clients[number]; ok {
		return c
	}
	c := &Client{script: s, name: strconv.Itoa(number)}
	s.clients[number] = c
	s.do(func() (err error) {
		c.backend, err = s.backend.Client(number)
		return err
	})
	return c
}

// NewClient starts the client with the next number.
func (s *Script) NewClient() *Client { return s.Client(len(s.clients) + 1) }

// Leader returns the server that leads the others, or the first master if the lock needs no leader.
func (s *Script) Leader() (name string) {
	s.do(func() (err error) {
		name, err = s.backend.Leader()
		return err
	})
	return name
}

// Split lets two clients reach quorums that share as few masters as possible, and returns the first shared one. With five masters, client one
// reaches A to C, and client two C to E. With six, they share C and D. With one master, it changes nothing.
func (s *Script) Split(one, two *Client) (shared string) {
	spare := len(s.Minority())
	one.Partition(s.Minority()...)
	two.Partition(s.masters[:spare]...)
	return s.masters[spare]
}

// Note records a note for the reader.
func (s *Script) Note(format string, args ...any) {
	if s.Running() {
		s.record.Record(Event{Kind: Said, Text: fmt.Sprintf(format, args...)})
	}
}

// Now returns the time for Orphans.
func (s *Script) Now() time.Duration { return s.backend.Now() }

// Wait waits for a time.
func (s *Script) Wait(d time.Duration) {
	s.do(func() error { return s.backend.Wait(d) })
}

// WaitForWrite waits until any client has written, for up to MaxWait leases.
func (s *Script) WaitForWrite() {
	s.do(func() error {
		for range 4 * MaxWait {
			if s.record.has(Wrote) {
				return nil
			}
			if err := s.backend.Wait(s.TTL / 4); err != nil {
				return err
			}
		}
		return errors.New("no client writes")
	})
}

// StepClock steps the wall clock of a master.
func (s *Script) StepClock(master string, d time.Duration) {
	s.onMaster(master, Began, FaultClock, fmt.Sprintf("its clock is stepped by %+v", d), func(m BackendMaster) (string, error) { return m.StepClock(d) })
}

// Kill kills masters with SIGKILL.
func (s *Script) Kill(masters ...string) {
	for _, m := range masters {
		s.down[m] = true
		s.onMaster(m, Began, FaultKill, "is killed", BackendMaster.Kill)
	}
}

// Start starts masters again after Kill.
func (s *Script) Start(masters ...string) {
	for _, m := range masters {
		s.down[m] = false
		s.onMaster(m, Ended, FaultKill, "is started again", BackendMaster.Start)
	}
}

// Restart kills a master and starts it again.
func (s *Script) Restart(master string) {
	s.Kill(master)
	s.Start(master)
}

// PowerLoss restarts a master without the data that is not on its disk yet.
func (s *Script) PowerLoss(master string) {
	s.onMaster(master, Began, FaultDataLoss, "loses power and restarts", BackendMaster.PowerLoss)
}

// Hang stops a master until Resume. Its connections stay open.
func (s *Script) Hang(master string) {
	s.silenced, s.down[master] = true, true
	s.onMaster(master, Began, FaultPause, "hangs", BackendMaster.Hang)
}

// Resume ends Hang. The master then executes all requests that it has received.
func (s *Script) Resume(master string) {
	s.down[master] = false
	s.onMaster(master, Ended, FaultPause, "continues", BackendMaster.Resume)
}

// Evict lets masters run out of memory, so that they evict the lock's key.
func (s *Script) Evict(masters ...string) {
	for _, m := range masters {
		s.onMaster(m, Began, FaultDataLoss, "evicts keys", BackendMaster.Evict)
	}
}

// PauseReplication cuts a master off from its replica.
func (s *Script) PauseReplication(master string) {
	s.onMaster(master, Began, FaultPartition, "its replica is cut off", BackendMaster.PauseReplication)
}

// Failover kills a master and promotes its replica.
func (s *Script) Failover(master string) {
	s.onMaster(master, Began, FaultKill, "is killed, and its replica is promoted", BackendMaster.Failover)
}

// SetCounter sets the lock's counter on masters, as an attempt would that reached only them while their clocks were ahead.
func (s *Script) SetCounter(n redlock.Token, masters ...string) {
	for _, name := range masters {
		s.onMaster(name, Began, FaultClock, "its counter is ahead of the others", func(m BackendMaster) (string, error) {
			if err := m.SetCounter(n); err != nil {
				return "", err
			}
			key, err := m.Key()
			return fmt.Sprintf("the counter is %d", key.Counter), err
		})
	}
}

func (s *Script) key(master string) (key Key) {
	s.do(func() error {
		m, err := s.backend.Master(master)
		if err == nil {
			key, err = m.Key()
		}
		return err
	})
	return key
}

// HasKey reports whether a master has the lock's key.
func (s *Script) HasKey(master string) bool { return s.key(master).Held }

// AwaitKey waits until these masters have the holder's key, because a client returns as soon as a quorum has it. The step fails after a
// quarter of a lease. It does nothing for a lock program whose key shows on no master.
func (s *Script) AwaitKey(masters ...string) {
	if !slices.ContainsFunc(s.masters, s.HasKey) {
		return
	}
	end := s.Now() + s.TTL/4
	for _, master := range masters {
		for !s.HasKey(master) && s.Running() {
			s.Require(s.Now() < end, "the holder's key has not reached master "+master)
			s.Wait(s.TTL / 100)
		}
	}
}

// Orphans looks for the lock's key on every master. The script must call it when no client has the lock or asks for it. Then each key is
// an orphan, which keeps the lock from other clients. The keys were set at since or later, and must not have expired yet.
func (s *Script) Orphans(since time.Duration) {
	found := false
	for _, m := range s.masters {
		if s.HasKey(m) {
			found = true
			s.record.Record(Event{Actor: m, Kind: Orphan, Text: "has the lock's key, which belongs to no client"})
		}
	}
	if !found {
		s.Note("no master has the lock's key")
	}
	if late := s.Now() - since; s.Running() && late >= s.TTL {
		s.err = fmt.Errorf("the keys may have expired: they were set %v ago", late.Round(time.Millisecond))
	}
}

// onMaster injects or ends a fault of a master.
func (s *Script) onMaster(name string, kind Kind, fault FaultKind, what string, act func(BackendMaster) (proof string, err error)) {
	s.fault(Event{Actor: name, Kind: kind, Fault: fault}, what, func() (string, error) {
		m, err := s.backend.Master(name)
		if err != nil {
			return "", err
		}
		return act(m)
	})
}

// fault injects or ends a fault, and records it with its proof.
func (s *Script) fault(e Event, what string, act func() (proof string, err error)) {
	s.do(func() error {
		proof, err := act()
		if err != nil {
			return fmt.Errorf("%s %s: %w", e.Actor, what, err)
		}
		e.Text = what
		if proof != "" {
			e.Text += ": " + proof
		}
		s.record.Record(e)
		return nil
	})
}

// holderAt returns a client other than c whose lease had not ended at that time, or nil.
func (s *Script) holderAt(at time.Duration, c *Client) *Client {
	for _, number := range slices.Sorted(maps.Keys(s.clients)) {
		other := s.clients[number]
		if other != c && other.inside && !other.released && (other.until == 0 || at < other.until) {
			return other
		}
	}
	return nil
}

// do runs a step, unless an earlier step has failed. Only a lock on one master may wait for a silent master, because it has no other.
func (s *Script) do(step func() error) {
	if !s.Running() {
		return
	}
	if s.err = step(); errors.Is(s.err, ErrNoReply) && s.silenced && len(s.masters) > 1 {
		s.err = nil
		s.BlameIf(true, WaitsForSilentMaster)
	}
}
