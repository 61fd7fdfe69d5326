//go:build long && unix && !race

package harness

import (
	"os/exec"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

const checkout = "../../.."

func TestMakeChaosPasses(t *testing.T) {
	testenv.DependsOnPackages(t, checkout, "./cmd/chaos")

	assertMakePasses(t, "chaos")
}

func TestMakePropertiesPassesOnRedis(t *testing.T) {
	testenv.DependsOnPackages(t, checkout, "-test", "./chaos")

	assertMakePasses(t, "properties", "NODES=process")
}

func assertMakePasses(t *testing.T, args ...string) {
	t.Helper()
	testenv.RedisServer(t)
	testenv.DependsOnFiles(t, checkout+"/Makefile", checkout+"/internal/scripts")
	t.Setenv("REDLOCK_REDIS_IMAGE", "") // the tests' image would make the harness prefer containers
	cmd := exec.CommandContext(t.Context(), testenv.Program(t, "make"), append(args, "OUT="+t.TempDir())...)
	cmd.Dir = checkout

	out, err := cmd.CombinedOutput()

	assert.NoError(t, err, "%s", out)
}
