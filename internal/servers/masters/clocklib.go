package masters

import (
	"bytes"
	"context"
	"crypto/sha256"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"

	"github.com/quorumlock/quorumlock/internal/servers/prereq"
)

//go:embed clocklib/clocklib.c
var clockSource []byte

// clockFileVar is the environment variable that gives clocklib.c the path of its offset file.
const clockFileVar = "QUORUMLOCK_CLOCK_FILE"

// clockLibrary returns the path of the preload library that shifts a server's clock, compiling it
// into dir if necessary. The library is world-readable. Any error wraps ErrUnsupported.
func clockLibrary(ctx context.Context, dir string) (path string, err error) {
	if runtime.GOOS != "linux" {
		return "", prereq.With(Unsupported("a server's clock can only be changed on Linux"), "")
	}
	lib := filepath.Join(dir, fmt.Sprintf("clock-%.8x.so", sha256.Sum256(clockSource)))
	if _, err := os.Stat(lib); err == nil {
		return lib, nil
	}
	cc := prereq.Find("cc", "gcc", "clang")
	if cc == "" {
		return "", prereq.With(Unsupported("no C compiler (cc, gcc, clang) on PATH"), prereq.Install(prereq.Compiler))
	}
	// Compile to a temporary file and rename it, so that no process sees a partial library.
	part, err := os.CreateTemp(dir, "clock-*.part")
	if err != nil {
		return "", Unsupported("compile the clock library: %w", err)
	}
	part.Close()
	defer os.Remove(part.Name())
	if err := compileClock(ctx, cc, part.Name()); err != nil {
		return "", Unsupported("%s cannot compile the clock library: %w", cc, err)
	}
	if err := errors.Join(os.Chmod(part.Name(), 0o644), os.Rename(part.Name(), lib)); err != nil {
		return "", Unsupported("compile the clock library: %w", err)
	}
	return lib, nil
}

// compiledClocks caches the compiled library as a []byte, keyed by compiler path. A compiler that
// hangs maps to errCompilerHangs, so that the harness waits for it only once.
var compiledClocks sync.Map

const compileTimeout = 20 * time.Second // compiling takes about 100 ms on an idle machine

var errCompilerHangs = fmt.Errorf("it did not finish within %v", compileTimeout)

// compileClock compiles the library to path, reusing a cached result if there is one.
func compileClock(ctx context.Context, cc, path string) error {
	cached, _ := compiledClocks.Load(cc)
	switch cached := cached.(type) {
	case []byte:
		return os.WriteFile(path, cached, 0o644)
	case error:
		return cached
	}
	ctx, cancel := context.WithTimeoutCause(ctx, compileTimeout, errCompilerHangs)
	defer cancel()
	// Do not link against the host's libc, because the library must work in any container.
	cmd := exec.CommandContext(ctx, cc, "-std=c11", "-O2", "-fPIC", "-shared", "-nostdlib", "-o", path, "-x", "c", "-")
	cmd.Stdin = bytes.NewReader(clockSource)
	// If the compiler is interrupted, its temporary files are removed along with the folder.
	cmd.Env = append(os.Environ(), "TMPDIR="+filepath.Dir(path))
	cmd.WaitDelay = time.Second // the compiler's children keep the output pipe open
	if out, err := cmd.CombinedOutput(); err != nil {
		if errors.Is(context.Cause(ctx), errCompilerHangs) {
			compiledClocks.Store(cc, errCompilerHangs)
			return errCompilerHangs
		}
		return fmt.Errorf("%w: %s", err, bytes.TrimSpace(out))
	}
	library, err := os.ReadFile(path)
	if err == nil {
		compiledClocks.Store(cc, library)
	}
	return err
}

// A ClockFile is the path of a file that holds a server's clock offset in nanoseconds, in the
// format read by clocklib.c.
type ClockFile string

const clockFileBytes = 8 // one int64

// Env returns the environment variables that make a server and its child processes use this clock.
// The library path must not contain spaces or colons, which the dynamic linker treats as
// separators.
func (f ClockFile) Env(library string) []string {
	return []string{"LD_PRELOAD=" + library, clockFileVar + "=" + string(f)}
}

// Create creates the file with a zero offset. The file is world-readable.
func (f ClockFile) Create() error {
	return os.WriteFile(string(f), make([]byte, clockFileBytes), 0o644)
}

// Step adds d to the clock's offset.
func (f ClockFile) Step(d time.Duration) error {
	return f.change(func(offset *int64) { atomic.AddInt64(offset, int64(d)) })
}

// Reset clears the offset, so that the clock matches the machine's again.
func (f ClockFile) Reset() error {
	return f.change(func(offset *int64) { atomic.StoreInt64(offset, 0) })
}

// change updates the offset through a shared memory mapping, which is also how the server reads it.
// With an ordinary write, the server could see a torn value.
func (f ClockFile) change(change func(offset *int64)) error {
	file, err := os.OpenFile(string(f), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	mem, err := syscall.Mmap(int(file.Fd()), 0, clockFileBytes, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_SHARED)
	if err != nil {
		return fmt.Errorf("map %s: %w", f, err)
	}
	change((*int64)(unsafe.Pointer(&mem[0])))
	return syscall.Munmap(mem)
}
