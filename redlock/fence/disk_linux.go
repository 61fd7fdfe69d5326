package fence

import (
	"cmp"
	"encoding/binary"
	"io/fs"
	"math"
	"os"
	"slices"
	"syscall"
	"unsafe"
)

// touch sets a file's timestamps to the current time. Unlike os.Chtimes, it requires only write
// permission, and does not follow a symbolic link.
func touch(path string) {
	const noFollow = 0x100 // AT_SYMLINK_NOFOLLOW
	workingFolder := -100  // AT_FDCWD
	if name, err := syscall.BytePtrFromString(path); err == nil {
		// Null in place of the times means now.
		syscall.Syscall6(syscall.SYS_UTIMENSAT, uintptr(workingFolder), uintptr(unsafe.Pointer(name)), 0, noFollow, 0, 0)
	}
}

// aclAttribute is the extended attribute in which Linux stores an access control list (ACL): a
// 4-byte version followed by the entries, sorted by tag and ID.
const aclAttribute = "system.posix_acl_access"

type aclEntry struct {
	Tag, Perm uint16
	ID        uint32
}

// Values for aclEntry.Tag.
const (
	tagOwner = 1 << iota
	tagNamedUser
	tagGroup
	tagNamedGroup
	tagMask
	tagOthers
)

// copyACL gives file the same ACL as the file at source, or no ACL if the source has none. from and
// to describe the source and the destination. If their owners or groups differ, the source's owner
// or group is given a named entry. copyACL reports whether the source has an ACL.
func copyACL(file *os.File, source string, from, to *syscall.Stat_t) (copied bool, err error) {
	data := make([]byte, math.MaxUint16)
	size, err := syscall.Getxattr(source, aclAttribute, data)
	if err == syscall.ENODATA || err == syscall.ENOTSUP {
		return false, setACL(file, nil) // the file may have inherited one from its folder
	} else if err != nil {
		return false, &fs.PathError{Op: "read the access control list of", Path: source, Err: err}
	}
	const versionSize, entrySize = 4, 8 // in bytes
	version := data[:versionSize]
	entries := make([]aclEntry, (size-versionSize)/entrySize)
	if _, err := binary.Decode(data[versionSize:size], binary.LittleEndian, entries); err != nil {
		return false, err
	}
	if from.Uid != to.Uid {
		entries = slices.DeleteFunc(entries, func(e aclEntry) bool {
			return e.Tag == tagNamedUser && e.ID == from.Uid
		})
		// The entries are sorted by tag, so the first is the owner's.
		entries = append(entries, aclEntry{tagNamedUser, entries[0].Perm, from.Uid})
	}
	if from.Gid != to.Gid {
		// Every valid ACL has an entry for the owning group.
		i := slices.IndexFunc(entries, func(e aclEntry) bool { return e.Tag == tagGroup })
		group := &entries[i]
		named := aclEntry{tagNamedGroup, group.Perm, from.Gid}
		group.Perm = uint16(from.Mode & 0o007) // a different group gets no more than "others"
		sameGroup := func(e aclEntry) bool { return e.Tag == named.Tag && e.ID == named.ID }
		if !slices.ContainsFunc(entries, sameGroup) {
			entries = append(entries, named)
		}
	}
	slices.SortFunc(entries, func(a, b aclEntry) int {
		return cmp.Or(cmp.Compare(a.Tag, b.Tag), cmp.Compare(a.ID, b.ID))
	})
	if data, err = binary.Append(version, binary.LittleEndian, entries); err != nil {
		return false, err
	}
	return true, setACL(file, data)
}

// setACL sets the file's ACL, or removes it if data is empty. It goes through the file descriptor
// because another user may have replaced the path with a link.
func setACL(file *os.File, data []byte) error {
	name := []byte(aclAttribute + "\x00")
	call := uintptr(syscall.SYS_FSETXATTR)
	if len(data) == 0 {
		call = syscall.SYS_FREMOVEXATTR
	}
	_, _, errno := syscall.Syscall6(call, file.Fd(), uintptr(unsafe.Pointer(&name[0])),
		uintptr(unsafe.Pointer(unsafe.SliceData(data))), uintptr(len(data)), 0, 0)
	if errno == 0 || len(data) == 0 && (errno == syscall.ENODATA || errno == syscall.ENOTSUP) {
		return nil
	}
	return &fs.PathError{Op: "set the access control list of", Path: file.Name(), Err: errno}
}
