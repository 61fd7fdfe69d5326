package fence

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
)

// In a sticky folder such as /tmp, a file can be replaced only by its owner, the folder's owner and
// root. A record in such a folder therefore does not inherit the folder's permissions. Instead it
// belongs to the file's owner, regardless of which user creates it.

const root = 0 // user ID

func (r record) parentIsSticky() bool {
	parent, err := os.Stat(r.parent())
	return err == nil && parent.Mode()&fs.ModeSticky != 0
}

// checkCreator returns an error if a record created by the current user would be unusable by the
// file's owner.
func (r record) checkCreator() error {
	file, err := os.Lstat(r.file)
	user := os.Geteuid()
	if !r.parentIsSticky() || err != nil {
		return nil
	}
	if user == root || owner(file) == user || owner(file) == root {
		return nil
	}
	return fmt.Errorf("%w: the folder is sticky, so only root or the file's owner (user %d) can guard it",
		fs.ErrPermission, owner(file))
}

// rootOwnedInSticky reports whether the process is running as root and the record is a root-owned
// folder inside a sticky one. If so, it also returns the record's mode.
func (r record) rootOwnedInSticky() (mode fs.FileMode, ok bool) {
	if os.Geteuid() != root || !r.parentIsSticky() {
		return 0, false
	}
	folder, err := os.Lstat(r.folder)
	if err != nil || !folder.IsDir() || owner(folder) != root {
		return 0, false
	}
	return folder.Mode(), true
}

// shareIfFileMissing makes a record in a sticky folder world-writable if root created it by reading
// a missing file, since any user might create that file later. The record's sticky bit protects
// users' drafts and tells transferToOwner to restrict access again.
func (r record) shareIfFileMissing() {
	if _, err := os.Lstat(r.file); !r.isNew || !errors.Is(err, fs.ErrNotExist) {
		return
	}
	if _, ok := r.rootOwnedInSticky(); ok {
		changeFolder(r.tokenFolder(), func(folder *os.File) { folder.Chmod(0o777) })
		changeFolder(r.folder, func(folder *os.File) { folder.Chmod(0o777 | fs.ModeSticky) })
	}
}

// awaitsOwner reports whether the record is shared by shareIfFileMissing, and the file is still
// missing. A read must then create no link, because the file's future owner could not delete it.
// That loses no update: of two holders that have read the missing file, only one can write it.
func (r record) awaitsOwner() bool {
	folder, err := os.Lstat(r.folder)
	if err != nil || folder.Mode()&fs.ModeSticky == 0 {
		return false
	}
	_, err = os.Lstat(r.file)
	return errors.Is(err, fs.ErrNotExist)
}

// transferToOwner transfers a root-owned record to the file's owner. It does nothing unless the
// process runs as root and the file exists in a sticky folder. It changes the inner folder first,
// because the new owner of the outer folder could replace it.
func (r record) transferToOwner() {
	mode, ok := r.rootOwnedInSticky()
	file, err := os.Lstat(r.file)
	if !ok || err != nil {
		return
	}
	for _, path := range []string{r.tokenFolder(), r.folder} {
		changeFolder(path, func(folder *os.File) {
			if mode&fs.ModeSticky != 0 {
				folder.Chmod(0o755)
			}
			folder.Chown(owner(file), -1)
		})
	}
}

// changeFolder calls change on the folder at path, without following a symbolic link. Errors are
// ignored: root's operation works regardless, and the owner will get an error that names the
// folder.
func changeFolder(path string, change func(*os.File)) {
	if folder, err := os.OpenFile(path, openOnlyFolder, 0); err == nil {
		defer folder.Close()
		change(folder)
	}
}
