package fence_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/quorumlock/quorumlock/internal/testing/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

// A resource is a guarded number.
type resource interface {
	read(context.Context, redlock.Token) (int, error)
	write(context.Context, redlock.Token, int) error
}

// eachGuard runs a test with every guard. Each call to newResource creates a resource with the
// value 0, whose guard has seen no token.
func eachGuard(t *testing.T, test func(t *testing.T, newResource func(testing.TB) resource)) {
	t.Run("memory", func(t *testing.T) { test(t, newMemory) })
	t.Run("redis", func(t *testing.T) { test(t, openRedis(t)) })
	t.Run("sql", func(t *testing.T) { test(t, openSQL(t)) })
	t.Run("http", func(t *testing.T) { test(t, openHTTP(t)) })
	t.Run("file", func(t *testing.T) { test(t, newFile) })
}

// An operation is a read or a write, with the result that it must have.
type operation struct {
	op        string // read or write
	token     redlock.Token
	value     int           // the value to write, or the value that an accepted read returns
	refusedBy redlock.Token // the largest token that the guard has seen, or 0 if it must accept this one
}

const (
	read  = "read"
	write = "write"

	maxToken = 1<<53 - 1 // the largest valid token
)

func TestGuardsAcceptAndRefuseTokens(t *testing.T) {
	tests := []struct {
		name  string
		steps []operation
	}{
		{name: "a new value is zero", steps: []operation{
			{op: read, token: 1, value: 0},
		}},
		{name: "a token can be used again", steps: []operation{
			{op: read, token: 33, value: 0},
			{op: write, token: 33, value: 7},
			{op: read, token: 33, value: 7},
			{op: write, token: 33, value: 8},
			{op: write, token: 33, value: 8},
			{op: read, token: 33, value: 8},
		}},
		{name: "after a write, smaller tokens are refused", steps: []operation{
			{op: write, token: 34, value: 7},
			{op: write, token: 33, value: 8, refusedBy: 34},
			{op: read, token: 33, refusedBy: 34},
			{op: read, token: 34, value: 7},
		}},
		{name: "after a read, smaller tokens are refused", steps: []operation{
			{op: read, token: 34, value: 0},
			{op: write, token: 33, value: 8, refusedBy: 34},
			{op: read, token: 33, refusedBy: 34},
			{op: read, token: 34, value: 0},
		}},
		{name: "a paused holder cannot overwrite the value after a later holder has read it", steps: []operation{
			{op: read, token: 33, value: 0},
			{op: read, token: 34, value: 0},
			{op: write, token: 33, value: 1, refusedBy: 34},
			{op: write, token: 34, value: 2},
			{op: read, token: 35, value: 2},
		}},
		{name: "a refused operation does not change the largest token", steps: []operation{
			{op: write, token: 34, value: 7},
			{op: write, token: 1, value: 8, refusedBy: 34},
			{op: write, token: 34, value: 9},
			{op: read, token: 33, refusedBy: 34},
			{op: read, token: 34, value: 9},
		}},
		{name: "tokens may have gaps", steps: []operation{
			{op: write, token: 1, value: 7},
			{op: write, token: maxToken, value: 8},
			{op: write, token: 1, value: 9, refusedBy: maxToken},
			{op: read, token: maxToken, value: 8},
		}},
		{name: "large tokens are compared exactly", steps: []operation{
			{op: write, token: maxToken - 1, value: 7},
			{op: write, token: maxToken - 2, value: 8, refusedBy: maxToken - 1},
			{op: write, token: maxToken, value: 9},
			{op: read, token: maxToken - 1, refusedBy: maxToken},
			{op: read, token: maxToken, value: 9},
		}},
		{name: "tokens are compared as numbers, not as text", steps: []operation{
			{op: write, token: 9, value: 7},
			{op: write, token: 10, value: 8},
			{op: read, token: 9, refusedBy: 10},
		}},
	}
	eachGuard(t, func(t *testing.T, newResource func(testing.TB) resource) {
		ctx := testenv.Bounded(t)
		for _, tt := range tests {
			t.Run(tt.name, func(t *testing.T) {
				r := newResource(t)

				for _, step := range tt.steps {
					performAndCheck(ctx, t, r, step)
				}
			})
		}
	})
}

func TestGuardsRefuseInvalidTokens(t *testing.T) {
	eachGuard(t, func(t *testing.T, newResource func(testing.TB) resource) {
		ctx := testenv.Bounded(t)
		r := newResource(t)
		performAndCheck(ctx, t, r, operation{op: write, token: 2, value: 7})

		for _, token := range []redlock.Token{0, -1, maxToken + 1, maxToken + 2, math.MaxInt64} {
			_, err := r.read(ctx, token)
			require.ErrorIs(t, err, redlock.ErrInvalid, "read with token %d", token)
			require.ErrorIs(t, r.write(ctx, token, 8), redlock.ErrInvalid, "write with token %d", token)
		}

		performAndCheck(ctx, t, r, operation{op: read, token: 2, value: 7}) // the guard has recorded none of them
	})
}

// A model is the specification of a guard: it refuses any token below the largest that it has seen.
type model struct {
	largestToken redlock.Token
	value        int
}

// next applies an operation to the model, and returns it with its expected result.
func (m *model) next(op string, token redlock.Token, value int) operation {
	if token < m.largestToken {
		return operation{op: op, token: token, value: value, refusedBy: m.largestToken}
	}
	m.largestToken = token
	if op == write {
		m.value = value
	}
	return operation{op: op, token: token, value: m.value}
}

func TestGuardsBehaveLikeTheModel(t *testing.T) {
	eachGuard(t, func(t *testing.T, newResource func(testing.TB) resource) {
		ctx := testenv.Bounded(t)
		rapid.Check(t, func(rt *rapid.T) {
			r, m := newResource(t), model{}
			// The two narrow ranges make equal and adjacent tokens likely.
			tokens := rapid.OneOf(
				rapid.Uint64Range(1, 5),
				rapid.Uint64Range(maxToken-2, maxToken),
				rapid.Uint64Range(1, maxToken),
			)

			for i := range rapid.IntRange(1, 12).Draw(rt, "steps") {
				op := rapid.SampledFrom([]string{read, write}).Draw(rt, "op")
				token := redlock.Token(tokens.Draw(rt, "token"))
				uniqueValue := i + 1

				performAndCheck(ctx, rt, r, m.next(op, token, uniqueValue))
			}
		})
	})
}

// performAndCheck carries out one operation and checks its result.
func performAndCheck(ctx context.Context, t rapid.TB, r resource, step operation) {
	t.Helper()

	var found int
	var err error
	if step.op == read {
		found, err = r.read(ctx, step.token)
	} else {
		err = r.write(ctx, step.token, step.value)
	}

	if step.refusedBy != 0 {
		require.ErrorIs(t, err, fence.ErrStale, "%s with token %d", step.op, step.token)
		requireStale(t, err, fence.StaleError{Token: step.token, Seen: step.refusedBy})
		return
	}
	require.NoError(t, err, "%s with token %d", step.op, step.token)
	if step.op == read {
		require.Equal(t, step.value, found, "read with token %d", step.token)
	}
}

// The rest of this file adapts each guard to the resource interface.

func newMemory(testing.TB) resource { return inMemory{new(fence.Value[int])} }

// inMemory is a resource that fence.Value guards.
type inMemory struct{ value *fence.Value[int] }

func (m inMemory) read(ctx context.Context, token redlock.Token) (int, error) {
	return m.value.Read(ctx, token)
}
func (m inMemory) write(ctx context.Context, token redlock.Token, value int) error {
	return m.value.Write(ctx, token, value)
}

// inFile is a resource that fence.File guards.
type inFile struct {
	t    testing.TB
	file *fence.File
}

func newFile(t testing.TB) resource {
	return inFile{t, fence.NewFileWithoutSync(filepath.Join(t.TempDir(), "number"))}
}

func (f inFile) read(ctx context.Context, token redlock.Token) (int, error) {
	text, err := f.file.Read(ctx, token)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	return parseNumber(f.t, string(text)), err
}

func (f inFile) write(ctx context.Context, token redlock.Token, value int) error {
	return f.file.Write(ctx, token, fmt.Append(nil, value))
}

// inRedis is a resource that fence.Redis guards.
type inRedis struct {
	t     testing.TB
	value *fence.Redis
}

// openRedis starts a server, and returns a function that creates resources on it.
func openRedis(t testing.TB) func(testing.TB) resource {
	client := connect(t, startRedis(t))
	var n atomic.Int64
	return func(inner testing.TB) resource {
		return inRedis{inner, fence.NewRedis(client, fmt.Sprintf("guarded %d", n.Add(1)))}
	}
}

func (r inRedis) read(ctx context.Context, token redlock.Token) (int, error) {
	text, ok, err := r.value.Get(ctx, token)
	assert.Equal(r.t, text != "", ok, "whether Get found a value; it returned %q", text)
	return parseNumber(r.t, text), err
}

func (r inRedis) write(ctx context.Context, token redlock.Token, value int) error {
	return r.value.Set(ctx, token, fmt.Sprint(value))
}

// inSQL is a resource that fence.SQL guards.
type inSQL struct {
	db    fence.Queryer
	table fence.SQL
	id    int64
}

// numbers is the table of the SQL guard.
var numbers = fence.SQL{Table: "numbers", Key: "id", Mark: "token", Columns: []string{"value"}}

// openSQL creates the table, and returns a function that inserts a row for each resource.
func openSQL(t testing.TB) func(testing.TB) resource {
	db := database(t)
	_, err := db.ExecContext(testenv.Bounded(t), `CREATE TABLE IF NOT EXISTS numbers (
		id    BIGINT PRIMARY KEY GENERATED ALWAYS AS IDENTITY,
		value BIGINT NOT NULL,
		token BIGINT NOT NULL DEFAULT 0, token_holder VARCHAR(40))`)
	require.NoError(t, err)

	return func(inner testing.TB) resource {
		s := inSQL{db: db, table: numbers}
		row := db.QueryRowContext(testenv.Bounded(inner), `INSERT INTO numbers (value) VALUES (0) RETURNING id`)
		require.NoError(inner, row.Scan(&s.id))
		return s
	}
}

func (s inSQL) read(ctx context.Context, token redlock.Token) (value int, err error) {
	err = s.table.Get(ctx, s.db, s.id, token, &value)
	return value, err
}

func (s inSQL) write(ctx context.Context, token redlock.Token, value int) error {
	return s.table.Set(ctx, s.db, s.id, token, value)
}

// overHTTP is a resource that fence.Handler guards.
type overHTTP struct {
	t      testing.TB
	client *http.Client
	url    string
}

// storedBodiesHandler stores the body of a PUT to a path such as /7, and returns it to a GET. It has no
// mutex, so only the guard around it keeps requests apart.
func storedBodiesHandler(t testing.TB) http.HandlerFunc {
	const maxResources = 1 << 16
	stored := make([][]byte, maxResources)
	return func(w http.ResponseWriter, req *http.Request) {
		id := parseNumber(t, strings.TrimPrefix(req.URL.Path, "/"))
		switch req.Method {
		case http.MethodGet:
			w.Write(stored[id])
		case http.MethodPut:
			body, err := io.ReadAll(req.Body)
			if err != nil {
				http.Error(w, err.Error(), http.StatusBadRequest)
				return
			}
			stored[id] = body
		}
	}
}

// openHTTP starts a server, and returns a function that creates resources on it, each with its own path.
func openHTTP(t testing.TB) func(testing.TB) resource {
	var n atomic.Int64
	server := httptest.NewTestServer(t, guardByPath(storedBodiesHandler(t)))

	client := &http.Client{Transport: &fence.Transport{Base: server.Client().Transport}}
	return func(inner testing.TB) resource {
		return overHTTP{inner, client, fmt.Sprintf("%s/%d", server.URL, n.Add(1))}
	}
}

func (h overHTTP) read(ctx context.Context, token redlock.Token) (int, error) {
	text, err := h.do(ctx, http.MethodGet, token, "")
	if err != nil {
		return 0, err
	}
	return parseNumber(h.t, text), nil
}

func (h overHTTP) write(ctx context.Context, token redlock.Token, value int) error {
	_, err := h.do(ctx, http.MethodPut, token, fmt.Sprint(value))
	return err
}

func (h overHTTP) do(ctx context.Context, method string, token redlock.Token, body string) (string, error) {
	req, err := http.NewRequestWithContext(fence.WithToken(ctx, token), method, h.url, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	resp, err := h.client.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()

	if err := fence.Refused(resp); err != nil {
		return "", err
	}
	text, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", resp.Status, text)
	}
	return string(text), err
}
