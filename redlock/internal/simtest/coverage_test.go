package simtest

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/plan"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/verify"
)

// A search that finds nothing proves little unless its plans reach everything. This file checks that
// they do, so a new checker, step, call or option fails the search until a plan uses it.

// unusableInPlans lists the functions that no plan can use, each with the reason.
var unusableInPlans = map[string]string{
	"Connect":        "it dials real addresses, and then calls New and Start",
	"ParseURL":       "only Connect needs it",
	"Client.Every":   "its marks outlast a plan, so ../job_property_test.go runs it under faults instead",
	"Client.Cron":    "it shares its loop with Every",
	"WithDrain":      "only Every and Cron use it",
	"WithJobRetries": "only Every and Cron use it",
}

// checkCheckers asserts that the plans of a search have exercised every checker.
func checkCheckers(t *testing.T, covered verify.Coverage) {
	for _, c := range verify.Checkers() {
		t.Logf("%8d cases: %s", covered.Checks[c], c.Name)
		assert.NotZero(t, covered.Checks[c], "no plan has exercised the checker %s", c.Name)
	}
}

// checkCoverage asserts that the plans have hit every step with a fault, used every exported call and
// option, formed relays, and combined several locks in a script call.
func checkCoverage(t *testing.T, covered verify.Coverage) {
	for _, s := range plan.Steps() {
		t.Logf("%8d faults at the step %s", covered.Steps[s], s)
		assert.NotZero(t, covered.Steps[s], "no fault has hit the step %s", s)
	}
	for _, name := range exportedCalls(t) {
		if unusableInPlans[name] == "" {
			assert.NotZero(t, covered.API[name], "no plan has used %s; add it to packages plan and verify", name)
		}
	}
	t.Logf("%8d grants that a relay has passed on, %d of them during a fault", covered.Relayed, covered.RelayedInFault)
	assert.NotZero(t, covered.RelayedInFault, "no relay has met a fault")
	t.Logf("%8d script calls for several locks", covered.Batches)
	assert.NotZero(t, covered.Batches, "no master got a batch of several locks; simredis must report that it is standalone")
}

// exportedCalls returns the functions of package redlock, and the methods of its clients and locks.
func exportedCalls(t *testing.T) (names []string) {
	t.Helper()
	files, err := filepath.Glob("../../*.go")
	require.NoError(t, err)

	for _, file := range files {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		source, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.SkipObjectResolution)
		require.NoError(t, err)
		names = append(names, exportedCallsIn(source)...)
	}
	require.NotEmpty(t, names, "exported calls of package redlock")
	return names
}

// exportedCallsIn is exportedCalls for one source file.
func exportedCallsIn(source *ast.File) (names []string) {
	for _, declaration := range source.Decls {
		f, ok := declaration.(*ast.FuncDecl)
		if !ok || !f.Name.IsExported() {
			continue
		}
		if f.Recv == nil {
			names = append(names, f.Name.Name)
			continue
		}
		switch receiver := types.ExprString(f.Recv.List[0].Type); receiver {
		case "*Client", "*Lock", "*Locks", "*Names":
			names = append(names, strings.TrimPrefix(receiver, "*")+"."+f.Name.Name)
		}
	}
	return names
}
