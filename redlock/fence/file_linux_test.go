package fence_test

import (
	"encoding/binary"
	"errors"
	"io/fs"
	"os"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

const alice, bob = 12345, 12346

// sharedFolder changes into a new folder with this mode, and returns the guarded file report in it.
func sharedFolder(t *testing.T, mode fs.FileMode) *fence.File {
	if os.Geteuid() != 0 {
		testenv.Missing(t, "only root can act as other users")
	}
	t.Chdir(t.TempDir())
	must(t, os.Chmod(".", mode))
	return fence.NewFile("report")
}

// asUser runs a function as a user, whose group has the same number.
func asUser(t *testing.T, user int, do func() error) error {
	must(t, errors.Join(syscall.Setegid(user), syscall.Seteuid(user)))
	defer func() { must(t, errors.Join(syscall.Seteuid(0), syscall.Setegid(0))) }()
	return do()
}

func reading(file *fence.File, token redlock.Token) func() error {
	return func() error { _, err := file.Read(token); return err }
}

func writing(file *fence.File, token redlock.Token) func() error {
	return func() error { return file.Write(token, []byte("new")) }
}

const accessACL, defaultACL = "system.posix_acl_access", "system.posix_acl_default"

// setACL sets a list that gives these permissions to the owner and to one more user, and none to the group.
func setACL(t *testing.T, path, list string, user, perm uint32) {
	const noID = 1<<32 - 1
	data, err := binary.Append(nil, binary.LittleEndian,
		[]uint32{2, perm<<16 | 1, noID, perm<<16 | 2, user, 4, noID, perm<<16 | 16, noID, 32, noID})
	must(t, err)
	if err = syscall.Setxattr(path, list, data, 0); err == syscall.ENOTSUP {
		testenv.Missing(t, "the file system has no access control lists")
	}
	if errors.Is(err, syscall.EINVAL) && os.Geteuid() != 0 {
		testenv.Missing(t, "the user namespace has no other users")
	}
	must(t, err)
}

func readACL(path string) []byte {
	data := make([]byte, 1024)
	size, _ := syscall.Getxattr(path, accessACL, data)
	return data[:max(size, 0)]
}

func TestWriteKeepsTheAccessControlList(t *testing.T) {
	t.Chdir(t.TempDir())
	must(t, errors.Join(os.WriteFile("with", nil, 0o600), os.WriteFile("without", nil, 0o640)))
	setACL(t, "with", accessACL, alice, 6)
	setACL(t, ".", accessACL, alice, 7)
	setACL(t, ".", defaultACL, bob, 7) // drafts inherit it
	for _, path := range []string{"with", "without"} {
		want := readACL(path)
		must(t, fence.NewFile(path).Write(33, []byte("new")))
		if got := readACL(path); !slices.Equal(got, want) {
			t.Errorf("%s has the list %v, want %v", path, got, want)
		}
	}
	if got, want := readACL(".with.fence/token"), readACL("."); !slices.Equal(got, want) {
		t.Errorf("the record has the list %v, want %v", got, want)
	}
}

func TestWriteByAUserInTheACLKeepsTheOwnersAccess(t *testing.T) {
	file := sharedFolder(t, 0o777)
	must(t, asUser(t, alice, func() error { return os.WriteFile("report", nil, 0o600) }))
	setACL(t, "report", accessACL, bob, 6)
	for i, user := range []int{bob, alice, bob, alice} {
		must(t, asUser(t, user, reading(file, redlock.Token(33+i))))
		must(t, asUser(t, user, writing(file, redlock.Token(33+i))))
		mustBe(t, asUser(t, bob+1, reading(file, redlock.Token(33+i))), fs.ErrPermission)
	}
}

func TestEachUserRenewsTheRecord(t *testing.T) {
	file := sharedFolder(t, 0o777)
	must(t, asUser(t, alice, writing(file, 33)))
	old := time.Now().AddDate(-1, 0, 0)
	must(t, os.Chtimes(".report.fence/token/33", old, old))
	must(t, asUser(t, bob, reading(file, 34)))
	info, err := os.Stat(".report.fence/token/34")
	must(t, err)
	if info.ModTime().Before(old.AddDate(0, 6, 0)) {
		t.Errorf("the token is of %v", info.ModTime())
	}
}

func TestReadInAStickyFolderDoesNotLockTheOwnerOut(t *testing.T) {
	create := func(t *testing.T) {
		must(t, asUser(t, alice, func() error { return os.WriteFile("report", nil, 0o644) }))
	}
	for name, before := range map[string]func(*testing.T, *fence.File){
		"root is first": func(t *testing.T, _ *fence.File) { create(t) },
		"another user is first": func(t *testing.T, file *fence.File) {
			create(t)
			testenv.ErrorContains(t, asUser(t, bob, reading(file, 31)), "sticky")
		},
		"the file is missing": func(t *testing.T, file *fence.File) {
			mustBe(t, reading(file, 31)(), fs.ErrNotExist)
			must(t, asUser(t, alice, writing(file, 32)))
		},
		"an earlier release has left a record of root": func(t *testing.T, _ *fence.File) {
			create(t)
			must(t, errors.Join(os.MkdirAll(".report.fence/token", 0o755), os.WriteFile(".report.fence/token/31", nil, 0o644)))
		},
	} {
		t.Run(name, func(t *testing.T) {
			file := sharedFolder(t, 0o777|fs.ModeSticky)
			before(t, file)
			must(t, reading(file, 33)())
			requireStale(t, asUser(t, alice, writing(file, 32)), fence.StaleError{Token: 32, Seen: 33})
			must(t, asUser(t, alice, writing(file, 34)))
			mustBe(t, asUser(t, bob, reading(file, 35)), fs.ErrPermission)
		})
	}
}
