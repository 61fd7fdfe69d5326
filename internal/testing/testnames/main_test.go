package main

import (
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// problemsWith checks a small repository after adding one file to it. The repository has a test, a
// nested module that no target covers, a plain target, and a target that selects by tag and name.
func problemsWith(t *testing.T, file, content string) []string {
	t.Helper()
	repo, err := readTree(fstest.MapFS{
		"lock/lock_test.go": {Data: []byte("package lock\nfunc TestLockExpiresOnTime() {}")},
		"nested/go.mod":     {},
		file:                {Data: []byte(content)},
	})
	require.NoError(t, err)

	quick, err := parseTarget("test", "internal/scripts/test '...'")
	require.NoError(t, err)
	full, err := parseTarget("test-full", "internal/scripts/test 'lock/...' -tags full -run '^TestFull'")
	require.NoError(t, err)

	return check(repo, []target{quick, full})
}

func TestCheckAcceptsSelectedTestsAndCurrentNames(t *testing.T) {
	contentByFile := map[string]string{
		"lock/full_test.go":         "//go:build full\n\npackage lock\nfunc TestFullSearch() {}",
		"lock/lock_windows_test.go": "package lock\nfunc TestJob() {}",
		"one.md":                    "See `TestLockExpiresOnTime`.",
		"group.md":                  "go test -run TestLock",
		"sample.md":                 "```go\nfunc TestYourOwnCode(t *testing.T) {}\n```",
	}
	for file, content := range contentByFile {
		t.Run(file, func(t *testing.T) {
			assert.Empty(t, problemsWith(t, file, content))
		})
	}
}

func TestCheckReportsDroppedTestsAndStaleNames(t *testing.T) {
	tests := map[string]struct{ file, content, want string }{
		"tagged test without the target's prefix": {
			file:    "lock/full_test.go",
			content: "//go:build full\n\npackage lock\nfunc TestSearch() {}",
			want:    "no make target runs TestSearch",
		},
		"tagged test outside the target's packages": {
			file:    "other/full_test.go",
			content: "//go:build full\n\npackage other\nfunc TestFullSearch() {}",
			want:    "no make target runs TestFullSearch",
		},
		"misspelled tag": {
			file:    "lock/full_test.go",
			content: "//go:build ful\n\npackage lock\nfunc TestFullSearch() {}",
			want:    "no make target runs TestFullSearch",
		},
		"test in a nested module": {
			file:    "nested/nested_test.go",
			content: "package nested\nfunc TestAdapter() {}",
			want:    "no make target runs TestAdapter",
		},
		"page with a name that has since grown": {
			file:    "page.md",
			content: "See `TestLockExpires`.",
			want:    "page.md: TestLockExpires does not exist",
		},
		"stale comment": {
			file:    "lock/lock.go",
			content: "package lock // see TestLockEnds",
			want:    "lock/lock.go: TestLockEnds does not exist",
		},
		"stale string": {
			file:    "lock/child_test.go",
			content: "package lock\nconst child = \"TestLockEnds\"",
			want:    "lock/child_test.go: TestLockEnds does not exist",
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			problems := problemsWith(t, test.file, test.content)

			require.Len(t, problems, 1)
			assert.Contains(t, problems[0], test.want)
		})
	}
}
