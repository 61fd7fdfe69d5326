// Runtests runs the tests of packages from all modules of the repository, for the Makefile.
//
//	runtests [-stall 50s] [-flags 'flags of go test'] FOLDER...
//
// Unlike go test, it prints each package as soon as it ends and each failure at once, and it ends a test that waits in vain.
// The packages start in the given order. A folder that is given twice runs once.
package main

import (
	"flag"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"
)

func main() {
	stall := flag.Duration("stall", 50*time.Second, "end a package that makes no progress for this long")
	flags := flag.String("flags", "", "flags of go test, separated by spaces")
	flag.Parse()
	if flag.NArg() == 0 || *stall <= 0 {
		flag.Usage()
		os.Exit(2)
	}
	// Most tests wait for servers and leases, so more packages run at once than there are processors.
	r := runner{out: log.New(os.Stdout, "", 0), flags: strings.Fields(*flags), stall: *stall, jobs: runtime.GOMAXPROCS(0) + 2}
	if failed := r.testAll(flag.Args()); len(failed) > 0 {
		fmt.Println("FAIL:", strings.Join(failed, " "))
		os.Exit(1)
	}
}

type runner struct {
	out   *log.Logger
	flags []string
	stall time.Duration
	jobs  int
}

// testAll tests the packages in these folders, and returns the folders of those that failed.
func (r runner) testAll(folders []string) (failed []string) {
	var (
		started []string
		running sync.WaitGroup
		mu      sync.Mutex // guards failed
	)
	slots := make(chan struct{}, r.jobs)
	for _, folder := range folders {
		if folder = filepath.Clean(folder); slices.Contains(started, folder) {
			continue
		}
		started = append(started, folder)
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			if err := r.test(folder); err != nil {
				r.out.Printf("%s: %v", folder, err)
				mu.Lock()
				defer mu.Unlock()
				failed = append(failed, folder)
			}
		})
	}
	running.Wait()
	return failed
}
