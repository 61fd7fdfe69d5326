//go:build unix

package fence

import (
	"context"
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

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/lockctx"
	"github.com/quorumlock/quorumlock/redlock"
)

// These tests stop or fail a File at each of its file system calls. The guard of the file "data" keeps
// its state in the folder .data.fence, called its [record]. A write creates a temporary file there,
// called a draft, and commits by renaming it. A later holder deletes earlier drafts, so that their
// renames fail. A step takes a simulated [process] from one file system call to the next.

// A takeover is a race between an earlier holder with token 33 and a later holder with token 34.
type takeover struct {
	used        bool // token 32 has already written the file
	earlyWrites bool // the earlier holder writes instead of reading
	laterWrites bool // the later holder writes after its read
	bare        bool // the callers pass only their tokens
}

// caller returns the race's caller with this token.
func (race takeover) caller(token redlock.Token) caller {
	if race.bare {
		return caller{token: token}
	}
	return firstHolder(token)
}

func TestFileIsSafeWhereverProcessesAreStopped(t *testing.T) {
	tests := map[string]takeover{
		"new file, write against read":   {earlyWrites: true},
		"new file, write against write":  {earlyWrites: true, laterWrites: true},
		"new file, read against write":   {laterWrites: true},
		"used file, write against read":  {used: true, earlyWrites: true},
		"used file, write against write": {used: true, earlyWrites: true, laterWrites: true},
		"used file, read against write":  {used: true, laterWrites: true},
	}
	for name, race := range tests {
		t.Run(name, func(t *testing.T) {
			assert.NoError(t, tryEveryInterleaving(t, unsynced{}, race))
			race.bare = true
			assert.NoError(t, tryEveryInterleaving(t, unsynced{}, race), "with bare tokens")
		})
	}
}

// keepsDrafts is a disk that hides drafts, so that a later holder cannot delete them. That reduces
// the guard to a check followed by a rename, which is the usual bug.
type keepsDrafts struct{ unsynced }

func (d keepsDrafts) List(path string) ([]string, error) {
	names, err := d.unsynced.List(path)
	return slices.DeleteFunc(names, func(name string) bool { return strings.Contains(name, draftInfix) }), err
}

// This shows that tryEveryInterleaving can find a real bug.
func TestStoppedWriterOverwritesLaterDataIfItsDraftStays(t *testing.T) {
	err := tryEveryInterleaving(t, keepsDrafts{}, takeover{used: true, earlyWrites: true, laterWrites: true})

	assert.ErrorContains(t, err, `the file has "written by 33"`)
}

// tryEveryInterleaving stops the earlier holder and a read by the later holder at every combination
// of their steps, and then calls continueBoth. It returns the first violation.
func tryEveryInterleaving(t *testing.T, d disk, race takeover) error {
	t.Helper()
	for earlySteps, earlyEnded := 1, false; !earlyEnded; earlySteps++ {
		for laterSteps, laterEnded := 1, false; !laterEnded; laterSteps++ {
			file := &File{path: filepath.Join(t.TempDir(), "data"), disk: d}
			if race.used {
				require.NoError(t, file.Write(t.Context(), 32, []byte("old")))
			}
			operation := race.caller(33).read
			if race.earlyWrites {
				operation = race.caller(33).write
			}

			early, later := startProcess(d, file.path, operation), startProcess(d, file.path, race.caller(34).read)
			early.run(earlySteps)
			later.run(laterSteps)
			earlyEnded, laterEnded = early.ended, later.ended

			if err := continueBoth(file, early, later, race); err != nil {
				return fmt.Errorf("stopped at steps %d and %d: %w", earlySteps, laterSteps, err)
			}
		}
	}
	return nil
}

// continueBoth uses the file with token 34 while both processes are stopped, and then lets them
// finish. It returns a violation as an error, because one test expects to find one.
func continueBoth(file *File, early, later *process, race takeover) error {
	found, err := race.caller(34).read(file) // would hang if a stopped process could block it
	want := found
	if race.laterWrites {
		want = "new"
		err = errors.Join(err, file.Write(race.caller(34).context(), 34, []byte(want)))
	}

	early.finish()
	later.finish()

	final, _ := os.ReadFile(file.path) // a missing file counts as empty
	left, globErr := filepath.Glob(filepath.Join(filepath.Dir(file.path), ".data.fence", "*"))
	// The earlier holder may have created its link late. The next accepted operation deletes it.
	left = slices.DeleteFunc(left, func(path string) bool {
		name := filepath.Base(path)
		return strings.HasSuffix(name, holderSuffix) || lockctx.IsHolderOf(name, 33) || lockctx.IsHolderOf(name, 34)
	})
	_, staleReadErr := race.caller(33).read(file)
	err = errors.Join(err, later.err)
	earlyWriteSucceeded := early.err == nil
	earlyWriteWasSeen := found == "written by 33"

	switch {
	case globErr != nil:
		return globErr
	case err != nil:
		return fmt.Errorf("the later holder fails: %w", err)
	case early.err != nil && !errors.Is(early.err, ErrStale):
		return fmt.Errorf("the earlier holder fails: %w", early.err)
	case string(final) != want:
		return fmt.Errorf("the later holder has left %q, and the file has %q", want, final)
	case early.text == "new":
		return errors.New("the earlier holder has read a later write")
	case race.earlyWrites && earlyWriteSucceeded != earlyWriteWasSeen:
		return fmt.Errorf("the earlier write returns %v, and the later holder has read %q", early.err, found)
	case !errors.Is(staleReadErr, ErrStale):
		return fmt.Errorf("the token went back: %v", staleReadErr)
	case len(left) != 1: // no draft may remain beside the token folder
		return fmt.Errorf("the record has %q", left)
	}
	return nil
}

func TestFileAcceptsOneOfTwoHoldersWhereverTheyAreStopped(t *testing.T) {
	for _, used := range []bool{false, true} {
		assert.NoError(t, raceTwoHolders(t, unsynced{}, used, secondHolder(33).write), "write, used file: %t", used)
		assert.NoError(t, raceTwoHolders(t, unsynced{}, used, secondHolder(33).read), "read, used file: %t", used)
	}
}

// replacesLinks is a disk on which a new link replaces an existing one, as a renamed file would.
type replacesLinks struct{ unsynced }

func (d replacesLinks) Symlink(target, path string) error {
	return errors.Join(d.RemoveAll(path), d.unsynced.Symlink(target, path))
}

// This shows that raceTwoHolders can find a real bug.
func TestTwoHoldersAreAcceptedIfALinkCanBeReplaced(t *testing.T) {
	err := raceTwoHolders(t, replacesLinks{}, true, secondHolder(33).write)

	assert.ErrorContains(t, err, "the two holders return <nil> and <nil>")
}

// raceTwoHolders stops a write by one holder of token 33 and an operation by another at every
// combination of their steps. Exactly one must be accepted. It returns the first violation.
func raceTwoHolders(t *testing.T, d disk, used bool, operation func(*File) (string, error)) error {
	t.Helper()
	for aSteps, aEnded := 1, false; !aEnded; aSteps++ {
		for bSteps, bEnded := 1, false; !bEnded; bSteps++ {
			file := &File{path: filepath.Join(t.TempDir(), "data"), disk: d}
			if used {
				_, err := writes(32)(file)
				require.NoError(t, err)
			}
			a, b := startProcess(d, file.path, writes(33)), startProcess(d, file.path, operation)
			a.run(aSteps)
			b.run(bSteps)
			aEnded, bEnded = a.ended, b.ended
			a.finish()
			b.finish()

			final, _ := os.ReadFile(file.path) // a missing file counts as empty
			aWrote := string(final) == firstHolder(33).text()
			aWon := a.err == nil && errors.Is(b.err, ErrStale) && aWrote
			bWon := b.err == nil && errors.Is(a.err, ErrStale) && !aWrote
			if !aWon && !bWon {
				return fmt.Errorf("stopped at steps %d and %d: the two holders return %v and %v, and the file has %q",
					aSteps, bSteps, a.err, b.err, final)
			}
		}
	}
	return nil
}

// A later token deletes the first holder's link, so a stopped second holder can create it again.
func TestFileRefusesASecondHolderAfterALaterTokenDeletedTheLink(t *testing.T) {
	assert.NoError(t, raceSecondHolderAndLaterToken(t, func() disk { return unsynced{} }))
}

// listsTokenOnce is a disk that repeats its first listing of the token folder. With it, a process does
// not check the token again after it has created its link.
type listsTokenOnce struct {
	unsynced
	names []string
}

func (d *listsTokenOnce) List(path string) (_ []string, err error) {
	if filepath.Base(path) != "token" {
		return d.unsynced.List(path)
	}
	if d.names == nil {
		d.names, err = d.unsynced.List(path)
	}
	return d.names, err
}

// This shows that raceSecondHolderAndLaterToken can find a real bug.
func TestSecondHolderOverwritesDataIfItChecksTheTokenOnlyOnce(t *testing.T) {
	err := raceSecondHolderAndLaterToken(t, func() disk { return new(listsTokenOnce) })

	assert.ErrorContains(t, err, `has read "written by 33, second holder"`)
}

// listsLinksFirst is a disk on which a later holder deletes a link before the drafts with its token,
// which is the order that a second holder could exploit.
type listsLinksFirst struct{ unsynced }

func (d listsLinksFirst) List(path string) ([]string, error) {
	names, err := d.unsynced.List(path)
	slices.Sort(names)
	slices.Reverse(names) // the random part of a draft's name is in uppercase
	return names, err
}

// raceSecondHolderAndLaterToken lets the first holder of token 33 write. It then stops a write by a
// second holder and a read with token 34 at every combination of their steps. newDisk returns the
// second holder's disk. It returns the first violation.
func raceSecondHolderAndLaterToken(t *testing.T, newDisk func() disk) error {
	t.Helper()
	for secondSteps, secondEnded := 1, false; !secondEnded; secondSteps++ {
		for laterSteps, laterEnded := 1, false; !laterEnded; laterSteps++ {
			file := NewFileWithoutSync(filepath.Join(t.TempDir(), "data"))
			_, err := writes(33)(file)
			require.NoError(t, err)
			second := startProcess(newDisk(), file.path, secondHolder(33).write)
			later := startProcess(listsLinksFirst{}, file.path, reads(34))
			second.run(secondSteps)
			later.run(laterSteps)
			secondEnded, laterEnded = second.ended, later.ended
			second.finish()
			later.finish()

			if !errors.Is(second.err, ErrStale) || later.err != nil || later.text != firstHolder(33).text() {
				return fmt.Errorf("stopped at steps %d and %d: the second holder returns %v, and the later one returns %v and has read %q",
					secondSteps, laterSteps, second.err, later.err, later.text)
			}
		}
	}
	return nil
}

// A process is killed at each of its disk calls in turn, and the same holder then reads. A power loss
// after that read must take neither its token nor its link, whichever process wrote them.
func TestFileAcceptsAHolderOnlyAfterItsTokenAndLinkAreDurable(t *testing.T) {
	for name, killed := range map[string]caller{"same holder": firstHolder(33), "bare token": {token: 33}} {
		for lastCall, finished := 0, false; !finished; lastCall++ {
			file := NewFileWithoutSync(filepath.Join(t.TempDir(), "data"))
			_, err := writes(32)(file)
			require.NoError(t, err)
			dirty := map[string]bool{} // the folders with entries that a power loss would undo
			track := func(call, path string) error {
				switch call {
				case "rename", "symlink":
					dirty[filepath.Dir(path)] = true
				case "sync":
					delete(dirty, path)
				}
				return nil
			}
			calls := 0
			_, err = killed.read(watchedFile(file.disk, file.path, func(call, path string) error {
				if calls++; calls > lastCall {
					return errors.New("killed")
				}
				return track(call, path)
			}))
			finished = err == nil

			_, err = reads(33)(watchedFile(file.disk, file.path, track))

			require.NoError(t, err, "%s, killed after call %d", name, lastCall)
			assert.Empty(t, dirty, "%s, killed after call %d", name, lastCall)
		}
	}
}

// Three writers with token 33 stop at the same step, so there can be three drafts. One read with token
// 34 must keep all of them from replacing the file. Each pass stops them one step later, until they
// finish.
func TestFileRefusesEachOfSeveralStoppedWriters(t *testing.T) {
	for steps, finished := 1, false; !finished; steps++ {
		file := NewFileWithoutSync(filepath.Join(t.TempDir(), "data"))
		require.NoError(t, file.Write(t.Context(), 33, []byte("old")))
		var writers []*process
		for range 3 {
			writer := startProcess(file.disk, file.path, writes(33))
			writer.run(steps)
			writers = append(writers, writer)
			finished = writer.ended
		}

		_, err := file.Read(t.Context(), 34)
		require.NoError(t, err)
		// This write bypasses the guard, so that only the read can have deleted the drafts.
		require.NoError(t, os.WriteFile(file.path, []byte("new"), 0o644))

		for i, writer := range writers {
			writer.finish()
			text, err := os.ReadFile(file.path)
			require.NoError(t, err)
			require.Equal(t, "new", string(text), "writer %d, stopped at step %d, returned %v", i, steps, writer.err)
		}
	}
}

// A process that never continues runs no deferred call, like one that was killed.
func TestFileRemovesWhatAKilledWriterHasLeft(t *testing.T) {
	for steps, finished := 1, false; !finished; steps++ {
		folder := t.TempDir()
		file := NewFileWithoutSync(filepath.Join(folder, "data"))
		require.NoError(t, os.WriteFile(file.path, []byte("old"), 0o644))
		killed := startProcess(file.disk, file.path, writes(33))
		killed.run(steps)
		finished = killed.ended

		text, err := reads(34)(file)

		assert.NoError(t, err, "killed at step %d", steps)
		assert.Contains(t, []string{"old", "written by 33"}, text, "killed at step %d", steps)
		target, err := os.Readlink(filepath.Join(folder, ".data.fence/34.draft-holder"))
		require.NoError(t, err, "killed at step %d", steps)
		want := []string{
			".", ".data.fence", ".data.fence/" + target, ".data.fence/34.draft-holder", ".data.fence/token", ".data.fence/token/34", "data",
		}
		assert.Equal(t, want, pathsUnder(t, folder), "killed at step %d", steps)

		killed.finish() // lets its goroutine exit
	}
}

// pathsUnder returns the relative paths of a folder and everything in it.
func pathsUnder(t *testing.T, folder string) (paths []string) {
	t.Helper()
	err := fs.WalkDir(os.DirFS(folder), ".", func(path string, _ fs.DirEntry, err error) error {
		paths = append(paths, path)
		return err
	})
	require.NoError(t, err)
	return paths
}

// After a power loss, a name must not lead to missing contents, and no data must be there without
// its token.
func TestWriteSyncsEachStepBeforeTheNext(t *testing.T) {
	folder, err := filepath.EvalSymlinks(t.TempDir())
	require.NoError(t, err)
	draftSuffix := regexp.MustCompile(`-[A-Z2-7]{26,}`) // random, in base32
	var calls []string
	file := watchedFile(osDisk{}, filepath.Join(folder, "data"), func(call, path string) error {
		if call != "sync" && call != "rename" && call != "symlink" {
			return nil
		}
		name, err := filepath.Rel(folder, path)
		calls = append(calls, call+" "+draftSuffix.ReplaceAllString(name, ""))
		return err
	})

	callsOf := func(operation func(*File) (string, error)) []string {
		calls = nil
		_, err := operation(file)
		require.NoError(t, err)
		return calls
	}

	want := []string{
		// Create the record.
		"sync .data.fence/0.draft/0",
		"sync .data.fence/0.draft",
		"rename .data.fence/token",
		"sync .data.fence",
		"sync .",
		// Raise the token.
		"rename .data.fence/token/33",
		"sync .data.fence/token",
		// Record the holder.
		"symlink .data.fence/33.draft-holder",
		"sync .data.fence",
		// Replace the file.
		"sync .data.fence/33.draft",
		"rename data",
		"sync .",
	}
	assert.Equal(t, want, callsOf(writes(33)))
	assert.Equal(t, []string{"sync .data.fence"}, callsOf(reads(33)), "a holder's next operation")
	assert.Equal(t, []string{"sync .data.fence/token"}, callsOf(caller{token: 33}.read), "a bare token")
}

// The first pass fails the first disk call, the next pass the second, and so on. The write must report
// the error, and the next holder must find either the old or the new contents in full.
func TestWriteSurvivesADiskErrorAtEachStep(t *testing.T) {
	for failingCall := 1; ; failingCall++ {
		file := NewFileWithoutSync(filepath.Join(t.TempDir(), "data"))
		require.NoError(t, os.WriteFile(file.path, []byte("old"), 0o644))
		calls := 0
		faulty := watchedFile(file.disk, file.path, func(call, _ string) error {
			if call == "remove" { // cleans up the writer's own drafts, which the next holder would remove too
				return nil
			}
			calls++
			if calls == failingCall {
				return syscall.EIO
			}
			return nil
		})

		_, err := writes(33)(faulty)
		if calls < failingCall {
			return // every call has had its turn to fail
		}

		assert.ErrorIs(t, err, syscall.EIO, "call %d failed", failingCall)
		text, err := reads(34)(file)
		assert.NoError(t, err, "next holder's read after call %d failed", failingCall)
		assert.Contains(t, []string{"old", "written by 33"}, text, "after call %d failed", failingCall)
	}
}

// One of the steps deletes the draft of an earlier holder, which could otherwise still replace the file.
func TestFileReturnsADiskErrorAtEachStepOfATakeover(t *testing.T) {
	failures := []error{syscall.EIO, syscall.ENOSPC, syscall.EACCES}
	for _, failure := range failures {
		t.Run("read/"+failure.Error(), func(t *testing.T) { failEachCallOfTakeover(t, reads(34), failure) })
		t.Run("write/"+failure.Error(), func(t *testing.T) { failEachCallOfTakeover(t, writes(34), failure) })
	}
}

// failEachCallOfTakeover repeats an operation with token 34, and fails a different disk call each
// time. The operation must return the failure, and the file must keep its old contents unless the
// draft was already renamed.
func failEachCallOfTakeover(t *testing.T, operation func(*File) (string, error), failure error) {
	t.Helper()
	for failingCall := 1; ; failingCall++ {
		folder := t.TempDir()
		file := NewFileWithoutSync(filepath.Join(folder, "data"))
		require.NoError(t, file.Write(t.Context(), 33, []byte("old")))
		earlierDraft := filepath.Join(folder, ".data.fence", "33"+draftInfix+"A")
		require.NoError(t, os.WriteFile(earlierDraft, nil, 0o644))

		calls, want := 0, "old"
		faulty := watchedFile(file.disk, file.path, func(call, path string) error {
			if call == "remove" && strings.Contains(path, "34"+draftInfix) { // cleanup of its own draft
				return nil
			}
			calls++
			if calls == failingCall {
				return failure
			}
			if call == "rename" && filepath.Base(path) == "data" && calls < failingCall {
				want = "written by 34" // the write commits before the failure
			}
			return nil
		})

		text, err := operation(faulty)
		if calls < failingCall {
			return // every call has had its turn to fail
		}

		what := fmt.Sprintf("call %d failed", failingCall)
		assert.ErrorIs(t, err, failure, what)
		assert.Empty(t, text, what)
		left, err := os.ReadFile(file.path)
		require.NoError(t, err, what)
		assert.Equal(t, want, string(left), what)
	}
}

// A process simulates an OS process with a coroutine. It runs one operation, and stops before each file
// system call that another process can notice. A step takes it from one stop to the next.
type process struct {
	next  func() (string, bool)
	ended bool
	text  string // what the operation has read
	err   error
}

// startProcess returns a process that has not taken its first step yet.
func startProcess(d disk, path string, operation func(*File) (string, error)) *process {
	p := new(process)
	// Each test finishes its processes, so the coroutine needs no stop function.
	p.next, _ = iter.Pull(func(yield func(string) bool) {
		file := watchedFile(d, path, func(call, target string) error {
			info, err := os.Stat(target)
			opensFolder := call == "open" && err == nil && info.IsDir()
			if call != "sync" && !opensFolder {
				yield(call) // stops here until the next step
			}
			return nil
		})
		p.text, p.err = operation(file)
	})
	return p
}

// step lets the process run to its next stop. It does nothing if the process has ended.
func (p *process) step() {
	_, running := p.next()
	p.ended = !running
}

// run lets the process take a number of steps.
func (p *process) run(steps int) {
	for range steps {
		p.step()
	}
}

// finish lets the process take all its remaining steps.
func (p *process) finish() {
	for !p.ended {
		p.step()
	}
}

// A caller uses a File with a token.
type caller struct {
	token  redlock.Token
	holder string // "" for a bare token
	suffix string // tells its writes from those of other callers with that token
}

func firstHolder(token redlock.Token) caller {
	return caller{token: token, holder: lockctx.NewHolder(token, "first")}
}

func secondHolder(token redlock.Token) caller {
	return caller{token: token, holder: lockctx.NewHolder(token, "second"), suffix: ", second holder"}
}

func (c caller) context() context.Context {
	return lockctx.WithHolder(context.Background(), c.token, c.holder)
}

// text returns what the caller writes, which begins with "written by TOKEN".
func (c caller) text() string { return fmt.Sprint("written by ", c.token, c.suffix) }

// read reads the file, and treats a missing file as empty.
func (c caller) read(f *File) (string, error) {
	text, err := f.Read(c.context(), c.token)
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return string(text), err
}

func (c caller) write(f *File) (string, error) {
	return "", f.Write(c.context(), c.token, []byte(c.text()))
}

// reads and writes return the operations of a token's first holder.
func reads(token redlock.Token) func(*File) (string, error)  { return firstHolder(token).read }
func writes(token redlock.Token) func(*File) (string, error) { return firstHolder(token).write }

// A watchedDisk calls a hook before each operation, and fails the operation if the hook fails.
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

func (d watchedDisk) OpenFile(path string, flag int, mode fs.FileMode) (*os.File, error) {
	if err := d.before("open", path); err != nil {
		return nil, err
	}
	return d.disk.OpenFile(path, flag, mode)
}

func (d watchedDisk) List(path string) ([]string, error) {
	if err := d.before("list", path); err != nil {
		return nil, err
	}
	return d.disk.List(path)
}

func (d watchedDisk) Mkdir(path string) error {
	return d.do("mkdir", path, func() error { return d.disk.Mkdir(path) })
}

func (d watchedDisk) Rename(from, to string) error {
	return d.do("rename", to, func() error { return d.disk.Rename(from, to) })
}

func (d watchedDisk) Symlink(target, path string) error {
	return d.do("symlink", path, func() error { return d.disk.Symlink(target, path) })
}

func (d watchedDisk) Readlink(path string) (string, error) {
	if err := d.before("readlink", path); err != nil {
		return "", err
	}
	return d.disk.Readlink(path)
}

func (d watchedDisk) RemoveAll(path string) error {
	return d.do("remove", path, func() error { return d.disk.RemoveAll(path) })
}

func (d watchedDisk) Sync(file *os.File) error {
	return d.do("sync", file.Name(), func() error { return d.disk.Sync(file) })
}

// watchedFile returns a File on a watchedDisk.
func watchedFile(d disk, path string, before func(call, path string) error) *File {
	return &File{path: path, disk: watchedDisk{disk: d, before: before}}
}
