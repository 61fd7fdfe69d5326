//go:build long

package docker

import (
	"cmp"
	"context"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/ory/dockertest/v3"
	"github.com/ory/dockertest/v3/docker"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
	"github.com/quorumlock/quorumlock/redlock"
)

// startRedisContainer starts a durable master, and returns its container ID and URL.
func startRedisContainer(t *testing.T, e *engine) (id, url string) {
	t.Helper()
	const command = "redis-server --appendonly yes --appendfsync always --maxmemory-policy noeviction --protected-mode no"
	repository, tag, _ := strings.Cut(cmp.Or(os.Getenv(imageVar), "redis:7.4"), ":")
	r, err := e.pool.RunWithOptions(&dockertest.RunOptions{
		Repository:   repository,
		Tag:          tag,
		Cmd:          strings.Fields(command),
		PortBindings: map[docker.Port][]docker.PortBinding{"6379/tcp": {{HostIP: "127.0.0.1"}}},
	})
	require.NoError(t, err)
	r.Expire(600) // seconds, in case this process dies before its cleanup
	t.Cleanup(func() { require.NoError(t, e.remove(context.Background(), r.Container.ID)) })

	// Without a port, the URL would lead to whatever listens on 6379.
	port := r.GetPort("6379/tcp")
	require.NotEmpty(t, port, "the published port")
	return r.Container.ID, "redis://127.0.0.1:" + port
}

// awaitClient retries until it can connect a client with the given quorum, and closes the client
// after the test.
func awaitClient(t *testing.T, pool *dockertest.Pool, urls []string, quorum int) (client *redlock.Client) {
	t.Helper()
	require.NoError(t, pool.Retry(func() (err error) {
		client, err = redlock.Connect(t.Context(), urls, redlock.WithQuorum(quorum))
		return err
	}))
	t.Cleanup(func() { client.Close() })
	return client
}

// Of five masters in containers, one hangs and one is killed. Then a third one hangs.
func TestAcquireNeedsThreeOfFiveContainers(t *testing.T) {
	masterstest.Need(t, Kind) // dockertest would pull a missing image
	e, err := connectEngine()
	require.NoError(t, err)
	pool := e.pool
	pool.MaxWait = time.Minute
	pool.Client.SetTimeout(time.Minute) // a hung engine must fail only this test

	var containers, urls []string
	for range 5 {
		id, url := startRedisContainer(t, e)
		containers = append(containers, id)
		urls = append(urls, url)
	}

	// Docker accepts connections before the server does, so first wait for all five masters.
	const all, majority = 5, 3
	awaitClient(t, pool, urls, all)
	client := awaitClient(t, pool, urls, majority)

	var last redlock.Token
	mustAcquireAndRelease := func() {
		t.Helper()
		l, err := client.Acquire(testenv.Bounded(t), "lock")
		require.NoError(t, err)
		assert.Greater(t, l.Token(), last)
		last = l.Token()
		require.NoError(t, l.Release(testenv.Bounded(t)))
	}
	mustAcquireAndRelease()

	// Four masters are left.
	require.NoError(t, pool.Client.PauseContainer(containers[0]))
	mustAcquireAndRelease()

	// Three masters are still a majority.
	require.NoError(t, pool.Client.KillContainer(docker.KillContainerOptions{ID: containers[1], Signal: docker.SIGKILL}))
	mustAcquireAndRelease()

	// Two are not.
	require.NoError(t, pool.Client.PauseContainer(containers[2]))
	_, err = client.TryAcquire(testenv.Bounded(t), "lock")
	require.ErrorIs(t, err, redlock.ErrNoQuorum)

	// The lock is available again once the hung masters resume.
	require.NoError(t, pool.Client.UnpauseContainer(containers[0]))
	require.NoError(t, pool.Client.UnpauseContainer(containers[2]))
	mustAcquireAndRelease()
}
