package transport

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// The script is joined from several Lua files, each with a header that lists the names it takes from
// the others. Linting each file finds names that are missing from its header. Linting the joined
// script finds names that are never defined or never used.
func TestScriptsPassTheLinter(t *testing.T) {
	luacheck := testenv.Program(t, "luacheck")
	testenv.DependsOnFiles(t, "scripts")
	lint := func(input string, args ...string) {
		args = append(args, "--std", "lua51", "--max-line-length", "120", "--no-color")
		args = append(args, "--read-globals", "redis", "bit", "KEYS", "ARGV")
		cmd := exec.Command(luacheck, args...)
		cmd.Stdin = strings.NewReader(input)
		out, err := cmd.CombinedOutput()
		assert.NoError(t, err, "%s", out)
	}

	// Each file on its own.
	const noStdin = ""
	lint(noStdin, "scripts", "--ignore", "2", "3") // unused variables and values, which other files may use
	lint(noStdin, "../../internal/diagnosis/check.lua")

	// The joined scripts, without the headers that declare names from other files.
	directives := regexp.MustCompile(`-- luacheck:.*`)
	for _, joined := range []string{script, identifyingScript} {
		lint(directives.ReplaceAllString(joined, ""), "-", "--no-max-comment-line-length")
	}
}

func TestScriptContainsEachFileVerbatim(t *testing.T) {
	files, err := filepath.Glob("scripts/*.lua")
	require.NoError(t, err)
	require.NotEmpty(t, files, "Lua files in scripts")

	for _, file := range files {
		source, err := os.ReadFile(file)
		require.NoError(t, err)
		require.NotEmpty(t, source, "text of %s", file)
		included := strings.Contains(identifyingScript, strings.ReplaceAll(string(source), "\r\n", "\n"))
		assert.True(t, included, "the script lacks the text of %s", file)
	}
}

// Package memory implements the script in Go. Its functions have the same names, apart from case and
// underscores, so that a reader can compare the two.
func TestModelHasEachFunctionOfTheScript(t *testing.T) {
	// These format replies, parse or compare strings, or check ACLs and subscribers. The model's
	// extend includes extend_lease.
	onlyInLua := []string{
		"extend_lease", "format_int", "error_line", "allowed", "precedes", "last_ticket", "is_shared", "delivered",
	}
	// The Go files in package memory that model each Lua file.
	models := map[string][]string{
		"keys.lua":     {"keys"},
		"floor.lua":    {"floor"},
		"grant.lua":    {"grant", "lock"},
		"lock.lua":     {"lock", "keys"},
		"tickets.lua":  {"tickets"},
		"handover.lua": {"handover"},
		"waiting.lua":  {"waiting"},
		"slots.lua":    {"slots"},
		"record.lua":   {"record"},
		"readers.lua":  {"readers", "waiting"},
	}
	luaFunction := regexp.MustCompile(`(?m)^ *(?:local )?function (?:\w+\.)?(\w+)\(`)

	compared := map[string]bool{} // by Lua file
	for _, file := range scriptFiles {
		var model []byte
		for _, name := range models[file] {
			source, err := os.ReadFile("memory/" + name + ".go")
			require.NoError(t, err)
			model = append(model, source...)
		}

		for _, match := range luaFunction.FindAllStringSubmatch(join(file), -1) {
			name := match[1]
			if slices.Contains(onlyInLua, name) {
				continue
			}
			goFunction := regexp.MustCompile(`(?im)^func (\(.*\) )?` + strings.ReplaceAll(name, "_", "") + `\(`)
			assert.True(t, goFunction.Match(model), "the model lacks the function %s of %s", name, file)
			compared[file] = true
		}
	}

	for file := range models {
		assert.Contains(t, compared, file, "no function of this file was compared")
	}
}

// A server reports line numbers in the joined script, which begins with batch.lua and keys.lua.
// nameFiles translates them to lines in those files.
func TestNameFilesHandlesEachServersErrorFormat(t *testing.T) {
	last := strings.Count(join(scriptFiles[0]), "\n") // the last line of the first file
	tests := []struct {
		name string
		text string
		want string
	}{
		{
			name: "lines in two files",
			text: fmt.Sprintf("ERR user_script:%d: bad script: 62, on @user_script:%d.", last+1, last),
			want: fmt.Sprintf("ERR keys.lua:1: bad script: 62, on batch.lua:%d.", last),
		},
		{name: "space before the line", text: "@user_script: 9: -READONLY", want: "batch.lua:9: -READONLY"},
		{name: "line beyond the end", text: "ERR user_script:99999: bad", want: "ERR user_script:99999: bad"},
		{name: "no line", text: "ERR user_script: has no end", want: "ERR user_script: has no end"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			assert.Equal(t, tt.want, nameFiles(tt.text))
		})
	}
}
