// Package api tests with apidiff that every package that can be imported, in any module of
// the project, still has the API of the last release:
//
//	go -C internal/suites/api test
//
// The last release is the last folder in internal/suites/compat/testdata, and git has its source. Each
// release has passed this test, so it includes the API of the releases before it.
//
// The test reads declarations and compiles none of them, so it takes seconds. It sees the files
// that this operating system builds without build tags. The package is a module of its own, so
// that importers do not inherit the requirements of apidiff.
package api
