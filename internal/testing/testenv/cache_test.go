//go:build long

package testenv

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The test runs itself with go test. There it only declares inputs, in a folder outside this module.
func TestChangeOfADeclaredInputRunsTheTestAgain(t *testing.T) {
	const folderVar = "QUORUMLOCK_INPUTS"
	if folder := os.Getenv(folderVar); folder != "" {
		DependsOnFiles(t, filepath.Join(folder, "data"))
		DependsOnPackages(t, folder, "./program")
		return
	}

	folder := t.TempDir()
	t.Setenv(folderVar, folder)
	write := func(name, text string) {
		path := filepath.Join(folder, name)
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o755))
		require.NoError(t, os.WriteFile(path, []byte(text), 0o644))
	}
	isCached := func() bool {
		out, err := exec.Command("go", "test", "-vet=off", "-tags=long", "-run", t.Name(), ".").CombinedOutput()
		require.NoError(t, err, "%s", out)
		return strings.Contains(string(out), "(cached)")
	}
	write("go.mod", "module example")
	write("program/main.go", `package main; import _ "example/library"`)
	write("library/first.go", "package library")
	write("data/deep/file", "old")
	require.False(t, isCached(), "the first run")

	write("README.md", "no input")
	require.True(t, isCached(), "after a change of another file")
	write("data/deep/file", "changed")
	require.False(t, isCached(), "after a change in a declared folder")
	write("library/first.go", `package library; import _ "os"`)
	require.False(t, isCached(), "after a change of an imported package")
	write("library/second.go", "package library")
	require.False(t, isCached(), "after a new file in that package")
}
