package testenv

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// go test reuses a package's result until its binary changes, or a file that the test process has opened
// inside its module. A test must declare any other input with the functions in this file, or it would pass
// from the cache after that input has changed.

// DependsOnFiles declares that the test depends on files or folders that only a child process reads, or that
// are outside its module. The paths are relative to the test's package.
func DependsOnFiles(t testing.TB, paths ...string) {
	t.Helper()
	for _, path := range paths {
		NoError(t, filepath.WalkDir(path, func(path string, _ fs.DirEntry, err error) error {
			track(path)
			return err
		}))
	}
}

// sourcesFormat makes go list print the files of each package that is not in the module cache or the standard
// library. The folder comes first, because its modification time reveals a new file.
const sourcesFormat = `{{if and (not .Standard) (or (not .Module) .Module.Main .Module.Replace)}}{{.Dir}}
{{range .GoFiles}}{{$.Dir}}/{{.}}
{{end}}{{range .IgnoredGoFiles}}{{$.Dir}}/{{.}}
{{end}}{{range .EmbedFiles}}{{$.Dir}}/{{.}}
{{end}}{{with .Module}}{{.GoMod}}
{{end}}{{end}}`

// DependsOnPackages declares that a child process of the test builds or lists packages. args are the flags and
// packages for go list in dir. It skips the test if the build would require a download.
func DependsOnPackages(t testing.TB, dir string, args ...string) {
	t.Helper()
	var stderr strings.Builder
	list := exec.Command("go", append([]string{"list", "-buildvcs=false", "-deps", "-f", sourcesFormat}, args...)...)
	list.Dir, list.Stderr = dir, &stderr
	sources, err := list.Output()
	if strings.Contains(stderr.String(), "GOPROXY=off") {
		Missing(t, "the module cache lacks dependencies; run make test-all to download them")
	}
	if err != nil {
		t.Fatalf("go list %s: %v\n%s", args, err, &stderr)
	}
	for path := range strings.Lines(string(sources)) {
		track(strings.TrimSuffix(path, "\n"))
	}
}

// preventCaching makes the test binary an input of the test. Because go test deletes the binary after the
// run, the cached inputs never match again.
func preventCaching(t testing.TB) {
	binary, err := os.Executable()
	NoError(t, err)
	track(binary)
}

var packageDir, _ = os.Getwd() // captured before any test can change it

// track makes the size and modification time of a file or folder an input of the test. The cache ignores a
// path unless it starts inside the module, so track spells every path from the package's folder.
func track(path string) {
	const maxDepth = 64 // extra ".." elements stop at the root
	if filepath.IsAbs(path) {
		path = strings.Repeat("../", maxDepth) + path
	}
	os.Stat(packageDir + "/" + path)
}
