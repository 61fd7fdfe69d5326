package vote

import "testing"

// It tries every sequence of four steps with three tokens.
func TestPermitAcceptsOneTokenAndConfirmsNoLargerOne(t *testing.T) {
	var visit func(e EntryToken, taken []Step)
	visit = func(e EntryToken, taken []Step) {
		for n := 0; n < 6 && len(taken) < 4; n++ {
			step, next := Step{Action: []Action{Accept, Confirm}[n%2], Token: int64(1 + n/2)}, e
			fits := true
			for _, earlier := range taken {
				fits = fits && (earlier.Token == step.Token || earlier.Action == Confirm && earlier.Token < step.Token)
			}
			if permitted := next.Permit(step) == step; permitted != fits {
				t.Fatalf("%v after %v: permitted is %t", step, taken, permitted)
			}
			if fits {
				visit(next, append(taken, step))
			}
		}
	}
	visit(EntryToken{}, nil)
}
