package redlock_test

import (
	"os"
	"path/filepath"
	"regexp"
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
