//go:build unix

package fence_test

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"testing/iotest"
	"time"

	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

// newReport returns the guarded file report in a new working folder. Token 33 has written it.
func newReport(t *testing.T) *fence.File {
	t.Chdir(t.TempDir())
	file := fence.NewFile("report")
	must(t, file.Write(33, []byte("old")))
	return file
}

func assertContents(t *testing.T, path, want string) {
	t.Helper()
	if got, err := os.ReadFile(path); string(got) != want || err != nil {
		t.Errorf("%s has %q, %v; want %q", path, got, err, want)
	}
}

func TestReadOfAMissingFileRecordsTheToken(t *testing.T) {
	t.Chdir(t.TempDir())
	_, err := fence.NewFile("report").Read(34)
	mustBe(t, err, fs.ErrNotExist)
	requireStale(t, fence.NewFile("report").Write(33, nil), fence.StaleError{Token: 33, Seen: 34})

	if _, err = fence.NewFile("unmounted/report").Read(34); err == nil || errors.Is(err, fs.ErrNotExist) {
		t.Errorf("without a folder for the token: %v", err)
	}
}

func TestOpenShowsNoLaterWrite(t *testing.T) {
	file := newReport(t)
	opened, err := file.Open(33)
	must(t, err)
	defer opened.Close()
	must(t, file.Write(34, []byte("new")))
	must(t, iotest.TestReader(opened, []byte("old")))
}

func TestWriteKeepsTheFileIfItsInputFails(t *testing.T) {
	newReport(t)
	for _, path := range []string{"report", "missing"} {
		file := fence.NewFileWithoutSync(path)
		for _, failure := range failures {
			for _, start := range []string{"", "ha"} {
				mustBe(t, file.WriteFrom(34, io.MultiReader(strings.NewReader(start), iotest.ErrReader(failure))), failure)
			}
		}
		// The failed writes have recorded their token, and a stale write does not read its input.
		requireStale(t, file.WriteFrom(33, iotest.ErrReader(errFailure)), fence.StaleError{Token: 33, Seen: 34})
	}
	assertContents(t, "report", "old")
	_, err := os.Stat("missing")
	mustBe(t, err, fs.ErrNotExist)
	if drafts, _ := filepath.Glob(".*.fence/*draft*"); drafts != nil {
		t.Errorf("%q are left", drafts)
	}
}

func TestFileCreatesNothingForAnInvalidToken(t *testing.T) {
	t.Chdir(t.TempDir())
	_, err := fence.NewFile("report").Read(0)
	mustBe(t, err, redlock.ErrInvalid)
	mustBe(t, fence.NewFile("report").Write(0, nil), redlock.ErrInvalid)
	if created, _ := filepath.Glob("*"); created != nil {
		t.Errorf("%q were created", created)
	}
}

func TestWriteDoesNotHoldItsContentsInMemory(t *testing.T) {
	const size = 16 << 20
	zeros, err := os.Open("/dev/zero")
	must(t, err)
	defer zeros.Close()
	path := filepath.Join(t.TempDir(), "large")
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	must(t, fence.NewFileWithoutSync(path).WriteFrom(33, io.LimitReader(zeros, size)))
	runtime.ReadMemStats(&after)
	info, err := os.Stat(path)
	must(t, err)
	if allocated := after.TotalAlloc - before.TotalAlloc; info.Size() != size || allocated > size/2 {
		t.Errorf("wrote %d bytes, and allocated %d", info.Size(), allocated)
	}
}

func TestFileHasOneTokenForAllItsNames(t *testing.T) {
	file := newReport(t)
	must(t, os.MkdirAll("a/b", 0o755))
	for link, target := range map[string]string{"link": "report", "a/up": "../link", "deep": "a/b", "around": "deep/../up", "early": "later"} {
		must(t, os.Symlink(target, link))
	}
	absolute, err := filepath.Abs("report")
	must(t, err)
	token := redlock.Token(33)
	for _, name := range []string{"link", "a/up", "deep/../up", "around", absolute} {
		token++
		must(t, fence.NewFile(name).Write(token, []byte(name)))
		requireStale(t, file.Write(token-1, nil), fence.StaleError{Token: token - 1, Seen: token})
		assertContents(t, "report", name)
	}
	must(t, fence.NewFile("early").Write(33, []byte("new")))
	assertContents(t, "later", "new")
}

func TestFileRefusesWhatIsNotARegularFile(t *testing.T) {
	t.Chdir(t.TempDir())
	must(t, errors.Join(os.Mkdir("folder", 0o755), os.Symlink("loop", "loop"), syscall.Mkfifo("pipe", 0o644)))
	for _, path := range []string{"", ".", "folder", "folder/", "loop", "pipe"} {
		_, err := fence.NewFile(path).Read(33)
		mustBe(t, err, redlock.ErrInvalid)
		mustBe(t, fence.NewFile(path).Write(33, nil), redlock.ErrInvalid)
	}
}

func TestWriteKeepsPermissionsAndOwner(t *testing.T) {
	t.Chdir(t.TempDir())
	uid, gid := os.Getuid(), os.Getgid()
	if uid == 0 { // one run by root must not shut out the user of the folder
		uid, gid = 12345, 54321
	}
	must(t, os.WriteFile("report", nil, 0o600))
	must(t, errors.Join(os.Chown(".", uid, gid), os.Chmod(".", 0o770), os.Chown("report", uid, gid), os.Chmod("report", 0o660)))
	must(t, fence.NewFile("report").Write(33, []byte("new")))
	for path, want := range map[string]fs.FileMode{"report": 0o660, ".report.fence": 0o770, ".report.fence/token": 0o770} {
		info, err := os.Stat(path)
		must(t, err)
		if stat := info.Sys().(*syscall.Stat_t); info.Mode().Perm() != want || int(stat.Uid) != uid || int(stat.Gid) != gid {
			t.Errorf("%s has the mode %v and the owner %d:%d", path, info.Mode(), stat.Uid, stat.Gid)
		}
	}
}

func TestFileRefusesEveryTokenIfItsRecordIsCorrupt(t *testing.T) {
	for _, names := range [][]string{{}, {"x"}, {"033"}, {"-1"}, {"9007199254740992"}, {"30", "33"}} {
		file := newReport(t)
		must(t, os.Remove(".report.fence/token/33"))
		for _, name := range names {
			must(t, os.WriteFile(".report.fence/token/"+name, nil, 0o644))
		}
		_, err := file.Read(34)
		testenv.ErrorContains(t, err, "corrupt")
		testenv.ErrorContains(t, file.Write(34, nil), "corrupt")
		assertContents(t, "report", "old")
	}
}

func TestRecordInUseLooksNeitherOldNorEmpty(t *testing.T) {
	file := newReport(t)
	must(t, os.Truncate(".report.fence/token/33", 0)) // as earlier releases leave it
	old := time.Now().AddDate(-1, 0, 0)
	each := func(do func(path string, info fs.FileInfo)) {
		must(t, filepath.Walk(".report.fence", func(path string, info fs.FileInfo, err error) error { do(path, info); return err }))
	}
	for _, token := range []redlock.Token{33, 34} {
		each(func(path string, _ fs.FileInfo) { must(t, os.Chtimes(path, old, old)) })
		_, err := file.Read(token)
		must(t, err)
		each(func(path string, info fs.FileInfo) {
			if info.ModTime().Before(old.AddDate(0, 6, 0)) || !info.IsDir() && info.Size() == 0 {
				t.Errorf("after token %d, %s has %d bytes of %v", token, path, info.Size(), info.ModTime())
			}
		})
	}
}
