package fence_test

import (
	"context"
	"encoding/binary"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"testing/iotest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/lockctx"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

// The guard of the file "report" keeps its state in a folder, called its record. The largest token
// is the name of the only file in .report.fence/token.

// The IDs of three unprivileged users.
const alice, bob, carol = 12345, 12346, 12347

// A write replaces the file with a temporary one. The result must have the old file's ACL, or none if
// the old file had none, rather than the folder's default ACL.
func TestWriteKeepsTheAccessControlList(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.WriteFile("with-acl", nil, 0o600))
	require.NoError(t, os.WriteFile("without-acl", nil, 0o640))
	setACL(t, "with-acl", accessACL, alice, permRW)
	setACL(t, ".", accessACL, alice, permRWX)
	setACL(t, ".", defaultACL, bob, permRWX) // the guard's temporary files inherit it

	for _, path := range []string{"with-acl", "without-acl"} {
		before := readACL(path)

		require.NoError(t, fence.NewFile(path).Write(t.Context(), 33, []byte("new")))

		assert.Equal(t, before, readACL(path), "ACL of the file %q", path)
	}
	assert.Equal(t, readACL("."), readACL(".with-acl.fence/token"), "the record must have the folder's ACL")
}

// Bob's write replaces Alice's file with one that he owns. Both must still be able to use it in turn,
// and Carol, who is not in the ACL, must never gain access.
func TestWriteByAUserInTheACLKeepsTheOwnersAccess(t *testing.T) {
	file := sharedFolder(t, 0o777)
	require.NoError(t, asUser(t, alice, func() error { return os.WriteFile("report", nil, 0o600) }))
	setACL(t, "report", accessACL, bob, permRW)

	for i, user := range []int{bob, alice, bob, alice} {
		token := redlock.Token(33 + i)
		require.NoError(t, asUser(t, user, reading(file, token)))
		require.NoError(t, asUser(t, user, writing(file, token)))
		require.ErrorIs(t, asUser(t, carol, reading(file, token)), fs.ErrPermission)
	}
}

// Cleanup jobs delete old files, so a read must update the modification time of the token file, even
// if another user has created it.
func TestEachUserRenewsTheRecord(t *testing.T) {
	file := sharedFolder(t, 0o777)
	require.NoError(t, asUser(t, alice, writing(file, 33)))
	aYearAgo := time.Now().AddDate(-1, 0, 0)
	sixMonthsAgo := aYearAgo.AddDate(0, 6, 0)
	require.NoError(t, os.Chtimes(".report.fence/token/33", aYearAgo, aYearAgo))

	require.NoError(t, asUser(t, bob, reading(file, 34)))

	info, err := os.Stat(".report.fence/token/34")
	require.NoError(t, err)
	assert.GreaterOrEqual(t, info.ModTime(), sixMonthsAgo, "modification time of the token")
}

// A leader can keep one token for months, so each of its operations must renew its link too.
func TestHolderRenewsItsLink(t *testing.T) {
	t.Chdir(t.TempDir())
	file := fence.NewFile("report")
	require.NoError(t, writing(file, 33)())
	const link = ".report.fence/33.draft-holder"
	require.NoError(t, exec.Command("touch", "-h", "-t", "200101010000", link).Run())
	require.NoError(t, exec.Command("touch", "-t", "200101010000", link).Run())

	require.NoError(t, reading(file, 33)())

	for name, stat := range map[string]func(string) (fs.FileInfo, error){"the link": os.Lstat, "its target": os.Stat} {
		info, err := stat(link)
		require.NoError(t, err, name)
		assert.Greater(t, info.ModTime().Year(), 2001, name)
	}
}

func TestHolderRestoresTheTargetOfItsLink(t *testing.T) {
	t.Chdir(t.TempDir())
	file := fence.NewFile("report")
	require.NoError(t, writing(file, 33)())
	target, err := filepath.EvalSymlinks(".report.fence/33.draft-holder")
	require.NoError(t, errors.Join(err, os.Remove(target)))

	require.NoError(t, reading(file, 33)())

	assert.FileExists(t, target)
}

func TestFileOpensACopyThatHasFollowedLinks(t *testing.T) {
	for _, command := range []string{"cp -rL data copy", "mkdir copy && tar -chf all.tar -C data . && tar -xf all.tar -C copy"} {
		t.Run(command, func(t *testing.T) {
			t.Chdir(t.TempDir())
			require.NoError(t, os.Mkdir("data", 0o755))
			require.NoError(t, writing(fence.NewFile("data/report"), 33)())

			out, err := exec.Command("sh", "-c", command).CombinedOutput()

			require.NoError(t, err, "%s", out)
			restored := fence.NewFile("copy/report")
			_, err = restored.Read(lockctx.WithHolder(t.Context(), 33, lockctx.NewHolder(33, "another")), 33)
			assert.ErrorIs(t, err, fence.ErrStale, "another holder")
			assert.NoError(t, writing(restored, 33)(), "the stored holder")
			assert.NoError(t, writing(restored, 34)(), "the next holder")
			stale, err := filepath.Glob("copy/.report.fence/33*")
			require.NoError(t, err)
			assert.Empty(t, stale)
		})
	}
}

// In a sticky folder such as /tmp, users cannot rename each other's files. Alice owns the report, and
// must still be able to write it after root has read it.
func TestReadInAStickyFolderDoesNotLockTheOwnerOut(t *testing.T) {
	createAsAlice := func(t *testing.T) {
		require.NoError(t, asUser(t, alice, func() error { return os.WriteFile("report", nil, 0o644) }))
	}

	setups := map[string]func(*testing.T, *fence.File){
		"root is the first to read": func(t *testing.T, _ *fence.File) { createAsAlice(t) },
		"another user has tried to read": func(t *testing.T, file *fence.File) {
			createAsAlice(t)
			require.ErrorContains(t, asUser(t, bob, reading(file, 31)), "sticky")
		},
		"the file is missing": func(t *testing.T, file *fence.File) {
			require.ErrorIs(t, reading(file, 31)(), fs.ErrNotExist)
			require.NoError(t, asUser(t, alice, writing(file, 32)))
			assert.NoFileExists(t, ".report.fence/31.draft-holder", "Alice cannot delete a link of root's")
		},
		"root has failed to create the file": func(t *testing.T, file *fence.File) {
			require.ErrorIs(t, reading(file, 31)(), fs.ErrNotExist)
			require.ErrorIs(t, file.WriteFrom(holding(31), 31, iotest.ErrReader(errFailure)), errFailure)
			require.NoError(t, asUser(t, alice, writing(file, 32)))
		},
		"the record is owned by root": func(t *testing.T, _ *fence.File) {
			createAsAlice(t)
			require.NoError(t, os.MkdirAll(".report.fence/token", 0o755))
			require.NoError(t, os.WriteFile(".report.fence/token/31", nil, 0o644))
		},
	}
	for name, setup := range setups {
		t.Run(name, func(t *testing.T) {
			file := sharedFolder(t, 0o777|fs.ModeSticky)
			setup(t, file)

			require.NoError(t, reading(file, 33)(), "read by root")

			// Root's token was recorded, and Alice can raise it, but Bob cannot.
			requireStale(t, asUser(t, alice, writing(file, 32)), fence.StaleError{Token: 32, Seen: 33})
			require.NoError(t, asUser(t, alice, writing(file, 34)))
			require.ErrorIs(t, asUser(t, bob, reading(file, 35)), fs.ErrPermission)
		})
	}
}

// sharedFolder changes into a new folder with this mode, and returns a guard for the file "report".
func sharedFolder(t *testing.T, mode fs.FileMode) *fence.File {
	t.Helper()
	if os.Geteuid() != 0 {
		testenv.Missing(t, "only root can act as other users")
	}
	t.Chdir(t.TempDir())
	require.NoError(t, os.Chmod(".", mode))
	return fence.NewFile("report")
}

// asUser runs do as the given user, and as the group with the same ID.
func asUser(t *testing.T, user int, do func() error) error {
	t.Helper()
	require.NoError(t, errors.Join(syscall.Setegid(user), syscall.Seteuid(user)))
	defer func() { require.NoError(t, errors.Join(syscall.Seteuid(0), syscall.Setegid(0))) }()
	return do()
}

// holding returns a context with a holder of token.
func holding(token redlock.Token) context.Context {
	return lockctx.WithHolder(context.Background(), token, lockctx.NewHolder(token, "value"))
}

// reading returns a function that reads file with token.
func reading(file *fence.File, token redlock.Token) func() error {
	return func() error {
		_, err := file.Read(holding(token), token)
		return err
	}
}

// writing returns a function that writes file with token.
func writing(file *fence.File, token redlock.Token) func() error {
	return func() error { return file.Write(holding(token), token, []byte("new")) }
}

// The extended attributes in which Linux stores access control lists (ACLs).
const accessACL, defaultACL = "system.posix_acl_access", "system.posix_acl_default"

// The permissions of an ACL entry.
const permRW, permRWX = 0o6, 0o7

// setACL sets an ACL that gives perm to the owner and to one more user, and nothing to anyone else.
func setACL(t *testing.T, path, list string, user uint32, perm uint16) {
	t.Helper()
	const (
		version = 2
		noID    = 1<<32 - 1

		tagOwner = 1
		tagUser  = 2
		tagGroup = 4
		tagMask  = 16
		tagOther = 32
	)
	entries := []struct {
		Tag, Perm uint16
		ID        uint32
	}{
		{Tag: tagOwner, Perm: perm, ID: noID},
		{Tag: tagUser, Perm: perm, ID: user},
		{Tag: tagGroup, ID: noID},
		{Tag: tagMask, Perm: perm, ID: noID},
		{Tag: tagOther, ID: noID},
	}
	header := binary.LittleEndian.AppendUint32(nil, version)
	data, err := binary.Append(header, binary.LittleEndian, entries)
	require.NoError(t, err)

	err = syscall.Setxattr(path, list, data, 0)
	if err == syscall.ENOTSUP {
		testenv.Missing(t, "the file system has no access control lists")
	}
	if errors.Is(err, syscall.EINVAL) && os.Geteuid() != 0 {
		testenv.Missing(t, "the user namespace has no other users")
	}
	require.NoError(t, err)
}

// readACL returns the encoded ACL of path, which is empty if it has none.
func readACL(path string) []byte {
	data := make([]byte, 1024)
	size, _ := syscall.Getxattr(path, accessACL, data) // fails if there is no ACL
	return data[:max(size, 0)]
}
