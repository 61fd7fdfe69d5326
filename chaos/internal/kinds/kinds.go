// Package kinds selects the kind of master that a command runs. It is an implementation detail of
// the chaos harness.
//
// The harness itself needs only Go and make, but some scenarios have further requirements:
//
//   - Clock jumps on a real master require Linux, a C compiler, a dynamically linked server, and a
//     TMPDIR that is not mounted noexec.
//   - Replicas and Sentinels do not work with rootless Docker or with a firewall between the
//     servers.
//   - Embedded masters support neither replicas nor power loss, and only emulate hangs and
//     evictions.
//   - Using PostgreSQL as the resource requires initdb and postgres.
package kinds

import (
	"context"
	"fmt"
	"strings"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/internal/masterlist"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/masters/docker"
	"github.com/quorumlock/quorumlock/internal/servers/masters/embedded"
	"github.com/quorumlock/quorumlock/internal/servers/masters/probe"
	"github.com/quorumlock/quorumlock/internal/spelling"
)

// All returns the kinds that the harness can start, from most to least production-like.
func All() []masters.Kind { return []masters.Kind{docker.Kind, masters.Process, embedded.Kind} }

// Choose returns the kind selected by a --nodes value: a kind name, a list of existing masters, or
// "auto". For "auto", it returns the first kind in [All] that succeeds in starting a master on this
// machine. reason is a human-readable line explaining what was chosen and why any better kinds were
// not. If a kind requested by name does not work here, the error wraps [masters.ErrUnsupported].
func Choose(ctx context.Context, want string) (kind masters.Kind, reason string, err error) {
	switch name := spelling.Fold(want); {
	case name == "auto", name == "":
		var choice probe.Choice
		choice, err = probe.First(ctx, All())
		kind, reason = choice.Kind, choice.String()
	case strings.ContainsAny(want, ":.@"):
		kind, reason, err = existing(ctx, want)
	default:
		kind, reason, err = named(ctx, want)
	}
	if err != nil {
		return nil, "", fmt.Errorf("choose masters: %w", err)
	}
	return kind, reason, nil
}

func named(ctx context.Context, name string) (masters.Kind, string, error) {
	kind, err := chaos.ByName("kind", All(), name, masters.Kind.String)
	if err != nil {
		return nil, "", fmt.Errorf("%w, auto, or the URLs of 1 to 7 masters%s", err, spelling.Hint(name, []string{"auto"}))
	}
	reason, err := kind.Available(ctx)
	if err != nil {
		return nil, "", fmt.Errorf("%v: %w", kind, err)
	}
	return kind, reason, nil
}

func existing(ctx context.Context, list string) (masters.Kind, string, error) {
	urls, err := masterlist.ParseValue(list)
	if err != nil {
		return nil, "", err
	}
	kind := masters.Existing(urls)
	reason, err := kind.Available(ctx)
	return kind, reason, err
}
