//go:build !containers && unix && !race

package chaos_test

// defaultNodes selects processes or embedded masters, because go test must not download an image.
const defaultNodes = ""
