// Package external runs locks that are implemented as separate programs, in any language. It is an
// implementation detail of the chaos harness. See docs/harness/your-lock.md for the protocol.
package external

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"reflect"
	"strings"
	"sync"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/internal/servers/child"
)

// ErrProgram indicates that a lock program exited, failed to reply or violated the protocol.
var ErrProgram = errors.New("the lock program failed")

// Open is the first request sent to a program. It describes the lock.
type Open struct {
	Lock    string   `json:"lock"` // must appear in every key name
	TTLMS   int64    `json:"ttl_ms"`
	Servers []string `json:"servers"`

	// Doublings is the number of times the harness has doubled the lease to cope with a busy
	// machine. The reply timeout is scaled by the same factor, because a program may derive its own
	// timeouts from the lease.
	Doublings int `json:"-"`
}

// A request is one line of the program's input.
type request struct {
	Do string `json:"do"`
	*Open
}

// A reply is one line of the program's output.
type reply struct {
	Error       *string  `json:"error"` // present on failure; an exception's message may be empty
	Granted     *bool    `json:"granted"`
	Reason      string   `json:"reason"`
	Token       int64    `json:"token"`
	RemainingMS *float64 `json:"remaining_ms"`
}

// failure returns the error message. r.Error must not be nil.
func (r reply) failure() string {
	return cmp.Or(*r.Error, `the reply has an empty "error" field`)
}

// replyTimeout bounds the wait for each reply. It is shorter than the harness's timeout for the
// client, so that the error points to the program.
const replyTimeout = 15 * time.Second

// A program is a running lock program.
type program struct {
	process *child.Process
	stdin   io.WriteCloser
	lines   chan string // standard output; closed at EOF
	stderr  child.Tail
	timeout time.Duration // per reply

	mu sync.Mutex // held during a request
}

// start runs command in the current process group, so that the signals that pause or kill this
// process also reach the program.
func start(command string, timeout time.Duration) (*program, error) {
	// exec replaces the shell with the program, so the kernel kills it when this process dies.
	cmd := exec.Command("sh", "-c", "exec "+command)
	p := &program{lines: make(chan string), timeout: timeout}
	cmd.Stderr = &p.stderr
	cmd.WaitDelay = time.Second // a child of the program may keep its standard error open
	stdout, err := cmd.StdoutPipe()
	if err == nil {
		p.stdin, err = cmd.StdinPipe()
	}
	if err == nil {
		p.process, err = child.StartMember(cmd)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrProgram, command, err)
	}
	go p.readLines(stdout)
	return p, nil
}

func (p *program) readLines(stdout io.Reader) {
	defer close(p.lines)
	for lines := bufio.NewScanner(stdout); lines.Scan(); {
		select {
		case p.lines <- lines.Text():
		case <-p.process.Done():
			return
		}
	}
}

// jsonTypes describes the types of a reply's fields.
var jsonTypes = map[reflect.Kind]string{
	reflect.String: "a string", reflect.Bool: "a boolean", reflect.Int64: "a 64-bit integer", reflect.Float64: "a number",
}

// do sends a request and waits for its reply.
func (p *program) do(r request) (got reply, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := json.NewEncoder(p.stdin).Encode(r); err != nil {
		return got, p.failed(r, "cannot write to its standard input: %v", err)
	}
	select {
	case line, ok := <-p.lines:
		if !ok {
			return got, p.failed(r, "it closed its standard output")
		}
		err := json.Unmarshal([]byte(line), &got)
		if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok && wrong.Field != "" {
			return got, p.failed(r, "the field %q must be %s, but is a JSON %s in %s",
				wrong.Field, jsonTypes[wrong.Type.Kind()], wrong.Value, line)
		} else if err != nil {
			return got, p.failed(r, "it printed %q instead of a JSON reply; other output belongs on standard error", line)
		}
		return got, nil
	case <-time.After(p.timeout):
		return got, p.failed(r, "%w within %v", chaos.ErrNoReply, p.timeout)
	}
}

// failed returns an error for r that includes the tail of the program's standard error. If the
// program exits within a second, its exit status replaces the formatted message.
func (p *program) failed(r request, format string, args ...any) error {
	cause := fmt.Errorf(format, args...)
	select {
	case <-p.process.Done():
		cause = fmt.Errorf("it exited (%v)", p.process.State())
	case <-time.After(time.Second): // it may be about to exit
	}
	if last := p.stderr.String(); last != "" {
		cause = fmt.Errorf("%w; its standard error ends with:\n\t%s", cause, strings.ReplaceAll(last, "\n", "\n\t"))
	}
	return fmt.Errorf("%w: %s: %w", ErrProgram, r.Do, cause)
}
