package docs_test

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/internal/testenv"
)

var (
	checkout = os.DirFS("..")

	codeBlock   = regexp.MustCompile("(?s)```.*?```")
	localLink   = regexp.MustCompile(`\]\(([^):]+)\)`)
	mention     = regexp.MustCompile(`\bdocs/[\w/-]+\.md(#[\w-]+)?`)
	heading     = regexp.MustCompile(`(?m)^#+ (.*)`)
	punctuation = regexp.MustCompile(`[^\pL\pN _-]`)
)

func TestLinksOfPagesResolve(t *testing.T) {
	for _, page := range filesEndingIn(t, ".md") {
		for _, link := range localLink.FindAllStringSubmatch(readProse(t, page), -1) {
			target := link[1]
			if strings.HasPrefix(target, "#") {
				target = path.Base(page) + target
			}
			assertResolves(t, page, path.Join(path.Dir(page), target))
		}
	}
}

func TestMentionsOfPagesInCodeResolve(t *testing.T) {
	for _, file := range append(filesEndingIn(t, ".go", ".lua", ".py", ".js", ".tmpl", ".yml", ".yaml"), "Makefile") {
		for line := range strings.Lines(readFile(t, file)) {
			if !strings.Contains(line, "docs/") {
				continue // much faster than the expression
			}
			for _, target := range mention.FindAllString(line, -1) {
				assertResolves(t, file, target)
			}
		}
	}
}

// assertResolves checks that a file exists, and that exactly one of its headings has the anchor, if the target has one.
func assertResolves(t *testing.T, from, target string) {
	t.Helper()
	file, anchor, hasAnchor := strings.Cut(target, "#")
	if _, err := fs.Stat(checkout, file); err != nil {
		t.Errorf("%s: %v", from, err)
		return
	}
	if !hasAnchor {
		return
	}
	found := 0
	for _, title := range heading.FindAllStringSubmatch(readProse(t, file), -1) {
		if anchorOf(title[1]) == anchor {
			found++
		}
	}
	if found != 1 {
		t.Errorf("%s: %s matches %d headings", from, target, found)
	}
}

// anchorOf returns the anchor that GitHub gives to a heading.
func anchorOf(title string) string {
	return strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(title), ""), " ", "-")
}

// filesEndingIn returns the files of the checkout that have one of the extensions.
func filesEndingIn(t *testing.T, extensions ...string) (names []string) {
	t.Helper()
	testenv.NoError(t, fs.WalkDir(checkout, ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() && slices.Contains([]string{".git", "out", "testdata", "vendor"}, entry.Name()) {
			return fs.SkipDir
		}
		if slices.Contains(extensions, path.Ext(name)) {
			names = append(names, name)
		}
		return err
	}))
	if len(names) == 0 {
		t.Fatalf("no file ends in %v", extensions)
	}
	return names
}

func readProse(t *testing.T, page string) string {
	return codeBlock.ReplaceAllString(readFile(t, page), "")
}

func readFile(t *testing.T, name string) string {
	t.Helper()
	text, err := fs.ReadFile(checkout, name)
	testenv.NoError(t, err)
	return string(text)
}
