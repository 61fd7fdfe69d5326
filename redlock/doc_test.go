package redlock_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// Each guarantee of the package documentation has a row in docs/design/guarantees.md, and the tests that the page names exist.
func TestGuaranteesPageNamesATestForEachGuarantee(t *testing.T) {
	page, _, _ := strings.Cut(readFile(t, "../docs/design/guarantees.md"), "\n## ")
	_, section, _ := strings.Cut(readFile(t, "doc.go"), "// # What is guaranteed\n")
	section, _, _ = strings.Cut(section, "\n// # ")
	guarantees := regexp.MustCompile(`(?m)^//   - (.*(?:\n//     .*)*)`).FindAllStringSubmatch(section, -1)
	if len(guarantees) == 0 {
		t.Fatal("doc.go lists no guarantees")
	}
	rows := map[string]string{}
	for _, row := range regexp.MustCompile(`(?m)^\| (.*?\.) \| (.*)`).FindAllStringSubmatch(page, -1) {
		rows[row[1]] = row[2]
	}
	names := regexp.MustCompile("`([a-z/]+)\\.(Test\\w+)`")
	for _, guarantee := range guarantees {
		sentence := strings.NewReplacer("\n//    ", "", "[", "", "]", "").Replace(guarantee[1])
		row, ok := rows[sentence]
		delete(rows, sentence)
		if !ok || !names.MatchString(row) {
			t.Errorf("docs/design/guarantees.md names no test for: %s", sentence)
		}
	}
	for sentence := range rows {
		t.Errorf("doc.go does not guarantee: %s", sentence)
	}
	for _, name := range names.FindAllStringSubmatch(page, -1) {
		if !hasTest(t, filepath.Join("..", name[1]), name[2]) {
			t.Errorf("docs/design/guarantees.md names a test that does not exist: %s.%s", name[1], name[2])
		}
	}
}

func hasTest(t *testing.T, folder, name string) bool {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(folder, "*_test.go"))
	must(t, err)
	for _, file := range files {
		if strings.Contains(readFile(t, file), "\nfunc "+name+"(") {
			return true
		}
	}
	return false
}

func readFile(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(name)
	must(t, err)
	return string(text)
}

// A service that uses the lock, or a guard of package fence, must not get more dependencies than the lock needs.
func TestRedlockImportsOnlyGoRedisAndGoMultierror(t *testing.T) {
	imports := func(packages ...string) []string {
		t.Helper()
		args := append([]string{"list", "-deps", "-f", "{{if not .Standard}}{{.ImportPath}}{{end}}"}, packages...)
		out, err := exec.Command("go", args...).Output()
		must(t, err)
		return strings.Fields(string(out))
	}
	const module = "github.com/quorumlock/quorumlock/"
	allowed := append(imports("github.com/redis/go-redis/v9", "github.com/redis/go-redis/v9/maintnotifications", "github.com/hashicorp/go-multierror"),
		module+"clock", module+"quorum", module+"redlock", module+"redlock/transport", module+"redlock/fence",
		module+"redlock/diagnosis", module+"redlock/internal/checked", module+"redlock/internal/testhook", module+"redlock/internal/vote",
		module+"redlock/internal/carried", module+"redlock/internal/lease", module+"redlock/internal/queue", module+"redlock/internal/timer",
		module+"internal/dial", module+"internal/keyspace")
	found := imports(module+"redlock", module+"redlock/fence")
	for _, path := range found {
		if !slices.Contains(allowed, path) {
			t.Errorf("package redlock or fence imports %s", path)
		}
	}
	if !slices.Contains(found, module+"redlock") {
		t.Errorf("go list reports %q", found)
	}
	for _, lower := range []string{"quorum", "clock"} {
		if got := imports(module + lower); !slices.Equal(got, []string{module + lower}) {
			t.Errorf("package %s imports %q", lower, got)
		}
	}
}
