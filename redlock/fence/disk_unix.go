//go:build unix

package fence

import (
	"io/fs"
	"os"
	"syscall"
)

// errPlatform is nil on platforms that support File.
var errPlatform error

// Flags for opening a path without following a symbolic link in its last element.
const (
	openOnlyFolder = os.O_RDONLY | syscall.O_DIRECTORY | syscall.O_NOFOLLOW
	openOnlyFile   = os.O_WRONLY | syscall.O_NOFOLLOW | syscall.O_NONBLOCK
)

func stat(info fs.FileInfo) *syscall.Stat_t { return info.Sys().(*syscall.Stat_t) }

func owner(info fs.FileInfo) int { return int(stat(info).Uid) }

func hasHardLinks(info fs.FileInfo) bool { return stat(info).Nlink > 1 }

// copyPermissions gives file the same permissions as the file at source. It also copies the owner
// and group if the process is allowed to set them. If the group cannot be copied, the file's group
// gets the permissions of "others". The mode is masked with bits.
func copyPermissions(file *os.File, source string, bits fs.FileMode) error {
	sourceInfo, err := os.Stat(source)
	if err != nil {
		return err
	}
	mode, from := sourceInfo.Mode()&bits, stat(sourceInfo)
	if file.Chown(int(from.Uid), int(from.Gid)) != nil {
		file.Chown(-1, int(from.Gid))
	}
	info, err := file.Stat()
	if err != nil {
		return err
	}
	// With an ACL, the group bits are only a mask for its entries. Failing to copy the ACL is not
	// fatal for the guard's own folders.
	hasACL, err := copyACL(file, source, from, stat(info))
	if err != nil && !info.IsDir() {
		return err
	}
	if err != nil || !hasACL && stat(info).Gid != from.Gid {
		mode = mode&^0o070 | mode&0o007<<3 // the group gets no more than "others"
	}
	return file.Chmod(mode)
}
