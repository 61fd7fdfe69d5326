package fence

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/quorumlock/quorumlock/redlock"
)

// A record is the folder in which a File keeps its state:
//
//	token/34           a file whose name is the largest token
//	34.draft-RANDOM    the contents of a write with token 34 that has not ended
//
// Each operation raises the token by a rename, which fails if another process was faster. It then deletes the drafts of smaller tokens.
// Only after that does it use the file. A write creates its draft before it checks the token, and ends by renaming the draft to the file.
//
// So if a write has passed the check, its draft existed before any larger token came, and each later holder deletes it. The file system
// orders that deletion and the rename. Either the write is complete before the later holder uses the file, or it fails.
type record struct {
	disk   disk
	file   string // the guarded file, without symbolic links
	folder string
	isNew  bool // this operation has found no record
}

const draftInfix = ".draft-"

func (r record) parent() string      { return filepath.Dir(r.file) }
func (r record) tokenFolder() string { return filepath.Join(r.folder, "token") }

func (r record) tokenFile(token redlock.Token) string {
	return filepath.Join(r.tokenFolder(), strconv.FormatInt(token, 10))
}

func (r record) newDraftName(token redlock.Token) string {
	return filepath.Join(r.folder, strconv.FormatInt(token, 10)+draftInfix+rand.Text())
}

// openRecord returns the record of a file. It creates one with the token 0 if there is none.
func openRecord(d disk, path string) (record, error) {
	if errPlatform != nil {
		return record{}, errPlatform
	}
	file, err := resolve(path)
	if err != nil {
		return record{}, err
	}
	r := record{disk: d, file: file, folder: filepath.Join(filepath.Dir(file), "."+filepath.Base(file)+".fence")}
	if r.isNew = !r.exists(); r.isNew {
		if err := r.create(); err != nil && !r.exists() { // another process may have been faster
			return record{}, err
		}
	}
	r.handOver()
	return r, nil
}

func (r record) exists() bool {
	_, err := os.Lstat(r.tokenFolder())
	return err == nil
}

// create moves a complete token folder into place. That fails if there is one, so a slow process cannot bring the token 0 back.
func (r record) create() error {
	if err := r.checkCreator(); err != nil {
		return err
	}
	if err := r.mkdir(r.folder); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	draft := r.newDraftName(0)
	if err := r.mkdir(draft); err != nil {
		return err
	}
	defer r.disk.RemoveAll(draft)
	zero, err := r.disk.OpenFile(filepath.Join(draft, "0"), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o666)
	if err != nil {
		return err
	}
	if err := cmp.Or(r.disk.Sync(zero), zero.Close(), r.sync(draft)); err != nil {
		return err
	}
	return r.disk.Rename(draft, r.tokenFolder())
}

// mkdir creates a folder for all users who can replace the file, whichever of them comes first.
func (r record) mkdir(path string) error {
	if err := r.disk.Mkdir(path); err != nil {
		return err
	}
	if r.parentIsSticky() { // see handOver
		return nil
	}
	folder, err := r.disk.OpenFile(path, openOnlyFolder, 0)
	if err != nil {
		return err
	}
	defer folder.Close()
	return copyPermissions(folder, r.parent(), fs.ModePerm|fs.ModeSetgid) // new files get the group of the folder
}

// seen returns the largest token.
func (r record) seen() (redlock.Token, error) {
	const attempts = 100 // a listing during a rename may have both names, or neither
	var names []string
	for range attempts {
		var err error
		if names, err = r.disk.List(r.tokenFolder()); err != nil {
			return 0, err
		}
		if len(names) == 1 {
			if token, ok := parseName(names[0]); ok {
				return token, nil
			}
		}
	}
	return 0, fmt.Errorf("the record of the token is damaged: %s has %q, and must have one file whose name is the largest token", r.tokenFolder(), names)
}

func parseName(name string) (token redlock.Token, ok bool) {
	token, err := strconv.ParseInt(name, 10, 64)
	return token, err == nil && strconv.FormatInt(token, 10) == name && token >= 0 && token < tokenLimit
}

func (r record) refuseStale(token redlock.Token) error {
	seen, err := r.seen()
	if err == nil && token < seen {
		return &StaleError{Token: token, Seen: seen}
	}
	return err
}

// admit refuses a stale token. After it has accepted a token, no write with a smaller one can succeed.
func (r record) admit(token redlock.Token) error {
	if err := r.raise(token); err != nil {
		return err
	}
	r.refresh(token)
	// These steps are needed even if another process has raised the token, because it may have been stopped right after that.
	if err := r.sync(r.tokenFolder()); err != nil {
		return err
	}
	return r.deleteDraftsBelow(token)
}

// refresh shows cleaners, which delete old or empty files, that the record is in use. A rename alone keeps the times of a file. The
// operation does not depend on any of this, so errors do not count.
func (r record) refresh(token redlock.Token) {
	if file, err := os.OpenFile(r.tokenFile(token), openOnlyFile, 0); err == nil {
		defer file.Close()
		if info, err := file.Stat(); err == nil && info.Mode().IsRegular() && !hasOtherNames(info) {
			copyPermissions(file, r.tokenFolder(), 0o666) // so that each user of the record can refresh it
			if info.Size() == 0 {
				file.WriteString("The name of this file is the largest fencing token.\n")
			}
		}
	}
	for _, path := range []string{r.tokenFile(token), r.tokenFolder(), r.folder} {
		touch(path)
	}
}

// raise makes the token the largest one. It repeats only if another process has raised the token meanwhile.
func (r record) raise(token redlock.Token) error {
	for {
		seen, err := r.seen()
		switch {
		case err != nil, token == seen:
			return err
		case token < seen:
			return &StaleError{Token: token, Seen: seen}
		case seen == 0: // the record is new
			if err := cmp.Or(r.sync(r.folder), r.sync(r.parent())); err != nil {
				return err
			}
		}
		if err := r.disk.Rename(r.tokenFile(seen), r.tokenFile(token)); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
}

// deleteDraftsBelow also removes what killed processes have left.
func (r record) deleteDraftsBelow(token redlock.Token) error {
	names, err := r.disk.List(r.folder)
	if err != nil {
		return err
	}
	for _, name := range names {
		prefix, _, isDraft := strings.Cut(name, draftInfix)
		if writer, ok := parseName(prefix); isDraft && ok && writer < token {
			// A draft of create can no longer succeed, and its process may still be filling it.
			if err := r.disk.RemoveAll(filepath.Join(r.folder, name)); err != nil && writer != 0 {
				return err
			}
		}
	}
	return nil
}

// createDraft creates the file that will replace the guarded one. It is private until publish, unless the guarded file is new.
func (r record) createDraft(token redlock.Token) (*os.File, error) {
	mode := fs.FileMode(0o600)
	if _, err := os.Lstat(r.file); errors.Is(err, fs.ErrNotExist) {
		mode = 0o666 // less the umask
	}
	return r.disk.OpenFile(r.newDraftName(token), os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
}

// publish replaces the file with a draft, unless a later holder has deleted the draft.
func (r record) publish(token redlock.Token, draft *os.File) error {
	if err := copyPermissions(draft, r.file, fs.ModePerm); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := cmp.Or(r.disk.Sync(draft), draft.Close()); err != nil {
		return err
	}
	if err := r.disk.Rename(draft.Name(), r.file); err != nil {
		return cmp.Or(r.refuseStale(token), err)
	}
	r.handOver()
	return r.sync(r.parent())
}

// sync waits until the names in a folder are on the disk.
func (r record) sync(path string) error {
	folder, err := r.disk.OpenFile(path, os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	defer folder.Close()
	return r.disk.Sync(folder)
}
