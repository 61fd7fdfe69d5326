package child

import (
	"slices"
	"strings"
	"sync"
)

// A Tail is an io.Writer that retains a process's most recent output for use in error messages.
type Tail struct {
	mu   sync.Mutex
	text []byte
}

// Write appends b, discarding all but the last 16 KiB of output. It never fails.
func (t *Tail) Write(b []byte) (int, error) {
	const maxBytes = 16 << 10
	t.mu.Lock()
	defer t.mu.Unlock()
	t.text = append(t.text, b...)
	t.text = t.text[max(0, len(t.text)-maxBytes):]
	return len(b), nil
}

// String returns the last few lines of output. If a Go program panicked, it returns the panic
// message instead, since the last lines would show only the stack trace.
func (t *Tail) String() string {
	const maxLines = 5
	t.mu.Lock()
	defer t.mu.Unlock()
	lines := strings.Split(strings.TrimSpace(string(t.text)), "\n")
	if i := slices.IndexFunc(lines, func(line string) bool { return strings.HasPrefix(line, "panic: ") }); i >= 0 {
		return lines[i]
	}
	return strings.Join(lines[max(0, len(lines)-maxLines):], "\n")
}
