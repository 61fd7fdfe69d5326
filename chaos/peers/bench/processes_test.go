package bench

import (
	"context"
	"log"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestMain(m *testing.M) {
	if len(os.Args) < 2 || os.Args[1] != "worker" {
		m.Run()
	} else if err := Work(context.Background(), os.Args[2:], os.Stdin, os.Stdout); err != nil {
		log.Fatal(err)
	}
}

func TestCompareProcessesFindsOneWinnerInEveryRace(t *testing.T) {
	testenv.RedisServer(t)
	var out strings.Builder
	must(t, CompareProcesses(t.Context(), Settings{1, 100 * time.Millisecond}, []int{3}, []string{os.Args[0], "worker"}, &out))
	t.Log(&out)
	for _, want := range []string{"| 3, 1ms |", "| 3, 20ms |", "| 3 | 100 / "} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("the tables lack %q", want)
		}
	}
}
