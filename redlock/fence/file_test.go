//go:build unix

package fence_test

import (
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

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

// The guard of the file "report" keeps its state in the folder .report.fence, called its record. The
// record holds the largest token as a file name, and a temporary file, called a draft, for each
// unfinished write.

// newReport changes into a new folder, and writes "old" to the guarded file "report" with token 33.
func newReport(t *testing.T) *fence.File {
	t.Chdir(t.TempDir())
	file := fence.NewFile("report")
	require.NoError(t, file.Write(t.Context(), 33, []byte("old")))
	return file
}

// assertContents checks a file without going through its guard.
func assertContents(t *testing.T, path, want string) {
	t.Helper()
	got, err := os.ReadFile(path)
	require.NoError(t, err)
	assert.Equal(t, want, string(got), "contents of %s", path)
}

func TestReadOfAMissingFileRecordsTheToken(t *testing.T) {
	t.Chdir(t.TempDir())

	_, err := fence.NewFile("report").Read(t.Context(), 34)

	require.ErrorIs(t, err, fs.ErrNotExist)
	requireStale(t, fence.NewFile("report").Write(t.Context(), 33, nil), fence.StaleError{Token: 33, Seen: 34})
}

// Callers treat ErrNotExist as an empty file, which is safe only if the token was recorded.
func TestReadDoesNotReportAMissingFolderAsAMissingFile(t *testing.T) {
	t.Chdir(t.TempDir())

	_, err := fence.NewFile("unmounted/report").Read(t.Context(), 34)

	require.Error(t, err)
	assert.NotErrorIs(t, err, fs.ErrNotExist)
}

func TestOpenShowsNoLaterWrite(t *testing.T) {
	file := newReport(t)
	opened, err := file.Open(t.Context(), 33)
	require.NoError(t, err)
	defer opened.Close()

	require.NoError(t, file.Write(t.Context(), 34, []byte("new")))

	require.NoError(t, iotest.TestReader(opened, []byte("old")))
}

func TestWriteKeepsTheFileIfItsInputFails(t *testing.T) {
	newReport(t)

	for _, path := range []string{"report", "missing"} {
		file := fence.NewFileWithoutSync(path)
		for _, failure := range assortedErrors {
			for _, start := range []string{"", "partial"} { // the input fails at once, or halfway
				input := io.MultiReader(strings.NewReader(start), iotest.ErrReader(failure))
				require.ErrorIs(t, file.WriteFrom(t.Context(), 34, input), failure)
			}
		}
		// The failed writes have recorded their token, and a stale write does not read its input.
		requireStale(t, file.WriteFrom(t.Context(), 33, iotest.ErrReader(errFailure)), fence.StaleError{Token: 33, Seen: 34})
	}

	assertContents(t, "report", "old")
	_, err := os.Stat("missing")
	require.ErrorIs(t, err, fs.ErrNotExist)
	drafts, err := filepath.Glob(".*.fence/*draft*")
	require.NoError(t, err)
	assert.Empty(t, drafts)
}

func TestFileCreatesNothingForAnInvalidToken(t *testing.T) {
	t.Chdir(t.TempDir())

	_, err := fence.NewFile("report").Read(t.Context(), 0)
	require.ErrorIs(t, err, redlock.ErrInvalid)
	require.ErrorIs(t, fence.NewFile("report").Write(t.Context(), 0, nil), redlock.ErrInvalid)

	created, err := filepath.Glob("*")
	require.NoError(t, err)
	assert.Empty(t, created)
}

func TestWriteDoesNotHoldItsContentsInMemory(t *testing.T) {
	const size = 16 << 20
	zeros, err := os.Open("/dev/zero")
	require.NoError(t, err)
	defer zeros.Close()
	path := filepath.Join(t.TempDir(), "large")

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	require.NoError(t, fence.NewFileWithoutSync(path).WriteFrom(t.Context(), 33, io.LimitReader(zeros, size)))
	runtime.ReadMemStats(&after)

	info, err := os.Stat(path)
	require.NoError(t, err)
	assert.Equal(t, int64(size), info.Size())
	assert.LessOrEqual(t, after.TotalAlloc-before.TotalAlloc, uint64(size/2), "bytes allocated")
}

func TestFileHasOneTokenForAllItsNames(t *testing.T) {
	file := newReport(t)
	require.NoError(t, os.MkdirAll("a/b", 0o755))
	symlinks := map[string]string{
		"link":   "report",
		"a/up":   "../link",
		"deep":   "a/b",
		"around": "deep/../up", // deep/.. is the folder a
	}
	for link, target := range symlinks {
		require.NoError(t, os.Symlink(target, link))
	}
	absolute, err := filepath.Abs("report")
	require.NoError(t, err)

	// Each name leads to "report", so a write through it makes the previous token stale there.
	names := []string{"link", "a/up", "deep/../up", "around", absolute}
	for i, name := range names {
		token := redlock.Token(34 + i)
		require.NoError(t, fence.NewFile(name).Write(t.Context(), token, []byte(name)))
		requireStale(t, file.Write(t.Context(), token-1, nil), fence.StaleError{Token: token - 1, Seen: token})
		assertContents(t, "report", name)
	}
}

func TestWriteCreatesTheTargetOfADanglingSymlink(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.Symlink("target", "link"))

	require.NoError(t, fence.NewFile("link").Write(t.Context(), 33, []byte("new")))

	assertContents(t, "target", "new")
}

func TestFileRefusesWhatIsNotARegularFile(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.Mkdir("folder", 0o755))
	require.NoError(t, os.Symlink("loop", "loop"))
	require.NoError(t, syscall.Mkfifo("pipe", 0o644))

	for _, path := range []string{"", ".", "folder", "folder/", "loop", "pipe"} {
		_, err := fence.NewFile(path).Read(t.Context(), 33)
		require.ErrorIs(t, err, redlock.ErrInvalid, "read %q", path)
		require.ErrorIs(t, fence.NewFile(path).Write(t.Context(), 33, nil), redlock.ErrInvalid, "write %q", path)
	}
}

func TestWriteKeepsPermissionsAndOwner(t *testing.T) {
	t.Chdir(t.TempDir())
	uid, gid := os.Getuid(), os.Getgid()
	if uid == 0 { // a write by root must not lock out the folder's owner
		uid, gid = 12345, 54321
	}
	require.NoError(t, os.WriteFile("report", nil, 0o600))
	require.NoError(t, os.Chown(".", uid, gid))
	require.NoError(t, os.Chmod(".", 0o770))
	require.NoError(t, os.Chown("report", uid, gid))
	require.NoError(t, os.Chmod("report", 0o660))

	require.NoError(t, fence.NewFile("report").Write(t.Context(), 33, []byte("new")))

	wantModes := map[string]fs.FileMode{
		"report":              0o660,
		".report.fence":       0o770,
		".report.fence/token": 0o770,
	}
	// The file keeps its own mode, and the record gets the mode of the enclosing folder.
	for path, want := range wantModes {
		info, err := os.Stat(path)
		require.NoError(t, err)
		stat := info.Sys().(*syscall.Stat_t)
		assert.Equal(t, want, info.Mode().Perm(), "permissions of %s", path)
		assert.Equal(t, uid, int(stat.Uid), "owner of %s", path)
		assert.Equal(t, gid, int(stat.Gid), "group of %s", path)
	}
}

func TestFileRefusesEveryTokenIfItsRecordIsCorrupt(t *testing.T) {
	tests := []struct {
		name       string
		tokenFiles []string
	}{
		{name: "no token"},
		{name: "not a number", tokenFiles: []string{"x"}},
		{name: "leading zero", tokenFiles: []string{"033"}},
		{name: "negative", tokenFiles: []string{"-1"}},
		{name: "too large", tokenFiles: []string{"9007199254740992"}}, // 2^53
		{name: "two tokens", tokenFiles: []string{"30", "33"}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			file := newReport(t)
			require.NoError(t, os.Remove(".report.fence/token/33"))
			for _, name := range tt.tokenFiles {
				require.NoError(t, os.WriteFile(".report.fence/token/"+name, nil, 0o644))
			}

			_, readErr := file.Read(t.Context(), 34)
			writeErr := file.Write(t.Context(), 34, nil)

			assert.ErrorContains(t, readErr, "corrupt")
			assert.ErrorContains(t, writeErr, "corrupt")
			assertContents(t, "report", "old")
		})
	}
}

// Cleanup jobs often delete files that are old or empty.
func TestRecordInUseLooksNeitherOldNorEmpty(t *testing.T) {
	file := newReport(t)
	require.NoError(t, os.Truncate(".report.fence/token/33", 0)) // an empty record is valid
	aYearAgo := time.Now().AddDate(-1, 0, 0)
	sixMonthsAgo := aYearAgo.AddDate(0, 6, 0)

	for _, token := range []redlock.Token{33, 34} { // the stored token, and then a new one
		for path := range statReportRecord(t) {
			require.NoError(t, os.Chtimes(path, aYearAgo, aYearAgo))
		}

		_, err := file.Read(t.Context(), token)

		require.NoError(t, err)
		for path, info := range statReportRecord(t) {
			assert.GreaterOrEqual(t, info.ModTime(), sixMonthsAgo, "time of %s after token %d", path, token)
			if !info.IsDir() {
				assert.NotZero(t, info.Size(), "size of %s after token %d", path, token)
			}
		}
	}
}

// statReportRecord describes the record's folder and everything in it, by path.
func statReportRecord(t *testing.T) map[string]fs.FileInfo {
	t.Helper()
	infos := map[string]fs.FileInfo{}
	err := filepath.Walk(".report.fence", func(path string, info fs.FileInfo, err error) error {
		infos[path] = info
		return err
	})
	require.NoError(t, err)
	return infos
}
