package fence

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
)

// In a sticky folder such as /tmp, only the owner of a file, the owner of the folder and root can replace the file. So a record there does
// not get the permissions of the folder. It belongs to the owner of the file, whichever user comes first.

const root = 0

func (r record) parentIsSticky() bool {
	parent, err := os.Stat(r.parent())
	return err == nil && parent.Mode()&fs.ModeSticky != 0
}

// checkCreator refuses to create a record that the owner of the file could not use.
func (r record) checkCreator() error {
	file, err := os.Lstat(r.file)
	if user := os.Geteuid(); !r.parentIsSticky() || err != nil || user == root || owner(file) == user || owner(file) == root {
		return nil
	}
	return fmt.Errorf("%w: the folder is sticky, so only root or the owner of the file (user %d) can guard it", fs.ErrPermission, owner(file))
}

// rootHoldsSticky reports whether root is using its own record in a sticky folder. It also returns the mode of the record.
func (r record) rootHoldsSticky() (mode fs.FileMode, holds bool) {
	if os.Geteuid() != root || !r.parentIsSticky() {
		return 0, false
	}
	folder, err := os.Lstat(r.folder)
	if err != nil || !folder.IsDir() || owner(folder) != root {
		return 0, false
	}
	return folder.Mode(), true
}

// leaveOpen lets all users use a record that root has created by reading a missing file, because any of them may create that file. The
// sticky bit protects their drafts, and tells handOver to close the record.
func (r record) leaveOpen() {
	if _, err := os.Lstat(r.file); !r.isNew || !errors.Is(err, fs.ErrNotExist) {
		return
	}
	if _, holds := r.rootHoldsSticky(); holds {
		changeFolder(r.tokenFolder(), func(folder *os.File) { folder.Chmod(0o777) })
		changeFolder(r.folder, func(folder *os.File) { folder.Chmod(0o777 | fs.ModeSticky) })
	}
}

// handOver gives a record of root to the owner of the file. The inner folder is first, because the new owner could replace it.
func (r record) handOver() {
	mode, holds := r.rootHoldsSticky()
	file, err := os.Lstat(r.file)
	if !holds || err != nil {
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

// changeFolder follows no link. If a change fails, the operation of root still works, and that of the owner names the folder.
func changeFolder(path string, change func(*os.File)) {
	if folder, err := os.OpenFile(path, openOnlyFolder, 0); err == nil {
		defer folder.Close()
		change(folder)
	}
}
