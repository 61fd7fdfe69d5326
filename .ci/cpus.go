// Command cpus prints how many CPUs a program can use. Unlike nproc, it follows a container's quota.
package main

import (
	"fmt"
	"runtime"
)

func main() { fmt.Println(runtime.GOMAXPROCS(0)) }
