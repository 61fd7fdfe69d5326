package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/internal/child"
)

// Pool has the clusters of one system. Its methods may be called from any goroutine.
type Pool struct {
	System
	inUse chan struct{} // has a value for each cluster in use
	stock masters.Stock[*Cluster]

	mu     sync.Mutex
	folder *masters.Folder // nil before the first start
}

// mostClusters is how many clusters a pool runs at a time. Each has up to three servers, which compete for the processors.
const mostClusters = 2

// NewPool returns a pool without clusters.
func NewPool(s System) *Pool {
	return &Pool{System: s, inUse: make(chan struct{}, mostClusters)}
}

// Take returns a cluster in which no server has had a fault. It waits while too many are in use.
func (p *Pool) Take(ctx context.Context) (*Cluster, error) {
	select {
	case p.inUse <- struct{}{}:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	c, err := p.stock.Take(p.System, false, func() (*Cluster, error) {
		c := new(Cluster)
		err := p.createFolder(ctx)
		if err == nil {
			err = c.start(ctx, p.System, p.folder)
		}
		if err != nil {
			return nil, errors.Join(err, c.Close())
		}
		return c, nil
	})
	if err != nil {
		<-p.inUse
		return nil, err
	}
	c.runs++
	c.Lock = fmt.Sprintf("quorumlock-run-%d", c.runs)
	return c, nil
}

func (p *Pool) createFolder(ctx context.Context) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.folder != nil {
		return nil
	}
	dir, err := child.TempDir()
	if err == nil {
		p.folder, err = masters.OpenFolder(ctx, dir, false)
	}
	return err
}

// Return keeps a cluster for the next Take, or ends it if a fault was injected. The caller must have ended its clients.
func (p *Pool) Return(c *Cluster) error {
	defer func() { <-p.inUse }()
	unfit := func(s *Server) bool { return s.HadFault || s.Ended() != nil }
	return p.stock.Return(c, !slices.ContainsFunc(c.Servers, unfit))
}

// Close ends the idle clusters, and removes all files. The caller must have returned the others.
func (p *Pool) Close() (err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	err = p.stock.Clear()
	if p.folder != nil {
		// A killed server of PostgreSQL leaves the folder of its socket behind.
		err = errors.Join(err, os.RemoveAll(p.folder.Path), child.RemoveAbandonedDirs())
		p.folder = nil // several locks may share the pool, and each closes it
	}
	return err
}
