package bench

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"time"
)

// A team is a number of processes that run Work.
type team []process

type process struct {
	cmd      *exec.Cmd
	jobs     io.Writer
	outcomes *json.Decoder
}

// add starts a process, and lets both libraries connect.
func (t *team) add(ctx context.Context, command []string) error {
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	p := process{cmd, in, json.NewDecoder(out)}
	*t = append(*t, p)
	for _, redsync := range []bool{false, true} {
		if _, err := (team{p}).run(job{Lock: rand.Text(), Redsync: redsync, Once: true}, ttl); err != nil {
			return err
		}
	}
	return nil
}

// run starts a job in all processes at the same moment.
func (t team) run(j job, d time.Duration) ([]outcome, error) {
	j.Start = time.Now().Add(10 * time.Millisecond)
	j.End = j.Start.Add(d)
	for _, p := range t {
		if err := json.NewEncoder(p.jobs).Encode(j); err != nil {
			return nil, err
		}
	}
	outcomes := make([]outcome, len(t))
	for i, p := range t {
		if err := p.outcomes.Decode(&outcomes[i]); err != nil {
			return nil, fmt.Errorf("process %d: %w", i+1, err)
		}
	}
	return outcomes, nil
}

func (t *team) close() {
	for _, p := range *t {
		p.cmd.Process.Kill()
		p.cmd.Wait()
	}
}
