//go:build !linux

package fence

func remoteKind(string) string { return "" }
