// Package external is plumbing of the chaos harness: it runs locks that are programs of their own,
// in any language. docs/harness/your-lock.md has the protocol.
package external

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"sync"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/internal/child"
)

// ErrProgram means that a lock program has ended, does not reply, or breaks the protocol.
var ErrProgram = errors.New("the lock program failed")

// Open describes the lock to a program. It is the first request.
type Open struct {
	Lock    string   `json:"lock"` // the name of every key must contain it
	TTLMS   int64    `json:"ttl_ms"`
	Servers []string `json:"servers"`

	// Doublings is how often the harness has doubled the lease for a busy machine. The time for each
	// reply doubles as often, because a program may derive its timeouts from the lease.
	Doublings int `json:"-"`
}

// request is a line that the program reads.
type request struct {
	Do string `json:"do"`
	*Open
}

// reply is a line that the program writes.
type reply struct {
	Error       *string  `json:"error"` // an exception may have no text, so the field's presence decides
	Granted     *bool    `json:"granted"`
	Reason      string   `json:"reason"`
	Token       int64    `json:"token"`
	RemainingMS *float64 `json:"remaining_ms"`
}

// failure returns the text of a reply that has an error.
func (r reply) failure() string {
	return cmp.Or(*r.Error, `the reply has the field "error", without a text`)
}

// replyTimeout bounds the wait for each reply. It is shorter than the wait of the harness for the client, so that the error names
// the program.
const replyTimeout = 15 * time.Second

// program is a running lock program.
type program struct {
	process *child.Process
	stdin   io.WriteCloser
	lines   chan string // of its standard output; closed at its end
	stderr  child.Tail
	timeout time.Duration // for each reply

	mu sync.Mutex // held during a request
}

// start starts a command in the process group of this process. So the signals that stop and kill this process reach the program, too.
func start(command string, timeout time.Duration) (*program, error) {
	// With exec the program takes the place of the shell, and the kernel ends it together with this process.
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

// do sends a request and waits for its reply.
func (p *program) do(r request) (got reply, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := json.NewEncoder(p.stdin).Encode(r); err != nil {
		return got, p.failed(r, "it does not read its standard input: %v", err)
	}
	select {
	case line, ok := <-p.lines:
		if !ok {
			return got, p.failed(r, "it has closed its standard output")
		}
		if err := json.Unmarshal([]byte(line), &got); err != nil {
			return got, p.failed(r, "it printed %q, and not a reply in JSON; other output belongs on standard error", line)
		}
		return got, nil
	case <-time.After(p.timeout):
		return got, p.failed(r, "%w within %v", chaos.ErrNoReply, p.timeout)
	}
}

// failed returns an error with the end of the program's standard error.
func (p *program) failed(r request, format string, args ...any) error {
	cause := fmt.Errorf(format, args...)
	select {
	case <-p.process.Done():
		cause = fmt.Errorf("it has ended (%v)", p.process.State())
	case <-time.After(time.Second): // it may be about to end
	}
	if last := p.stderr.String(); last != "" {
		cause = fmt.Errorf("%w; its standard error ends:\n\t%s", cause, strings.ReplaceAll(last, "\n", "\n\t"))
	}
	return fmt.Errorf("%w: %s: %w", ErrProgram, r.Do, cause)
}
