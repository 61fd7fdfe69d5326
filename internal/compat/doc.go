// Package compat tests that programs, commands and data of earlier releases work with this version.
//
// Each release has a folder in testdata. To add a release, add a folder with these files. Never edit them to make a test pass.
//
//	commit       where the mixed fleet gets the release's client
//	names/       one file for each package, with every exported name and its type
//	program.go   a program that uses what the release documented
//	commands.sh  the same for the commands and their exit statuses
//	flags.txt    each command with all its flags
//	targets.txt  the targets of make
//	keys.txt     keys in the release's format, which the program and the commands find on the masters; the counters are far
//	             ahead of every clock, so that a token cannot exceed them by chance; a word may have Go's escapes
//	*.json       files that the release's harness wrote
package compat
