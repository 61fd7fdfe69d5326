package fence_test

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"pgregory.net/rapid"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

// A resource is a guarded number.
type resource interface {
	read(redlock.Token) (int, error)
	write(redlock.Token, int) error
}

// eachGuard runs a test with every guard. fresh creates a resource with the value 0, whose guard has seen no token.
func eachGuard(t *testing.T, test func(t *testing.T, fresh func(testing.TB) resource)) {
	t.Run("memory", func(t *testing.T) { test(t, newMemory) })
	t.Run("redis", func(t *testing.T) { test(t, openRedis(t)) })
	t.Run("sql", func(t *testing.T) { test(t, openSQL(t)) })
	t.Run("http", func(t *testing.T) { test(t, openHTTP(t)) })
	t.Run("file", func(t *testing.T) { test(t, newFile) })
}

func newMemory(testing.TB) resource { return memory{new(fence.Value[int])} }

type memory struct{ value *fence.Value[int] }

func (m memory) read(token redlock.Token) (int, error)      { return m.value.Read(token) }
func (m memory) write(token redlock.Token, value int) error { return m.value.Write(token, value) }

type inFile struct {
	t    testing.TB
	file *fence.File
}

func newFile(t testing.TB) resource {
	return inFile{t, fence.NewFileWithoutSync(filepath.Join(t.TempDir(), "number"))}
}

func (f inFile) read(token redlock.Token) (int, error) {
	text, err := f.file.Read(token)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	return parseNumber(f.t, string(text)), err
}

func (f inFile) write(token redlock.Token, value int) error {
	return f.file.Write(token, fmt.Append(nil, value))
}

type inRedis struct {
	t     testing.TB
	value *fence.Redis
}

func openRedis(t testing.TB) func(testing.TB) resource {
	client := connect(t, startRedis(t))
	var n atomic.Int64
	return func(inner testing.TB) resource {
		return inRedis{inner, fence.NewRedis(client, fmt.Sprintf("guarded %d", n.Add(1)))}
	}
}

func (r inRedis) read(token redlock.Token) (int, error) {
	text, ok, err := r.value.Get(bounded(r.t), token)
	if ok != (text != "") {
		r.t.Errorf("ok is %v, and the value is %q", ok, text)
	}
	return parseNumber(r.t, text), err
}

func (r inRedis) write(token redlock.Token, value int) error {
	return r.value.Set(bounded(r.t), token, fmt.Sprint(value))
}

type inSQL struct {
	t     testing.TB
	db    fence.Queryer
	table fence.SQL
	id    int64
}

// numbers is the table of the SQL guard.
var numbers = fence.SQL{Table: "numbers", Key: "id", Mark: "token", Columns: []string{"value"}}

func openSQL(t testing.TB) func(testing.TB) resource {
	db := database(t)
	_, err := db.ExecContext(bounded(t), `CREATE TABLE IF NOT EXISTS numbers (
		id    BIGINT PRIMARY KEY GENERATED ALWAYS AS IDENTITY,
		value BIGINT NOT NULL,
		token BIGINT NOT NULL DEFAULT 0)`)
	must(t, err)
	return func(inner testing.TB) resource {
		s := inSQL{t: inner, db: db, table: numbers}
		must(inner, db.QueryRowContext(bounded(inner), `INSERT INTO numbers (value) VALUES (0) RETURNING id`).Scan(&s.id))
		return s
	}
}

func (s inSQL) read(token redlock.Token) (value int, err error) {
	err = s.table.Get(bounded(s.t), s.db, s.id, token, &value)
	return value, err
}

func (s inSQL) write(token redlock.Token, value int) error {
	return s.table.Set(bounded(s.t), s.db, s.id, token, value)
}

type overHTTP struct {
	t      testing.TB
	client *http.Client
	url    string
}

// openHTTP serves numbers in memory, which only the handler protects. Each has its own path.
func openHTTP(t testing.TB) func(testing.TB) resource {
	var n atomic.Int64
	stored := make([][]byte, 1<<16) // by the number in the path
	path := func(req *http.Request) string { return req.URL.Path }
	server := httptest.NewServer(fence.Handler(new(fence.Guards), path, http.HandlerFunc(
		func(w http.ResponseWriter, req *http.Request) {
			at := &stored[parseNumber(t, strings.TrimPrefix(req.URL.Path, "/"))]
			switch req.Method {
			case http.MethodGet:
				w.Write(*at)
			case http.MethodPut:
				body, err := io.ReadAll(req.Body)
				if err != nil {
					http.Error(w, err.Error(), http.StatusBadRequest)
					return
				}
				*at = body
			}
		})))
	t.Cleanup(server.Close)
	client := &http.Client{Transport: &fence.Transport{Base: server.Client().Transport}}
	return func(inner testing.TB) resource {
		return overHTTP{inner, client, fmt.Sprintf("%s/%d", server.URL, n.Add(1))}
	}
}

func (h overHTTP) read(token redlock.Token) (int, error) {
	text, err := h.do(http.MethodGet, token, "")
	if err != nil {
		return 0, err
	}
	return parseNumber(h.t, text), nil
}

func (h overHTTP) write(token redlock.Token, value int) error {
	_, err := h.do(http.MethodPut, token, fmt.Sprint(value))
	return err
}

func (h overHTTP) do(method string, token redlock.Token, body string) (string, error) {
	ctx := fence.WithToken(bounded(h.t), token)
	req, err := http.NewRequestWithContext(ctx, method, h.url, strings.NewReader(body))
	must(h.t, err)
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

// An operation is a read or a write, with the result that it must have.
type operation struct {
	op    string // read or write
	token redlock.Token
	value int           // that is written, or that an accepted read returns
	seen  redlock.Token // the larger token, if the guard must refuse this one; else 0
}

const largest = 1<<53 - 1 // the largest token

var guardTests = []struct {
	claim string
	steps []operation
}{
	{"a new value is zero", []operation{{"read", 1, 0, 0}}},
	{"a token can be used again", []operation{
		{"read", 33, 0, 0}, {"write", 33, 7, 0}, {"read", 33, 7, 0}, {"write", 33, 8, 0}, {"write", 33, 8, 0}, {"read", 33, 8, 0},
	}},
	{"after a write, smaller tokens are refused", []operation{
		{"write", 34, 7, 0}, {"write", 33, 8, 34}, {"read", 33, 0, 34}, {"read", 34, 7, 0},
	}},
	{"after a read, smaller tokens are refused", []operation{
		{"read", 34, 0, 0}, {"write", 33, 8, 34}, {"read", 33, 0, 34}, {"read", 34, 0, 0},
	}},
	{"a paused holder cannot overwrite the value after a later holder has read it", []operation{
		{"read", 33, 0, 0}, {"read", 34, 0, 0}, {"write", 33, 1, 34}, {"write", 34, 2, 0}, {"read", 35, 2, 0},
	}},
	{"a refused operation does not change the largest token", []operation{
		{"write", 34, 7, 0}, {"write", 1, 8, 34}, {"write", 34, 9, 0}, {"read", 33, 0, 34}, {"read", 34, 9, 0},
	}},
	{"tokens may have gaps", []operation{
		{"write", 1, 7, 0}, {"write", largest, 8, 0}, {"write", 1, 9, largest}, {"read", largest, 8, 0},
	}},
	{"large tokens are compared exactly", []operation{
		{"write", largest - 1, 7, 0}, {"write", largest - 2, 8, largest - 1}, {"write", largest, 9, 0},
		{"read", largest - 1, 0, largest}, {"read", largest, 9, 0},
	}},
	{"tokens are compared as numbers, not as text", []operation{
		{"write", 9, 7, 0}, {"write", 10, 8, 0}, {"read", 9, 0, 10},
	}},
}

func TestGuardsAcceptAndRefuseTokens(t *testing.T) {
	eachGuard(t, func(t *testing.T, fresh func(testing.TB) resource) {
		for _, c := range guardTests {
			t.Run(c.claim, func(t *testing.T) {
				r := fresh(t)
				for _, step := range c.steps {
					perform(t, r, step)
				}
			})
		}
	})
}

func TestGuardsRefuseInvalidTokens(t *testing.T) {
	eachGuard(t, func(t *testing.T, fresh func(testing.TB) resource) {
		r := fresh(t)
		must(t, r.write(2, 7))
		for _, token := range []redlock.Token{0, -1, 1 << 53, 1<<53 + 1, 1<<63 - 1} {
			_, err := r.read(token)
			mustBe(t, err, redlock.ErrInvalid)
			mustBe(t, r.write(token, 8), redlock.ErrInvalid)
		}
		perform(t, r, operation{"read", 2, 7, 0}) // the guard has not recorded them
	})
}

// A model does what every guard must do.
type model struct {
	mark  redlock.Token
	value int
}

func (m *model) next(op string, token redlock.Token, value int) operation {
	if token < m.mark {
		return operation{op, token, value, m.mark}
	}
	m.mark = token
	if op == "write" {
		m.value = value
	}
	return operation{op, token, m.value, 0}
}

func TestGuardsBehaveLikeTheModel(t *testing.T) {
	eachGuard(t, func(t *testing.T, fresh func(testing.TB) resource) {
		rapid.Check(t, func(rt *rapid.T) {
			r, m := fresh(t), model{}
			tokens := rapid.OneOf(rapid.Uint64Range(1, 5), rapid.Uint64Range(largest-2, largest), rapid.Uint64Range(1, largest))
			for i := range rapid.IntRange(1, 12).Draw(rt, "steps") {
				op := rapid.SampledFrom([]string{"read", "write"}).Draw(rt, "op")
				perform(rt, r, m.next(op, redlock.Token(tokens.Draw(rt, "token")), i+1))
			}
		})
	})
}

// perform carries out one operation and checks its result.
func perform(t rapid.TB, r resource, step operation) {
	t.Helper()
	found, err := step.value, error(nil) // a write returns no value
	if step.op == "read" {
		found, err = r.read(step.token)
	} else {
		err = r.write(step.token, step.value)
	}
	if step.seen == 0 {
		if err != nil || found != step.value {
			t.Fatalf("%s with token %d: %d, %v; want %d", step.op, step.token, found, err, step.value)
		}
		return
	}
	want := fence.StaleError{Token: step.token, Seen: step.seen}
	stale, ok := errors.AsType[*fence.StaleError](err)
	if !ok || *stale != want || !errors.Is(err, fence.ErrStale) {
		t.Fatalf("%s with token %d: %v; want %v", step.op, step.token, err, &want)
	}
}
