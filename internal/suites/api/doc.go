// Package api uses apidiff to check that every importable package in the project's modules remains
// compatible with the latest release. Run it with:
//
//	go -C internal/suites/api test
//
// The latest release is identified by the last folder in internal/suites/compat/testdata, and its
// source is read from git. Every release has passed this test, so the latest API includes all
// earlier ones.
//
// The test reads declarations without compiling them, so it takes only seconds. It covers the files
// that are built for the current operating system with no build tags. The package is a separate
// module so that importers do not inherit apidiff's dependencies.
package api
