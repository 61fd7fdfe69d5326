//go:build ignore

// Command cpus prints the number of usable CPUs. Unlike nproc, it honors a container's CPU quota.
package main

import (
	"fmt"
	"runtime"
)

func main() { fmt.Println(runtime.GOMAXPROCS(0)) }
