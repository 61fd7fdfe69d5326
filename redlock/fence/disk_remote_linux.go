package fence

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// remoteKind returns the name of the folder's file system if that is known to be shared over a network, and
// otherwise "".
func remoteKind(folder string) string {
	const nfs, smb, smb2, cifs, fuse = 0x6969, 0x517b, 0xfe534d42, 0xff534d42, 0x65735546 // see statfs(2)
	var system syscall.Statfs_t
	if syscall.Statfs(folder, &system) != nil {
		return "" // the operation will report the cause
	}
	switch uint32(system.Type) {
	case nfs:
		return "NFS"
	case smb, smb2, cifs:
		return "SMB"
	case fuse: // which may also be local storage, as in a rootless container
		if info, err := os.Stat(folder); err == nil {
			return fuseMounts.remoteKind(uint64(stat(info).Dev))
		}
	}
	return ""
}

// remoteFUSE lists the FUSE programs that mount an object store or another machine's folder.
var remoteFUSE = []string{
	"s3fs", "mountpoint-s3", "goofys", "geesefs", "gcsfuse", "blobfuse", "blobfuse2", "ossfs", "cosfs", "rclone",
	"sshfs", "smbnetfs", "gvfsd-fuse",
}

// A mountCache keeps what the list of mounts says about remote FUSE mounts. That list can have thousands of
// lines, but device numbers are reused, so it is read again after a second.
type mountCache struct {
	mu       sync.Mutex
	read     time.Time
	byDevice map[string]string
}

var fuseMounts mountCache

func (c *mountCache) remoteKind(device uint64) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	number := fmt.Sprint("0:", device&0xff|device>>12&^0xff) // the major number of FUSE is 0
	if _, known := c.byDevice[number]; !known || time.Since(c.read) > time.Second {
		mounts, _ := os.ReadFile("/proc/self/mountinfo") // without it, the guard accepts every FUSE mount
		c.read, c.byDevice = time.Now(), map[string]string{number: ""}
		for line := range strings.Lines(string(mounts)) {
			device, kind := parseMount(line)
			c.byDevice[device] = kind
		}
	}
	return c.byDevice[number]
}

// parseMount returns the device number in a line of proc_pid_mountinfo(5), and the program if it is in remoteFUSE.
// Some programs name themselves in the type, such as fuse.s3fs, and others only as the source.
func parseMount(line string) (device, program string) {
	mount, system, _ := strings.Cut(line, " - ")
	var kind, source string
	fmt.Sscan(mount, new(string), new(string), &device)
	fmt.Sscan(system, &kind, &source)
	if kind == "fuse" {
		program, _, _ = strings.Cut(source, "#")
	} else {
		program = strings.TrimPrefix(kind, "fuse.")
	}
	if !slices.Contains(remoteFUSE, program) {
		return device, ""
	}
	return device, program
}
