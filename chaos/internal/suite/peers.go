//go:build unix

package suite

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/live/cluster"
	"github.com/quorumlock/quorumlock/internal/servers/cmdline"
	"github.com/quorumlock/quorumlock/internal/servers/masters/probe"
	"github.com/quorumlock/quorumlock/internal/spelling"
)

// A peer is a third-party lock provided by the chaos/peers program. It corresponds to one line of
// "peers list" output.
type peer struct {
	Name    string `json:"name"`
	About   string `json:"about"`
	Servers string `json:"servers"` // server type
	Count   int    `json:"count"`   // number of servers
	MinTTL  int64  `json:"min_ttl_ms"`
	Version string `json:"version"` // server version; "" for Redis
	// Measured describes how "peers serve --defaults" configures the servers. It is empty if the
	// program lacks that flag.
	Measured    string `json:"measured"`
	Unavailable string `json:"unavailable"` // why the servers cannot run on this machine
}

// findPeers looks for the chaos/peers executable in the locations used by make and go install.
func findPeers() (string, error) {
	chaosProgram, _ := os.Executable()
	for _, place := range []string{filepath.Join(filepath.Dir(chaosProgram), "peers"), "out/peers", "peers"} {
		if program, err := exec.LookPath(place); err == nil {
			return program, nil
		}
	}
	return "", fmt.Errorf("--peers needs the peers program, which was not found next to chaos, in out or on PATH; run: go install %s/chaos/peers@latest",
		cmdline.Module)
}

// listPeers returns the locks in program that are selected by want, which is "all" or a
// comma-separated list of names. With "all", locks that cannot run on this machine are printed and
// returned in missing; naming such a lock is an error. If program is empty, findPeers locates it.
func listPeers(ctx context.Context, w io.Writer, program, want string) (locks []externalLock, missing []string, err error) {
	if program == "" {
		if program, err = findPeers(); err != nil {
			return nil, nil, err
		}
	}
	out, err := exec.CommandContext(ctx, program, "list").Output()
	if err != nil {
		return nil, nil, fmt.Errorf("%s list: %w", program, err)
	}
	var peers []peer
	for lines := json.NewDecoder(bytes.NewReader(out)); lines.More(); {
		var p peer
		if err := lines.Decode(&p); err != nil {
			return nil, nil, fmt.Errorf("%s list: %w", program, err)
		}
		peers = append(peers, p)
	}
	if peers, err = choosePeers(peers, want); err != nil {
		return nil, nil, err
	}
	systems := map[string]*cluster.Pool{}
	for _, p := range peers {
		if p.Unavailable != "" && !meansAll(want) {
			return nil, nil, fmt.Errorf("%s cannot run here: %s", p.Name, p.Unavailable)
		}
		if p.Unavailable != "" {
			missing = append(missing, warnOfMissing(w, p.Name, p.Unavailable))
			continue
		}
		lock := externalLock{
			Name:     p.Name,
			About:    p.About,
			Program:  fmt.Sprintf("%s lock %s", cmdline.Quote(program), p.Name),
			Masters:  maxMasters,
			like:     append(onOneMaster, onFiveMasters...),
			minTTL:   time.Duration(p.MinTTL) * time.Millisecond,
			option:   cmdline.Setting("PEERS", p.Name),
			version:  p.Version,
			measured: p.Measured,
		}
		if p.Servers != "redis" {
			if systems[p.Servers] == nil {
				command := fmt.Sprintf("%s serve %s", cmdline.Quote(program), p.Servers)
				system := cluster.System{Name: p.Servers, Command: command, Servers: p.Count}
				systems[p.Servers] = cluster.NewPool(system)
			}
			lock.clusters = systems[p.Servers]
			lock.Masters = p.Count
		}
		locks = append(locks, lock)
	}
	if len(locks) == 0 {
		return nil, nil, fmt.Errorf("none of the requested locks (%s) can run here", want)
	}
	return locks, missing, nil
}

// warnOfMissing prints why a peer cannot run on this machine and returns its entry for the results.
func warnOfMissing(w io.Writer, name, reason string) string {
	fmt.Fprintf(w, "WARNING: skipping %s: %s\n", name, reason)
	return fmt.Sprintf("%s (%s)", name, reason)
}

// omitBrokenPeers starts the servers of each non-Redis system and drops the peers whose servers
// fail to start. It never drops a peer that the user selected by name. The runs reuse these
// servers, so the check adds no time.
func (s *Suite) omitBrokenPeers(ctx context.Context, w io.Writer) error {
	if !meansAll(s.sel.Peers) {
		return nil
	}
	var working []externalLock
	failures := map[*cluster.Pool]error{} // several peers may share a cluster
	for _, l := range s.sel.external {
		failure, tried := failures[l.clusters]
		if l.clusters != nil && !tried && s.sel.Scheme != l.Name {
			failure = tryCluster(ctx, l.clusters)
			failures[l.clusters] = failure
		}
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case failure == nil:
			working = append(working, l)
		default:
			reason := fmt.Sprintf("%s; reinstall its server, or see the full error with %s",
				probe.Line(failure), l.option)
			s.missing = append(s.missing, warnOfMissing(w, l.Name, reason))
		}
	}
	if len(working) == 0 {
		return errors.New("none of the other locks can run here")
	}
	s.sel.external = working
	return nil
}

// tryCluster starts a cluster and leaves it in pool. If the cluster fails to start, it closes pool.
func tryCluster(ctx context.Context, pool *cluster.Pool) error {
	c, err := pool.Take(ctx)
	if err != nil {
		return errors.Join(err, pool.Close())
	}
	return pool.Return(c)
}

func meansAll(peers string) bool { return spelling.Fold(peers) == "all" }

// choosePeers returns the peers selected by want, preserving their order in all. It may modify all.
func choosePeers(all []peer, want string) ([]peer, error) {
	if meansAll(want) {
		return all, nil
	}
	wanted := map[peer]bool{}
	for name := range strings.SplitSeq(want, ",") {
		p, err := chaos.ByName("lock", all, strings.TrimSpace(name), func(p peer) string { return p.Name })
		if err != nil {
			return nil, fmt.Errorf("%w, or all%s", err, spelling.Hint(name, []string{"all"}))
		}
		wanted[p] = true
	}
	return slices.DeleteFunc(all, func(p peer) bool { return !wanted[p] }), nil
}
