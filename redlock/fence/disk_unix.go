//go:build unix

package fence

import (
	"io/fs"
	"os"
	"syscall"
)

// errPlatform is nil where File works.
var errPlatform error

const (
	openOnlyFolder = os.O_RDONLY | syscall.O_DIRECTORY | syscall.O_NOFOLLOW
	openOnlyFile   = os.O_WRONLY | syscall.O_NOFOLLOW | syscall.O_NONBLOCK
)

func stat(info fs.FileInfo) *syscall.Stat_t { return info.Sys().(*syscall.Stat_t) }

func owner(info fs.FileInfo) int { return int(stat(info).Uid) }

func hasOtherNames(info fs.FileInfo) bool { return stat(info).Nlink > 1 }

// copyPermissions gives a file the permissions of another, and its owner and group as far as this process may. It copies only these bits of
// the mode.
func copyPermissions(file *os.File, like string, bits fs.FileMode) error {
	model, err := os.Stat(like)
	if err != nil {
		return err
	}
	mode, from := model.Mode()&bits, stat(model)
	if file.Chown(int(from.Uid), int(from.Gid)) != nil {
		file.Chown(-1, int(from.Gid))
	}
	info, err := file.Stat()
	if err != nil {
		return err
	}
	// With a list, the bits of the group are only a limit for its entries. A folder of the guard can do without the list.
	hasACL, err := copyACL(file, like, from, stat(info))
	if err != nil && !info.IsDir() {
		return err
	}
	if err != nil || !hasACL && stat(info).Gid != from.Gid {
		mode = mode&^0o070 | mode&0o007<<3 // this group must get no more than all users
	}
	return file.Chmod(mode)
}
