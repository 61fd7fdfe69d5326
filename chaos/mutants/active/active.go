// Package active is plumbing of the chaos harness: it says which mutant of chaos/mutants is
// switched on. Only mutated sources import it.
package active

// Mutant is the name of the mutant that is switched on; empty for none. It is set once, before anything runs.
var Mutant string
