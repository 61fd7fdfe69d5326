// Gotest runs go test on folders that may belong to several modules, and then lists why tests were
// skipped, which go test shows only with -v. Run it in the repository's root:
//
//	gotest 'FOLDER...' [FLAG of go test]...
//
// A folder may end in "...", as a package pattern does. A leading "-" leaves its packages out.
//
// It imports only the standard library, because it is compiled before the first test can start.
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"maps"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"slices"
	"strconv"
	"strings"
)

func main() {
	log.SetFlags(0)
	if len(os.Args) < 2 || strings.TrimSpace(os.Args[1]) == "" {
		log.Fatal("specify the folders to test")
	}
	// Ctrl-C reaches go test too, so wait for it to exit, and then clean up.
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()

	if err := run(ctx, os.Stdout, strings.Fields(os.Args[1]), os.Args[2:]); err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
}

// run tests each module that contains any of the folders, even if an earlier module has failed.
func run(ctx context.Context, stdout io.Writer, folders, flags []string) error {
	skips, err := os.CreateTemp("", "skips") // package testenv appends a line for each skipped test
	if err != nil {
		return err
	}
	defer os.Remove(skips.Name())
	defer skips.Close()

	patterns := patternsByModule(os.DirFS("."), folders)
	for module := range patterns {
		// A test may build programs of any of these modules, but must not download anything. If this
		// fails, go test reports the cause.
		exec.Command("go", "-C", module, "list", "-deps", "./...", "tool").Run()
	}

	var failed []string
	flags = slices.Concat(defaultFlags(), addTags(flags, os.Getenv("QUORUMLOCK_TAGS")))
	for _, module := range slices.Sorted(maps.Keys(patterns)) {
		if err := testModule(stdout, module, patterns[module], flags, skips.Name()); err != nil {
			failed = append(failed, module+"/go.mod")
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}

	reasons, err := io.ReadAll(skips)
	if err != nil {
		return err
	}
	printSkips(stdout, string(reasons))
	if len(failed) > 0 {
		return fmt.Errorf("FAIL in %s", strings.Join(failed, " "))
	}
	return nil
}

// testModule runs go test in one module. The go command prints the reason for a failure itself.
func testModule(stdout io.Writer, module string, patterns, flags []string, skipsFile string) error {
	packages, err := applyExclusions(module, patterns)
	if err != nil || len(packages) == 0 {
		return err
	}
	test := exec.Command("go", slices.Concat([]string{"-C", module, "test"}, flags, packages)...)
	test.Stdout, test.Stderr = stdout, os.Stderr
	test.Env = append(os.Environ(), "QUORUMLOCK_SKIPS="+skipsFile)
	return test.Run()
}

func defaultFlags() []string {
	// Run more jobs than CPUs, because most tests wait for servers and leases. Cap the number, because
	// process and port limits do not grow with the CPU count. GOMAXPROCS honors a container's quota.
	jobs := min(runtime.GOMAXPROCS(0), 8) + 3
	return []string{
		"-vet", "off", // make lint runs it
		"-p", strconv.Itoa(jobs),
		"-timeout", "15m",
	}
}

// addTags appends tags to each -tags flag, because the go command does not combine several such flags.
func addTags(flags []string, tags string) []string {
	flags = slices.Clone(flags)
	for i := 1; i < len(flags); i++ {
		if flags[i-1] == "-tags" {
			flags[i] += "," + tags
		}
	}
	return flags
}

// printSkips prints how often each line occurs in reasons.
func printSkips(stdout io.Writer, reasons string) {
	if reasons == "" {
		return
	}
	counts := map[string]int{}
	for reason := range strings.Lines(reasons) {
		counts[reason]++
	}
	fmt.Fprintln(stdout, "NOT TESTED: skipped tests, counted by reason "+
		"(go test -v lists them; QUORUMLOCK_REQUIRE=1 turns skips into failures):")
	for _, reason := range slices.Sorted(maps.Keys(counts)) {
		fmt.Fprintf(stdout, "%7d %s", counts[reason], reason)
	}
}
