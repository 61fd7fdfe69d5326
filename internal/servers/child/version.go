package child

import (
	"context"
	"os/exec"
	"time"
)

// Version runs a command that prints an optional program's version and returns its output. It times
// out after 20 seconds, so a program that hangs is treated as broken.
func Version(program string, args ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.WaitDelay = time.Second // a hung wrapper's child may hold the output pipe open
	return cmd.Output()
}
