// Package install tests what a new user does first: the program of the README, go get and go install. The installations take minutes and
// need git, so they have the build tag install. `make test-install` runs them.
package install
