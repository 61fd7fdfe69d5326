package active

import (
	"os"
	"strings"
)

// These environment variables hold the text of a Lua file, and the text that replaces it.
const (
	OriginalVar = "MUTANT_LUA_ORIGINAL"
	MutatedVar  = "MUTANT_LUA_MUTATED"
)

// Lua returns a script with the enabled mutant, if any, applied to it.
func Lua(script string) string {
	return strings.Replace(script, os.Getenv(OriginalVar), os.Getenv(MutatedVar), 1)
}
