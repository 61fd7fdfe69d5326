// Package manual gives messages the addresses of the manual's pages, because a user of go install
// has no checkout.
package manual

// URL returns the address of a page, which is a path in the repository with an optional #heading.
// Pass a string literal, so that the tests of the folder docs can check that the page exists.
func URL(page string) string { return "https://github.com/quorumlock/quorumlock/blob/main/" + page }
