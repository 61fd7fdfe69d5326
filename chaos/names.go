package chaos

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/quorumlock/quorumlock/internal/spelling"
)

// oldNames maps former names that the commands still accept to their replacements. Each key starts
// with the kind of thing it names.
var oldNames = map[string]string{
	"scheme none": "no-lock",
	"fault none":  "no-fault",
	"guard none":  string(NoGuard),
	"guard all":   string(GuardReadsWrites),
}

// aliases maps the column headings in the README's table to the scheme or guard they stand for.
// Unlike old names, aliases are not replaced in stored results, because a user's own lock may have
// the same name.
var aliases = []struct{ what, name, target string }{
	{"scheme", "one-redis", "redlock-one"},
	{"guard", "lock-alone", string(NoGuard)},
	{"guard", "fencing", string(GuardReadsWrites)},
}

// successors maps strict-mode names to what the harness runs instead. They are not aliases, because
// the results differ.
var successors = map[string]string{
	"scheme redlockstrict": "redlock-rejoin",
	"scenario crashstrict": "crash-rejoin",
}

// CurrentName returns the current name of a scheme, fault or guard that may have been renamed.
func CurrentName(what, name string) string {
	return cmp.Or(oldNames[what+" "+spelling.Fold(name)], name)
}

// ByName returns the element of all with the given name, which may be a former name or an alias.
// The what argument is the kind of element, such as "scheme". Matching ignores case, hyphens and
// underscores, so callers must use the element's own name from then on. If nothing matches, the
// error suggests the closest name and lists all valid ones.
func ByName[T any](what string, all []T, name string, nameOf func(T) string) (T, error) {
	if i := slices.IndexFunc(all, func(t T) bool { return nameOf(t) == name }); i >= 0 {
		// Prefer an exact match: a user's lock may differ from another name only in spelling.
		return all[i], nil
	}
	want := spelling.Fold(CurrentName(what, name))
	var names []string
	for _, t := range all {
		if spelling.Fold(nameOf(t)) == want {
			return t, nil
		}
		names = append(names, nameOf(t))
	}
	for _, alias := range aliases {
		if alias.what != what {
			continue
		}
		if spelling.Fold(alias.name) == want {
			return ByName(what, all, alias.target, nameOf)
		}
		names = append(names, alias.name)
	}
	var zero T
	if next, ok := successors[what+" "+want]; ok {
		return zero, fmt.Errorf("%s %q: the harness does not run strict mode, which is deprecated; use %s", what, name, next)
	}
	hint := spelling.Hint(name, names)
	return zero, fmt.Errorf("unknown %s %q%s: expected one of %s", what, name, hint, strings.Join(names, ", "))
}
