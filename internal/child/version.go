package child

import (
	"context"
	"os/exec"
	"time"
)

// Version runs a command that prints the version of an optional program, and returns its output.
// It gives up after 20 s, so that a program that hangs counts as one that does not work.
func Version(program string, args ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.WaitDelay = time.Second // the child of a wrapper that hangs keeps the output open
	return cmd.Output()
}
