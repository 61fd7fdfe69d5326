//go:build unix

// Package cmdline formats the shell commands that reproduce a run. It is an implementation detail
// of the chaos harness.
package cmdline

import (
	"os"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"
)

// Module is this project's module path.
const Module = "github.com/quorumlock/quorumlock"

// Suggest returns a command that runs subcommand from the current folder. The command invokes make
// inside a checkout and this program elsewhere. With a LOCK setting, it invokes make only in the
// checkout's root. Each setting must be [All] or a result of [Setting].
func Suggest(subcommand string, settings ...string) string {
	root, inCheckout := Checkout()
	hasLock := slices.ContainsFunc(settings, func(s string) bool { return strings.HasPrefix(s, "LOCK=") })
	if inCheckout && (root == "." || !hasLock) { // make -C would run the user's lock elsewhere
		return withMake(root, subcommand, settings)
	}
	words := []string{self(), subcommand}
	for _, s := range settings {
		name, value, _ := strings.Cut(s, "=")
		if name != "PLAN" {
			words = append(words, "--"+strings.ReplaceAll(strings.ToLower(name), "_", "-"))
		}
		if s != All {
			words = append(words, value)
		}
	}
	return strings.Join(words, " ")
}

func withMake(root, target string, settings []string) string {
	words := []string{"make"}
	if root != "." {
		words = append(words, "-C", root)
	}
	if target == "run" {
		target = "chaos"
	}
	words = append(words, target)
	for _, s := range settings {
		if !strings.HasPrefix(s, "PEERS_PROGRAM=") { // make builds the peers program itself
			words = append(words, strings.ReplaceAll(s, "$", "$$"))
		}
	}
	return strings.Join(words, " ")
}

// All is the setting that asks for more than a short run. Its flag takes no value.
const All = "ALL=1"

// Setting formats a make variable assignment. The corresponding flag has the same name in
// lowercase.
func Setting(name, value string) string { return name + "=" + Quote(value) }

var plainWord = regexp.MustCompile(`^[\w+,./:@=-]+$`)

// Quote quotes text, if necessary, so that a shell treats it as a single word.
func Quote(text string) string {
	if plainWord.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}

// Checkout reports whether the current folder is inside a checkout of this project and, if so,
// returns the relative path to its root.
func Checkout() (root string, ok bool) {
	here, _ := os.Getwd()
	root = "."
	for range strings.Count(here, "/") + 1 {
		if mod, _ := os.ReadFile(filepath.Join(root, "go.mod")); strings.HasPrefix(string(mod), "module "+Module+"\n") {
			return root, true
		}
		root = filepath.Join(root, "..")
	}
	return "", false
}

// self returns the command that started this program.
func self() string {
	// The executable built by go run is temporary.
	if Version() != "" && strings.Contains(os.Args[0], "/go-build") {
		return "go run " + Module + "/cmd/chaos@" + Version()
	}
	return Quote(os.Args[0])
}

// Version returns the module version downloaded by go install or go run, or "" if this program was
// built from a checkout.
func Version() string {
	if info, ok := debug.ReadBuildInfo(); ok && info.Main.Sum != "" {
		return info.Main.Version
	}
	return ""
}

// Typed reconstructs the command line from args. It drops the empty flags that make passes and
// redacts URLs, which may contain passwords.
func Typed(args []string) string {
	words := []string{"chaos"}
	for i := 0; i < len(args); i++ {
		if strings.HasPrefix(args[i], "--") && i+1 < len(args) && args[i+1] == "" {
			i++
			continue
		}
		word, _, isURL := strings.Cut(args[i], "://")
		if isURL {
			word += "://..."
		}
		words = append(words, Quote(word))
	}
	return strings.Join(words, " ")
}
