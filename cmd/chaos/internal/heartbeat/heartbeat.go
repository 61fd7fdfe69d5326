// Package heartbeat keeps the output of a long command from falling silent.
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

// Silence is the longest time without output.
const Silence = 15 * time.Second

// A Writer passes output on, and adds a line whenever there has been none for [Silence]. Its methods may be called from any goroutine.
type Writer struct {
	out   io.Writer
	start time.Time

	mu      sync.Mutex
	timer   *time.Timer
	task    string
	asking  bool // the last output is a question, and a person is typing the answer
	stopped bool
}

// Start returns a writer to out. task is what the command does now, such as "starting the masters". The caller must call Stop.
func Start(out io.Writer, task string) *Writer {
	w := &Writer{out: out, start: time.Now(), task: task}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.timer = time.AfterFunc(Silence, w.beat)
	return w
}

// Begin changes the task that the added lines name.
func (w *Writer) Begin(task string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.task, w.asking = task, false
}

// Write passes p on. Output that ends with a space is a question, after which the writer adds nothing until the next output or task.
func (w *Writer) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(p) > 0 {
		w.asking = strings.HasSuffix(string(p), " ")
		w.timer.Reset(Silence)
	}
	return w.out.Write(p)
}

// Stat describes the file behind the writer, so that a progress bar can recognize a terminal.
func (w *Writer) Stat() (os.FileInfo, error) {
	if file, ok := w.out.(interface{ Stat() (os.FileInfo, error) }); ok {
		return file.Stat()
	}
	return nil, errors.ErrUnsupported
}

// Stop ends the added lines.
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
	if !w.asking {
		fmt.Fprintf(w.out, "still %s, %v after the start\n", w.task, time.Since(w.start).Round(time.Second))
	}
	w.timer.Reset(Silence)
}
