//go:build unix

package fence

import (
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock"
)

// A watchedDisk calls before in front of each call, and fails the call with its error.
type watchedDisk struct {
	disk
	before func(call, path string) error
}

func (d watchedDisk) do(call, path string, f func() error) error {
	if err := d.before(call, path); err != nil {
		return err
	}
	return f()
}

func (d watchedDisk) OpenFile(path string, flag int, mode fs.FileMode) (file *os.File, err error) {
	err = d.do("open", path, func() error { file, err = d.disk.OpenFile(path, flag, mode); return err })
	return file, err
}

func (d watchedDisk) List(path string) (names []string, err error) {
	err = d.do("list", path, func() error { names, err = d.disk.List(path); return err })
	return names, err
}

func (d watchedDisk) Mkdir(path string) error {
	return d.do("mkdir", path, func() error { return d.disk.Mkdir(path) })
}

func (d watchedDisk) Rename(from, to string) error {
	return d.do("rename", to, func() error { return d.disk.Rename(from, to) })
}

func (d watchedDisk) RemoveAll(path string) error {
	return d.do("remove", path, func() error { return d.disk.RemoveAll(path) })
}

func (d watchedDisk) Sync(file *os.File) error {
	return d.do("sync", file.Name(), func() error { return d.disk.Sync(file) })
}

// A process runs one operation, and is stopped before each call that another process can notice.
type process struct {
	next  func() (string, bool)
	ended bool
	text  string // that it has read
	err   error
}

func startProcess(d disk, path string, operation func(*File) (string, error)) *process {
	p := new(process)
	p.next, _ = iter.Pull(func(yield func(string) bool) {
		p.text, p.err = operation(&File{path, watchedDisk{d, func(call, path string) error {
			if info, err := os.Stat(path); call != "sync" && !(call == "open" && err == nil && info.IsDir()) {
				yield(call)
			}
			return nil
		}}})
	})
	return p
}

func (p *process) run(steps int) {
	for ; steps != 0 && !p.ended; steps-- {
		_, running := p.next()
		p.ended = !running
	}
}

const toTheEnd = -1

func reads(token redlock.Token) func(*File) (string, error) {
	return func(f *File) (string, error) {
		text, err := f.Read(token)
		if errors.Is(err, fs.ErrNotExist) {
			err = nil
		}
		return string(text), err
	}
}

func writes(token redlock.Token) func(*File) (string, error) {
	return func(f *File) (string, error) { return "", f.Write(token, fmt.Append(nil, "written by ", token)) }
}

// stopAnywhere stops an operation with token 33 at each step, and then a first reader with token 34 at each step. Meanwhile a second
// process with token 34 reads, and perhaps writes. It returns the first violation.
func stopAnywhere(t *testing.T, d disk, used, earlyWrites, laterWrites bool) error {
	for earlySteps, last := 1, false; !last; earlySteps++ {
		for laterSteps, last2 := 1, false; !last2; laterSteps++ {
			file := &File{filepath.Join(t.TempDir(), "data"), d}
			if used {
				testenv.NoError(t, file.Write(32, []byte("old")))
			}
			operation := reads(33)
			if earlyWrites {
				operation = writes(33)
			}
			early, later := startProcess(d, file.path, operation), startProcess(d, file.path, reads(34))
			early.run(earlySteps)
			later.run(laterSteps)
			last, last2 = early.ended, later.ended
			if err := continueBoth(file, early, later, earlyWrites, laterWrites); err != nil {
				return fmt.Errorf("stopped at the steps %d and %d: %w", earlySteps, laterSteps, err)
			}
		}
	}
	return nil
}

func continueBoth(file *File, early, later *process, earlyWrites, laterWrites bool) error {
	found, err := reads(34)(file) // would hang if a stopped process could block it
	want := found
	if laterWrites {
		want = "new"
		err = errors.Join(err, file.Write(34, []byte(want)))
	}
	early.run(toTheEnd)
	later.run(toTheEnd)
	final, _ := os.ReadFile(file.path)
	left, _ := filepath.Glob(filepath.Join(filepath.Dir(file.path), ".data.fence", "*"))
	_, stale := reads(33)(file)
	switch err = errors.Join(err, later.err); {
	case err != nil:
		return fmt.Errorf("the later holder fails: %w", err)
	case early.err != nil && !errors.Is(early.err, ErrStale):
		return fmt.Errorf("the earlier holder fails: %w", early.err)
	case string(final) != want:
		return fmt.Errorf("the later holder has left %q, and the file has %q", want, final)
	case early.text == "new":
		return errors.New("the earlier holder has read a later write")
	case earlyWrites && (early.err == nil) != (found == "written by 33"):
		return fmt.Errorf("the earlier write returns %v, and the later holder has read %q", early.err, found)
	case !errors.Is(stale, ErrStale):
		return fmt.Errorf("the token went back: %v", stale)
	case len(left) != 1:
		return fmt.Errorf("the record has %q", left)
	}
	return nil
}

func TestFileIsSafeWhereverProcessesAreStopped(t *testing.T) {
	for _, used := range []bool{false, true} {
		for _, c := range []struct{ earlyWrites, laterWrites bool }{{true, false}, {true, true}, {false, true}} {
			if err := stopAnywhere(t, unsynced{}, used, c.earlyWrites, c.laterWrites); err != nil {
				t.Errorf("used %v, %+v: %v", used, c, err)
			}
		}
	}
}

func TestFileRefusesEachOfSeveralStoppedWriters(t *testing.T) {
	for steps, last := 1, false; !last; steps++ {
		file := NewFileWithoutSync(filepath.Join(t.TempDir(), "data"))
		testenv.NoError(t, file.Write(33, []byte("old")))
		var writers []*process
		for range 3 {
			writer := startProcess(file.disk, file.path, writes(33))
			writer.run(steps)
			writers, last = append(writers, writer), writer.ended
		}
		_, err := file.Read(34)
		testenv.NoError(t, err)
		testenv.NoError(t, os.WriteFile(file.path, []byte("new"), 0o644))
		for i, writer := range writers {
			writer.run(toTheEnd)
			if text, _ := os.ReadFile(file.path); string(text) != "new" {
				t.Fatalf("writer %d, stopped at step %d, has left %q: %v", i, steps, text, writer.err)
			}
		}
	}
}

// keepsDrafts makes the guard a check that a rename follows, which is the usual mistake.
type keepsDrafts struct{ unsynced }

func (d keepsDrafts) List(path string) ([]string, error) {
	names, err := d.unsynced.List(path)
	return slices.DeleteFunc(names, func(name string) bool { return strings.Contains(name, draftInfix) }), err
}

func TestStoppedWriterOverwritesLaterDataIfItsDraftStays(t *testing.T) {
	testenv.ErrorContains(t, stopAnywhere(t, keepsDrafts{}, true, true, true), `the file has "written by 33"`)
}

// A process that never continues runs no deferred call, like one that was killed.
func TestFileRemovesWhatAKilledWriterHasLeft(t *testing.T) {
	for steps, last := 1, false; !last; steps++ {
		folder := t.TempDir()
		file := NewFileWithoutSync(filepath.Join(folder, "data"))
		testenv.NoError(t, os.WriteFile(file.path, []byte("old"), 0o644))
		killed := startProcess(file.disk, file.path, writes(33))
		killed.run(steps)
		last = killed.ended
		text, err := reads(34)(file)
		var left []string
		testenv.NoError(t, fs.WalkDir(os.DirFS(folder), ".", func(path string, _ fs.DirEntry, err error) error {
			left = append(left, path)
			return err
		}))
		if err != nil || text != "old" && text != "written by 33" || fmt.Sprint(left) != "[. .data.fence .data.fence/token .data.fence/token/34 data]" {
			t.Errorf("killed at step %d: read %q, %v; the folder has %q", steps, text, err, left)
		}
		killed.run(toTheEnd) // ends its goroutine
	}
}

// After a power loss, a name must not lead to missing contents, and no data must be there without its token.
func TestWriteSyncsEachStepBeforeTheNext(t *testing.T) {
	folder, err := filepath.EvalSymlinks(t.TempDir())
	testenv.NoError(t, err)
	random := regexp.MustCompile(`-[A-Z2-7]{26,}`)
	var calls []string
	file := &File{filepath.Join(folder, "data"), watchedDisk{osDisk{}, func(call, path string) error {
		if name, _ := filepath.Rel(folder, path); call == "sync" || call == "rename" {
			calls = append(calls, call+" "+random.ReplaceAllString(name, ""))
		}
		return nil
	}}}
	testenv.NoError(t, file.Write(33, []byte("new")))
	want := []string{
		"sync .data.fence/0.draft/0", "sync .data.fence/0.draft", "rename .data.fence/token", "sync .data.fence", "sync .",
		"rename .data.fence/token/33", "sync .data.fence/token",
		"sync .data.fence/33.draft", "rename data", "sync .",
	}
	if !slices.Equal(calls, want) {
		t.Errorf("got  %q\nwant %q", calls, want)
	}
}

func TestWriteSurvivesADiskErrorAtEachStep(t *testing.T) {
	for failing := 1; ; failing++ {
		file := NewFileWithoutSync(filepath.Join(t.TempDir(), "data"))
		testenv.NoError(t, os.WriteFile(file.path, []byte("old"), 0o644))
		calls := 0
		_, failure := writes(33)(&File{file.path, watchedDisk{file.disk, func(call, _ string) error {
			if call == "remove" { // of its own drafts, which the next holder would remove too
				return nil
			}
			if calls++; calls == failing {
				return syscall.EIO
			}
			return nil
		}}})
		if calls < failing {
			return
		}
		text, err := reads(34)(file)
		if !errors.Is(failure, syscall.EIO) || err != nil || text != "old" && text != "written by 33" {
			t.Errorf("call %d fails: the write returns %v, and the next holder reads %q, %v", failing, failure, text, err)
		}
	}
}

// One of the steps deletes the draft of an earlier holder, which could otherwise still replace the file.
func TestFileReturnsADiskErrorAtEachStepOfATakeover(t *testing.T) {
	for name, operation := range map[string]func(*File) (string, error){"read": reads(34), "write": writes(34)} {
		for _, failure := range []error{syscall.EIO, syscall.ENOSPC, syscall.EACCES} {
			for failing := 1; ; failing++ {
				folder := t.TempDir()
				file := NewFileWithoutSync(filepath.Join(folder, "data"))
				testenv.NoError(t, file.Write(33, []byte("old")))
				testenv.NoError(t, os.WriteFile(filepath.Join(folder, ".data.fence", "33"+draftInfix+"A"), nil, 0o644))
				calls, want := 0, "old"
				text, err := operation(&File{file.path, watchedDisk{file.disk, func(call, path string) error {
					if call == "remove" && strings.Contains(path, "34"+draftInfix) {
						return nil
					}
					if calls++; calls == failing {
						return failure
					}
					if call == "rename" && filepath.Base(path) == "data" && calls < failing {
						want = "written by 34"
					}
					return nil
				}}})
				if calls < failing {
					break
				}
				if left, _ := os.ReadFile(file.path); !errors.Is(err, failure) || text != "" || string(left) != want {
					t.Errorf("call %d fails with %q: the %s returns %q, %v, and leaves %q", failing, failure, name, text, err, left)
				}
			}
		}
	}
}
