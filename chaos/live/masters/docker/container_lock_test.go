//go:build long

package docker

import (
	"cmp"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/ory/dockertest/v3"
	"github.com/ory/dockertest/v3/docker"

	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock"
)

// Of five masters in containers, one hangs and one is killed. Then a third one hangs.
func TestAcquireNeedsThreeOfFiveContainers(t *testing.T) {
	masterstest.Need(t, Kind) // dockertest would pull a missing image
	e, err := connectEngine()
	must(t, err)
	pool := e.pool
	pool.MaxWait = time.Minute
	pool.Client.SetTimeout(time.Minute) // an engine that hangs fails the test, and not the run
	repository, tag, _ := strings.Cut(cmp.Or(os.Getenv(imageVar), "redis:7.4"), ":")
	var containers, urls []string
	for range 5 {
		r, err := pool.RunWithOptions(&dockertest.RunOptions{
			Repository: repository, Tag: tag,
			Cmd:          strings.Fields("redis-server --appendonly yes --appendfsync always --maxmemory-policy noeviction --protected-mode no"),
			PortBindings: map[docker.Port][]docker.PortBinding{"6379/tcp": {{HostIP: "127.0.0.1"}}},
		})
		must(t, err)
		r.Expire(600) // should this process not live to do it
		t.Cleanup(func() { must(t, pool.Purge(r)) })
		containers = append(containers, r.Container.ID)
		port := r.GetPort("6379/tcp")
		if port == "" {
			t.Fatal("the engine has published no port") // the URL would lead to whatever listens on 6379
		}
		urls = append(urls, "redis://127.0.0.1:"+port)
	}
	var client *redlock.Client
	for _, quorum := range []int{5, 3} { // Docker accepts connections before the server behind them does, so wait for all
		must(t, pool.Retry(func() (err error) {
			client, err = redlock.Connect(t.Context(), urls, redlock.WithQuorum(quorum))
			return err
		}))
		defer client.Close()
	}

	var last redlock.Token
	use := func() {
		t.Helper()
		l, err := client.Acquire(bounded(t), "lock")
		must(t, err)
		if l.Token() <= last {
			t.Errorf("token %d after %d", l.Token(), last)
		}
		last = l.Token()
		must(t, l.Release(bounded(t)))
	}
	use()
	must(t, pool.Client.PauseContainer(containers[0]))
	use()
	must(t, pool.Client.KillContainer(docker.KillContainerOptions{ID: containers[1], Signal: docker.SIGKILL}))
	use()
	must(t, pool.Client.PauseContainer(containers[2]))
	_, err = client.TryAcquire(bounded(t), "lock")
	testenv.ErrorIs(t, err, redlock.ErrNoQuorum)
	must(t, pool.Client.UnpauseContainer(containers[0]))
	must(t, pool.Client.UnpauseContainer(containers[2]))
	use()
}
