package chaos

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/quorumlock/quorumlock/internal/spelling"
)

// oldNames has the names that commands still accept, each after what it names.
var oldNames = map[string]string{
	"scheme none": "no-lock",
	"fault none":  "no-fault",
	"guard none":  string(NoGuard),
	"guard all":   string(GuardReadsWrites),
}

// aliases maps the headings of the README's table to what its columns run. Unlike old names, they
// are not replaced in stored results, because a user's own lock may have such a name.
var aliases = map[string]string{
	"scheme oneredis": "redlock-one",
	"guard lockalone": string(NoGuard),
	"guard fencing":   string(GuardReadsWrites),
}

// successors has what the harness plays instead of strict mode. These are not aliases, because their results differ.
var successors = map[string]string{
	"scheme redlockstrict": "redlock-rejoin",
	"scenario crashstrict": "crash-rejoin",
}

// CurrentName returns the present name of a scheme, fault or guard. The name may be an old one.
func CurrentName(what, name string) string {
	return cmp.Or(oldNames[what+" "+spelling.Fold(name)], name)
}

// ByName returns the element of all that has the name, which may be an old one or an alias. It
// ignores case, hyphens and underscores, so callers must continue with the element's own name.
// The error has the nearest name, and lists all names.
func ByName[T any](what string, all []T, name string, nameOf func(T) string) (T, error) {
	if i := slices.IndexFunc(all, func(t T) bool { return nameOf(t) == name }); i >= 0 {
		return all[i], nil // the name of a user's lock may differ from another only in its spelling
	}
	want := spelling.Fold(CurrentName(what, name))
	var names []string
	for _, t := range all {
		if spelling.Fold(nameOf(t)) == want {
			return t, nil
		}
		names = append(names, nameOf(t))
	}
	if target, ok := aliases[what+" "+want]; ok {
		return ByName(what, all, target, nameOf)
	}
	var zero T
	if next, ok := successors[what+" "+want]; ok {
		return zero, fmt.Errorf("%s %q: the harness does not play strict mode, which is deprecated; use %s", what, name, next)
	}
	return zero, fmt.Errorf("unknown %s %q%s: want %s", what, name, spelling.Hint(name, names), strings.Join(names, ", "))
}
