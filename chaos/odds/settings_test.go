package odds

import (
	"errors"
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

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

func TestAdvicePrintsGoThatCompiles(t *testing.T) {
	code := regexp.MustCompile(`client\.\w+\(.*?\)\)|\b(redlock\.)?(With|Err)[A-Z]\w+(\(.*?\))?`)
	statements := map[string]bool{}
	forEachAdvice(t, func(_ Numbers, _ []Advice, text string) {
		for _, found := range code.FindAllString(text, -1) {
			if !strings.HasPrefix(found, "client.") {
				found = "_ = " + found
			}
			statements[found] = true
		}
	})
	source := `package p; import ("context"; "time"; "github.com/quorumlock/quorumlock/redlock")
		func f(ctx context.Context, client *redlock.Client, name string, work func(context.Context, *redlock.Lock) error) {
		` + strings.Join(slices.Sorted(maps.Keys(statements)), "\n") + "\n}"
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, "advice.go", source, 0)
	if err == nil {
		config := types.Config{Importer: importer.ForCompiler(files, "gc", exportData)}
		_, err = config.Check("p", files, []*ast.File{file}, nil)
	}
	if err != nil {
		t.Errorf("%v\n%s", err, source)
	}
}

// The advice for work without the lock rests on these errors.
func TestOnlyAClientFromNewStartsWhileRedisIsDown(t *testing.T) {
	down, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer down.Close()
	go func() {
		for conn, err := down.Accept(); err == nil; conn, err = down.Accept() {
			conn.Close()
		}
	}()
	if _, err := redlock.Connect(t.Context(), []string{"redis://" + down.Addr().String()}); !errors.Is(err, redlock.ErrNoQuorum) {
		t.Errorf("Connect: %v", err)
	}
	master := redis.NewClient(&redis.Options{Addr: down.Addr().String()})
	defer master.Close()
	client, err := redlock.New([]redis.UniversalClient{master})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	_, tried := client.TryAcquire(t.Context(), "job")
	_, waited := client.Acquire(t.Context(), "job", redlock.WithMaxWait(time.Second))
	for _, err := range []error{tried, waited} {
		if !errors.Is(err, redlock.ErrNoQuorum) || errors.Is(err, redlock.ErrHeld) {
			t.Error(err)
		}
	}
}

// exportData opens what the compiler knows of a package.
func exportData(path string) (io.ReadCloser, error) {
	file, err := exec.Command("go", "list", "-export", "-f", "{{.Export}}", path).Output()
	if err != nil {
		return nil, fmt.Errorf("go list %s: %w", path, err)
	}
	return os.Open(strings.TrimSpace(string(file)))
}

func TestAdvicePrintsOptionsThatTheClientAcceptsTogether(t *testing.T) {
	functions := map[string]func(time.Duration) redlock.Option{
		"WithTTL": redlock.WithTTL, "WithAutoExtend": redlock.WithAutoExtend, "WithMinHold": redlock.WithMinHold,
		"WithMasterTimeout": redlock.WithMasterTimeout, "WithMaxWait": redlock.WithMaxWait, "WithRejoinDelay": redlock.WithRejoinDelay,
	}
	printed := regexp.MustCompile(`redlock\.(\w+)\((\d+)\*time\.(\w+)\)`)
	locks, tried := redlocktest.New(t), map[string]bool{}
	forEachAdvice(t, func(_ Numbers, _ []Advice, text string) {
		found := printed.FindAllStringSubmatch(text, -1)
		if tried[fmt.Sprint(found)] {
			return
		}
		tried[fmt.Sprint(found)] = true
		var options []redlock.Option
		for _, match := range found {
			d, err := parseTime(match[2] + match[3])
			if err != nil || functions[match[1]] == nil {
				t.Fatalf("%s: %v", match[0], err)
			}
			options = append(options, functions[match[1]](d))
		}
		locks.NewClient(options...) // fails the test if the client refuses them
	})
}

func TestAdviceForAScheduledJobWaitsAsLongInGoAsInTheCommand(t *testing.T) {
	flags := regexp.MustCompile(`--min-hold (\w+) --skip-if-held --wait (\w+)`)
	compared := 0
	forEachAdvice(t, func(_ Numbers, _ []Advice, text string) {
		found := flags.FindStringSubmatch(text)
		if found == nil {
			return
		}
		compared++
		hold, holdErr := time.ParseDuration(found[1])
		wait, waitErr := time.ParseDuration(found[2])
		if err := errors.Join(holdErr, waitErr); err != nil {
			t.Fatal(err)
		}
		for _, want := range []string{"client.Acquire(", option("WithMinHold", hold), option("WithMaxWait", wait)} {
			if !strings.Contains(text, want) {
				t.Fatalf("the advice lacks %s:\n%s", want, text)
			}
		}
	})
	if compared == 0 {
		t.Error("no advice has a minimum hold")
	}
}
