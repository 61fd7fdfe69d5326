// Command chaos requires Linux, macOS or another Unix system. On Windows it only prints an error.
package main

import (
	"fmt"
	"os"
)

func main() {
	fmt.Fprintln(os.Stderr, "chaos does not run on Windows, because it pauses clients and servers with Unix signals. Use WSL.")
	os.Exit(3) // as on Unix, 3 means that the harness itself failed
}
