package odds

import (
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"maps"
	"net"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/testenv"
	"github.com/quorumlock/quorumlock/internal/testing/testnet"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// Readers paste the advice's Go snippets into their programs. This test collects the distinct snippets
// for all answers, and type-checks them together against the real redlock package.
func TestAdvicePrintsGoThatCompiles(t *testing.T) {
	const (
		clientCall    = `client\.\w+\(.*?\)\)`             // up to the end of its last option
		optionOrError = `\b(redlock\.)?(With|Err)[A-Z]\w+` // such as redlock.WithTTL or ErrNoQuorum
		anyArguments  = `(\(.*?\))?`
	)
	code := regexp.MustCompile(clientCall + "|" + optionOrError + anyArguments)
	statements := map[string]bool{}
	forEachAdvice(t, func(_ Numbers, _ []Advice, text string) {
		for _, found := range code.FindAllString(text, -1) {
			if !strings.HasPrefix(found, "client.") {
				found = "_ = " + found // turns the value into a statement
			}
			statements[found] = true
		}
	})
	require.NotEmpty(t, statements, "Go code in the advice")
	body := strings.Join(slices.Sorted(maps.Keys(statements)), "\n")

	assertCompiles(t, fmt.Sprintf(adviceProgram, body))
}

// adviceProgram declares the variables that the advice's code refers to.
const adviceProgram = `package p

import (
	"context"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
)

func f(ctx context.Context, client *redlock.Client, name string, work func(context.Context, *redlock.Lock) error,
	period, offset time.Duration, job func(context.Context, time.Time) error,
) {
	%s
}`

// assertCompiles parses and type-checks a Go file.
func assertCompiles(t *testing.T, source string) {
	t.Helper()
	testenv.DependsOnPackages(t, ".", "../../../redlock")
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, "advice.go", source, 0)
	require.NoError(t, err, source)

	config := types.Config{Importer: importer.ForCompiler(files, "gc", exportData)}
	_, err = config.Check("p", files, []*ast.File{file}, nil)
	assert.NoError(t, err, source)
}

// exportData opens the compiler's type information for a package.
func exportData(path string) (io.ReadCloser, error) {
	file, err := exec.Command("go", "list", "-export", "-f", "{{.Export}}", path).Output()
	if err != nil {
		return nil, fmt.Errorf("go list %s: %w", path, err)
	}
	return os.Open(strings.TrimSpace(string(file)))
}

// The advice tells some users to create their client with New, and to work without the lock on
// ErrNoQuorum. This test checks that the client behaves as that advice assumes.
func TestOnlyAClientFromNewStartsWhileRedisIsDown(t *testing.T) {
	addr := startBrokenServer(t)

	// Connect fails during the outage.
	_, err := redlock.Connect(t.Context(), []string{"redis://" + addr})
	assert.ErrorIs(t, err, redlock.ErrNoQuorum)

	// New succeeds.
	master := redis.NewClient(&redis.Options{Addr: addr})
	defer master.Close()
	client, err := redlock.New([]redis.UniversalClient{master})
	require.NoError(t, err)
	defer client.Close()

	// Its calls report an outage, which the caller can tell from a held lock.
	_, err = client.TryAcquire(t.Context(), "job")
	assert.ErrorIs(t, err, redlock.ErrNoQuorum)
	assert.NotErrorIs(t, err, redlock.ErrHeld)

	_, err = client.Acquire(t.Context(), "job", redlock.WithMaxWait(time.Second))
	assert.ErrorIs(t, err, redlock.ErrNoQuorum)
	assert.NotErrorIs(t, err, redlock.ErrHeld)
}

// startBrokenServer returns the address of a server that closes every connection at once.
func startBrokenServer(t *testing.T) string {
	t.Helper()
	return testnet.Serve(t, func(net.Conn) {})
}

// advisedOption matches an option such as redlock.WithTTL(30*time.Second).
var advisedOption = regexp.MustCompile(`redlock\.(\w+)\((\d+)\*time\.(\w+)\)`)

func TestAdvicePrintsOptionsThatTheClientAcceptsTogether(t *testing.T) {
	locks := redlocktest.New(t)
	tried := map[string]bool{} // many answers lead to the same options

	forEachAdvice(t, func(_ Numbers, _ []Advice, text string) {
		printed := strings.Join(advisedOption.FindAllString(text, -1), ", ")
		if tried[printed] {
			return
		}
		tried[printed] = true
		options := parseAdvisedOptions(t, printed)

		// NewClient is the check: it fails the test if the client refuses the options.
		locks.NewClient(options...)
	})
}

// parseAdvisedOptions turns each match of advisedOption in text into the real option.
func parseAdvisedOptions(t *testing.T, text string) []redlock.Option {
	t.Helper()
	functions := map[string]func(time.Duration) redlock.Option{
		"WithTTL":           redlock.WithTTL,
		"WithAutoExtend":    redlock.WithAutoExtend,
		"WithMasterTimeout": redlock.WithMasterTimeout,
		"WithMaxWait":       redlock.WithMaxWait,
		"WithRejoinDelay":   redlock.WithRejoinDelay,
	}

	var options []redlock.Option
	for _, match := range advisedOption.FindAllStringSubmatch(text, -1) {
		name, amount, unit := match[1], match[2], match[3]
		require.Contains(t, functions, name)
		duration, err := parseTime(amount + unit)
		require.NoError(t, err, match[0])
		options = append(options, functions[name](duration))
	}
	return options
}

// Every refuses WithMinHold and WithMaxWait, and needs WithAutoExtend to cancel a hung run.
func TestAdviceForAScheduledJobUsesEveryWhereTheCommandHasAMinimumHold(t *testing.T) {
	scheduled := 0

	forEachAdvice(t, func(_ Numbers, _ []Advice, text string) {
		hasHold := strings.Contains(text, "--min-hold")
		assertContainsIff(t, hasHold, text, "client.Every(")
		if !hasHold {
			return
		}
		scheduled++

		assert.Contains(t, text, "WithAutoExtend")
		assert.NotContains(t, text, "WithMinHold")
		assert.NotContains(t, text, "WithMaxWait")
	})

	assert.Positive(t, scheduled, "no advice has a minimum hold")
}
