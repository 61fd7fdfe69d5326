package fence_test

import (
	"context"
	"database/sql"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

func TestGuardsRefuseAReadersWrite(t *testing.T) {
	reader := twin(t.Context(), t, "lock", redlock.WithShared())
	ctx, token := reader.Context(), reader.Token()
	reached := func() error {
		t.Error("the write has reached the resource")
		return nil
	}
	db := sql.OpenDB(fakeDB(func(string, values) ([]values, error) { return nil, reached() }))
	defer db.Close()

	for guard, err := range map[string]error{
		"Guard":  new(fence.Guard).Do(ctx, token, reached),
		"Guards": new(fence.Guards).Do(ctx, "a", token, reached),
		"Value":  new(fence.Value[int]).Write(ctx, token, 1),
		"Redis":  fence.NewRedis(connect(t, startRedis(t)), "a").Set(ctx, token, "1"),
		"File":   fence.NewFile(filepath.Join(t.TempDir(), "a")).Write(ctx, token, nil),
		"SQL":    sqlStock.Set(ctx, db, "a", token, 1),
		"MySQL":  fence.MySQL(sqlStock).Set(ctx, db, "a", token, 1),
	} {
		assert.ErrorIs(t, err, redlock.ErrInvalid, guard)
		assert.ErrorContains(t, err, "a reader cannot write", guard)
	}
}

func TestGuardsAcceptAWriterThatIsAlsoAReaderOfAnotherLock(t *testing.T) {
	reader := twin(t.Context(), t, "catalog", redlock.WithShared())
	writer := twin(reader.Context(), t, "order")
	require.Equal(t, reader.Token(), writer.Token())

	assert.NoError(t, new(fence.Value[int]).Write(writer.Context(), writer.Token(), 1), "the same token")
	assert.NoError(t, new(fence.Value[int]).Write(reader.Context(), reader.Token()+1, 1), "another token")
}

func TestRequireLetsTheStoreRefuseAReadersWrite(t *testing.T) {
	reader := twin(t.Context(), t, "lock", redlock.WithShared())
	store := fence.Require(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		token, _ := fence.TokenFrom(req.Context())
		if err := new(fence.Value[int]).Write(req.Context(), token, 1); err != nil {
			fence.Error(w, err)
		}
	}))
	client := &http.Client{Transport: &fence.Transport{Base: httptest.NewTestServer(t, store).Client().Transport}}
	status := func(ctx context.Context) int {
		req, err := http.NewRequestWithContext(fence.WithToken(ctx, reader.Token()), http.MethodPost, "http://example.com", nil)
		require.NoError(t, err)
		resp, err := client.Do(req)
		require.NoError(t, err)
		defer resp.Body.Close()
		return resp.StatusCode
	}

	assert.Equal(t, http.StatusBadRequest, status(reader.Context()))
	assert.Equal(t, http.StatusOK, status(redlock.WithoutLocks(reader.Context())), "a bare token")
}

func TestWithLockFindsThatItsJobIsAReader(t *testing.T) {
	t.Setenv("REDLOCK_SHARED", "1")
	t.Setenv("REDLOCK_TOKEN", fmt.Sprint(ourToken))
	write := func(token redlock.Token) error {
		return new(fence.Value[int]).Write(fence.WithLock(t.Context(), "a", 0, token), token, 1)
	}

	assert.ErrorIs(t, write(ourToken), redlock.ErrInvalid)
	assert.NoError(t, write(laterToken), "the token of another lock")
}
