package bench

import (
	"context"
	"fmt"
	"os/exec"

	"github.com/quorumlock/quorumlock/internal/servers/child"
)

// A program is a child process that prints replies of type R.
type program[R any] struct {
	*child.Dialog[R]
	stderr child.Tail
}

// startProgram starts a child process, which is killed when owner is closed.
func startProgram[R any](owner *closers, path string, args ...string) (p *program[R], err error) {
	p = new(program[R])
	cmd := exec.Command(path, args...)
	cmd.Stderr = &p.stderr
	if p.Dialog, err = child.StartDialog(cmd, func(R) bool { return true }); err != nil {
		return nil, err
	}
	owner.add(func() error { return p.Kill(context.Background()) })
	return p, nil
}

// ask sends a request and waits for the reply.
func (p *program[R]) ask(ctx context.Context, request any) (reply R, err error) {
	if err := p.Requests.Encode(request); err != nil {
		return reply, err
	}
	return p.receive(ctx)
}

// receive waits for the next reply. It returns an error if the process exits or ctx is done first.
func (p *program[R]) receive(ctx context.Context) (reply R, err error) {
	select {
	case reply = <-p.Replies:
		return reply, nil
	case <-p.Done():
		return reply, fmt.Errorf("process %d exited: %v: %s", p.PID(), p.Err(), p.stderr.String())
	case <-ctx.Done():
		return reply, context.Cause(ctx)
	}
}
