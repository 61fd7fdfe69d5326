// Package install tests a new user's first steps: the README's example program, go get and go
// install. The installation tests take minutes and require git, so they are behind the "install"
// build tag. Run them with "make test-install".
package install
