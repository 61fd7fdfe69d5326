package fence

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// onNFS is a disk on which every folder is remote.
type onNFS struct{ osDisk }

func (onNFS) RemoteKind(string) string { return "NFS" }

func TestFileRefusesARemoteFolderAndLeavesItUnchanged(t *testing.T) {
	folder := t.TempDir()
	file := &File{filepath.Join(folder, "data"), onNFS{}}

	_, readErr := file.Read(t.Context(), 1)
	writeErr := file.Write(t.Context(), 1, []byte("text"))

	for _, err := range []error{readErr, writeErr} {
		assert.ErrorIs(t, err, errors.ErrUnsupported)
		assert.ErrorContains(t, err, "mounted through NFS")
	}
	entries, err := os.ReadDir(folder)
	require.NoError(t, err)
	assert.Empty(t, entries)
}

func TestParseMountNamesOnlyRemotePrograms(t *testing.T) {
	const mount = `36 25 0:52 / /mnt/my\040files rw,nosuid shared:1 master:2 - `
	for system, want := range map[string]string{
		"fuse.sshfs me@host:/srv rw":                "sshfs",
		"fuse.gcsfuse bucket rw":                    "gcsfuse",
		"fuse mountpoint-s3 rw":                     "mountpoint-s3",
		"fuse sshfs#me@host:/srv rw":                "sshfs",
		"fuse.fuse-overlayfs fuse-overlayfs rw":     "",
		"fuse.bindfs rclone rw":                     "",
		"fuseblk /dev/sdb1 rw,user_id=0,group_id=0": "",
	} {
		device, program := parseMount(mount + system + "\n")

		assert.Equal(t, "0:52", device)
		assert.Equal(t, want, program, system)
	}
}

func TestMountCacheReadsTheListOnceForADevice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const device, number = 0x1000_00ff, "0:65791"
		var cache mountCache
		require.Empty(t, cache.remoteKind(device))
		cache.byDevice[number] = "sshfs"

		assert.Equal(t, "sshfs", cache.remoteKind(device))
		time.Sleep(2 * time.Second)
		assert.Empty(t, cache.remoteKind(device), "after the number may have been reused")
	})
}
