package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"

	"github.com/quorumlock/quorumlock/internal/servers/child"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
)

// A Pool manages the clusters of one [System]. It is safe for concurrent use.
type Pool struct {
	System
	inUse chan struct{} // semaphore with one element per cluster in use
	stock masters.Stock[*Cluster]

	mu     sync.Mutex
	folder *masters.Folder // nil until the first cluster is started
}

// maxClusters limits how many clusters a pool runs at once, since each adds up to three servers
// competing for CPU time.
const maxClusters = 2

// NewPool returns an empty pool.
func NewPool(s System) *Pool {
	return &Pool{System: s, inUse: make(chan struct{}, maxClusters)}
}

// Take returns a cluster that has never had a fault injected. It blocks while too many clusters are
// in use.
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

// Return puts c back in the pool, or closes it if a fault was injected or a server has exited. The
// caller must already have shut down the cluster's clients.
func (p *Pool) Return(c *Cluster) error {
	defer func() { <-p.inUse }()
	unfit := func(s *Server) bool { return s.HadFault || s.Ended() != nil }
	return p.stock.Return(c, !slices.ContainsFunc(c.Servers, unfit))
}

// Close terminates the idle clusters and removes all files. Any clusters in use must be returned
// first.
func (p *Pool) Close() (err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	err = p.stock.Clear()
	if p.folder != nil {
		// A killed PostgreSQL server leaves its socket folder behind.
		err = errors.Join(err, os.RemoveAll(p.folder.Path), child.RemoveAbandonedDirs())
		p.folder = nil // several locks may share the pool, and each of them closes it
	}
	return err
}
