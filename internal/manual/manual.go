// Package manual builds links to the online manual. Messages use links rather than file paths
// because users who ran go install have no checkout.
package manual

// URL returns the URL of page, which is a repository path with an optional #heading. Pass a string
// literal so that the tests in the docs folder can verify that the page exists.
func URL(page string) string { return "https://github.com/quorumlock/quorumlock/blob/main/" + page }
