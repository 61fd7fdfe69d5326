// Package active selects which mutant from chaos/internal/mutants is enabled. It is an implementation detail
// of the chaos harness, and the client imports it only where its sources are mutated.
package active

import "os"

// Mutant is the name of the enabled mutant, or empty for none.
var Mutant = os.Getenv("MUTANT")
