package fence

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// A disk abstracts the file system calls through which processes sharing a File affect one another,
// so that tests can pause a process before each call.
type disk interface {
	OpenFile(path string, flag int, mode fs.FileMode) (*os.File, error)
	List(folder string) (names []string, err error)
	Mkdir(path string) error
	Rename(from, to string) error
	Symlink(target, path string) error
	Readlink(path string) (target string, err error)
	RemoveAll(path string) error
	Sync(*os.File) error
	RemoteKind(folder string) string
}

// osDisk implements disk using package os.
type osDisk struct{}

func (osDisk) Mkdir(path string) error      { return os.Mkdir(path, 0o755) }
func (osDisk) Rename(from, to string) error { return os.Rename(from, to) }
func (osDisk) RemoveAll(path string) error  { return os.RemoveAll(path) }
func (osDisk) Sync(file *os.File) error     { return file.Sync() }

func (osDisk) RemoteKind(folder string) string { return remoteKind(folder) }

func (osDisk) Symlink(target, path string) error    { return os.Symlink(target, path) }
func (osDisk) Readlink(path string) (string, error) { return os.Readlink(path) }

func (osDisk) OpenFile(path string, flag int, mode fs.FileMode) (*os.File, error) {
	return os.OpenFile(path, flag, mode)
}

func (osDisk) List(path string) ([]string, error) {
	folder, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer folder.Close()
	return folder.Readdirnames(0)
}

// resolve returns the path of a regular file with all symbolic links evaluated, so that every path
// to the file leads to the same record. The file need not exist.
func resolve(path string) (string, error) {
	const maxLinks = 40
	next := path
	for range maxLinks {
		folder, name := filepath.Split(next)
		folder, err := filepath.EvalSymlinks(cmp.Or(folder, "."))
		if err != nil {
			return "", err
		}
		next = filepath.Join(folder, name)
		switch info, err := os.Lstat(next); {
		case errors.Is(err, fs.ErrNotExist):
			return next, nil
		case err != nil, info.Mode().IsRegular():
			return next, err
		case info.Mode().Type() != fs.ModeSymlink:
			return "", invalid("%q is not a regular file", path)
		}
		if next, err = os.Readlink(next); err != nil {
			return "", err
		}
		if !filepath.IsAbs(next) {
			// Avoid filepath.Join, which would drop a symbolic link that precedes "..".
			next = folder + string(filepath.Separator) + next
		}
	}
	return "", invalid("%q resolves through more than %d symbolic links", path, maxLinks)
}
