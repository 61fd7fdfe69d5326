// Package heartbeat prints a status line whenever a long-running command has been quiet for too
// long.
package heartbeat

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"
)

// Silence is how long a [Writer] goes without output before it prints a status line.
const Silence = 15 * time.Second

// A Writer forwards output to an underlying writer and prints a status line whenever nothing has
// been written for [Silence], except after a prompt. It is safe for concurrent use.
type Writer struct {
	out   io.Writer
	start time.Time

	mu        sync.Mutex
	timer     *time.Timer
	task      string
	prompting bool // the last write was a prompt, and the user is typing an answer
	stopped   bool
}

// Start returns a Writer that writes to out. task describes what the command is currently doing,
// such as "starting the masters". The caller must call [Writer.Stop].
func Start(out io.Writer, task string) *Writer {
	w := &Writer{out: out, start: time.Now(), task: task}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.timer = time.AfterFunc(Silence, w.beat)
	return w
}

// Begin sets the task shown in subsequent status lines.
func (w *Writer) Begin(task string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.task, w.prompting = task, false
}

// Write writes p to the underlying writer. Output that ends in a space is treated as a prompt and
// suppresses status lines until the next Write or Begin.
func (w *Writer) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(p) > 0 {
		w.prompting = strings.HasSuffix(string(p), " ")
		w.timer.Reset(Silence)
	}
	return w.out.Write(p)
}

// Stat returns the FileInfo of the underlying file, so that a progress bar can detect a terminal.
func (w *Writer) Stat() (os.FileInfo, error) {
	if file, ok := w.out.(interface{ Stat() (os.FileInfo, error) }); ok {
		return file.Stat()
	}
	return nil, errors.ErrUnsupported
}

// Stop turns off the status lines.
func (w *Writer) Stop() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.stopped = true
	w.timer.Stop()
}

func (w *Writer) beat() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.stopped {
		return
	}
	if !w.prompting {
		fmt.Fprintf(w.out, "still %s (%v elapsed)\n", w.task, time.Since(w.start).Round(time.Second))
	}
	w.timer.Reset(Silence)
}
