package fence

import "os"

// NewFileWithoutSync returns a File that skips fsync, for tests with thousands of operations.
func NewFileWithoutSync(path string) *File { return &File{path, unsynced{}} }

// unsynced is a disk on which Sync does nothing.
type unsynced struct{ osDisk }

func (unsynced) Sync(*os.File) error { return nil }

// StatementsFor returns the statements with which s reads and writes for a token without a holder.
func StatementsFor(s SQL) (read, write string) {
	return s.update(nil, false) + s.returning(), s.update(s.Columns, false)
}
