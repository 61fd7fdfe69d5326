//go:build unix

// Package cmdline is plumbing of the chaos harness: it writes the commands that repeat a run.
package cmdline

import (
	"os"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"
)

// Module is the path of this project.
const Module = "github.com/quorumlock/quorumlock"

// Suggest returns a command that works in the current folder: a call of make in a checkout, and a call of this program elsewhere. The
// settings come from Setting.
func Suggest(subcommand string, settings ...string) string {
	root, inCheckout := Checkout()
	hasLock := slices.ContainsFunc(settings, func(s string) bool { return strings.HasPrefix(s, "LOCK=") })
	if inCheckout && (root == "." || !hasLock) { // make would start the user's lock in another folder
		return withMake(root, subcommand, settings)
	}
	words := []string{self(), subcommand}
	for _, s := range settings {
		name, value, _ := strings.Cut(s, "=")
		if name != "PLAN" {
			words = append(words, "--"+strings.ReplaceAll(strings.ToLower(name), "_", "-"))
		}
		words = append(words, value)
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
		if !strings.HasPrefix(s, "PEERS_PROGRAM=") { // make builds it
			words = append(words, strings.ReplaceAll(s, "$", "$$"))
		}
	}
	return strings.Join(words, " ")
}

// Setting returns a variable of make with its value. The flag has the same name in lower case.
func Setting(name, value string) string { return name + "=" + Quote(value) }

var plainWord = regexp.MustCompile(`^[\w+,./:@=-]+$`)

// Quote returns a text as one word for a shell.
func Quote(text string) string {
	if plainWord.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}

// Checkout returns the relative path of the checkout of this project that contains the current folder.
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
	if Version() != "" && strings.Contains(os.Args[0], "/go-build") { // go run does not keep its program
		return "go run " + Module + "/cmd/chaos@" + Version()
	}
	return Quote(os.Args[0])
}

// Version returns the version that go install or go run has downloaded, or "" if this program was built in a checkout.
func Version() string {
	if info, ok := debug.ReadBuildInfo(); ok && info.Main.Sum != "" {
		return info.Main.Version
	}
	return ""
}

// Typed returns the command without empty flags, which come from make, and without URLs, which may contain passwords.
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
