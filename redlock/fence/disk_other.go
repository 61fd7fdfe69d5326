//go:build !unix

package fence

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
)

// errPlatform disables File on non-Unix systems. Windows renames files through a handle, so two
// renames of the same name can both succeed, which could move the token backward.
var errPlatform = fmt.Errorf("%w: the file guard requires Unix", errors.ErrUnsupported)

const openOnlyFolder, openOnlyFile = os.O_RDONLY, os.O_WRONLY

func owner(fs.FileInfo) int         { return -1 }
func hasHardLinks(fs.FileInfo) bool { return false }
func touch(string)                  {}

func copyPermissions(*os.File, string, fs.FileMode) error { return errPlatform }
