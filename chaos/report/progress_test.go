package report

import (
	"errors"
	"reflect"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestOutputsShowProgressApartFromTheAdvice(t *testing.T) {
	r, _ := madeUpRun(3, 3)
	advice := r.advice()
	r.Cells = append(r.Cells, Cell{
		World: Progress, Fault: "network-stall", Scheme: fiveMasters, Guard: chaos.NoGuard,
		Verdict: chaos.Breaks, Expected: chaos.Breaks, Others: "a client is passed over",
	})
	var b strings.Builder
	testenv.NoError(t, errors.Join(r.printMatrices(&b), r.Tables(&b), pageTemplate.Execute(&b, newPage(r, nil))))
	if n := strings.Count(b.String(), "Known defect, a client is passed over: network-stall."); n != 3 {
		t.Errorf("%d of three outputs show the defect", n)
	}
	if !reflect.DeepEqual(r.advice(), advice) {
		t.Errorf("the advice has changed: %v", r.advice())
	}
}
