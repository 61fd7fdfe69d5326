// Package scripts holds what make runs, and the tests of the makefiles. Everything here runs in the
// repository's root.
//
// The Makefile includes two files:
//
//	variables.mk    the variables that users set, and what several recipes share
//	dev.mk          the targets for contributors
//
// A recipe that needs more than a few lines has its own program. A program that mostly starts other
// commands is a shell script, and the others are Go commands:
//
//	test, gotest/   make test, and most test-... targets
//	steps           make test-all and make test-full
//	properties      make properties
//	lint, gofmt     make lint
//	results/        make results
//	images          make images
//	pin             make pin
//	help            make help
//	compose         make up and make down
//	await-masters   make up
//	modules         lists the nested modules
//	lines           counts the source, for CONTRIBUTING.md
//	tool            runs a linter, or another tool of internal/testing/tools/go.mod
//	progress        shows that a silent command is still running
//
// Three files are sourced, because they set environment variables:
//
//	go-flags        compiler flags and build tags that save compile time
//	redis-image     the image for masters in containers
//	compose-env     the variables of docker-compose.yml
//
// make chaos, make properties and make test must work with only Go, make 3.81 and a POSIX shell.
package scripts
