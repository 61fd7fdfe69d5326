//go:build unix

package property

// This file generates the sample of random scripts that real servers run. The same seed gives the
// same sample.

import (
	"testing"

	"github.com/quorumlock/quorumlock/chaos/internal/property/execute"
	"github.com/quorumlock/quorumlock/chaos/internal/property/gen"
)

// RunSampleOnServers runs a sample of gen.LongScripts on real servers. Two properties need the same
// runs, so it runs the sample only once for each system.
func (env *Env) RunSampleOnServers(t *testing.T, sys execute.System) []execute.Run {
	t.Helper()
	if env.samples[sys] == nil {
		env.samples[sys] = env.runAllOnServers(t, env.sample(sys.Lock), sys)
	}
	return env.samples[sys]
}

// sample generates the scripts for real servers. A small random sample might be entirely harmless,
// so half of the scripts are selected because they need fencing.
func (env *Env) sample(lock string) (picked []gen.Script) {
	generator := gen.LongScripts(lock)
	checks, seed := env.Flags.Checks, int(env.Flags.Seed)
	half := (env.Flags.Scripts + 1) / 2
	needingFencing, harmless := 0, 0

	for i := 0; i < checks && len(picked) < 2*half; i++ {
		s := generator.Example(seed*checks + i) // each seed has its own range of examples
		switch needs := env.NeedsFencing(s, lock); {
		case needs && needingFencing < half:
			needingFencing++
			picked = append(picked, s)
		case !needs && harmless < half:
			harmless++
			picked = append(picked, s)
		}
	}
	return picked
}
