//go:build !long || race

package tier

const long = false
