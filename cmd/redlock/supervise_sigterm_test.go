//go:build unix

package main

import (
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// These tests cover --sigterm-command-only. In each, a deploy asks the worker to stop after a second, and the
// worker then waits for a task that outlasts several leases.

func (h *fakeHost) beginDeploy() {
	h.sigtermCommandOnly = true
	h.at(time.Second, h.sendSignal(syscall.SIGTERM))
}

func TestSigtermCommandOnlyKeepsTheLockUntilTheWorkerExits(t *testing.T) {
	for name, leads := range map[string]bool{"run": false, "lead": true} {
		onFakeHost(t, name, func(t *testing.T, h *fakeHost) {
			h.leads = leads
			h.beginDeploy()
			h.at(2*time.Second, h.sendSignal(syscall.SIGTERM))
			h.at(defaultFakeWork-time.Second, h.assertHeld)

			h.runExpecting(0, jobEvents{started, commandGotSIGTERM, commandGotSIGTERM, exited})
			h.assertHolders(0)
		})
	}
}

func TestSigtermCommandOnlyChangesNoOtherSignal(t *testing.T) {
	for _, s := range []syscall.Signal{syscall.SIGINT, syscall.SIGQUIT, syscall.SIGHUP, syscall.SIGUSR1} {
		onFakeHost(t, s.String(), func(t *testing.T, h *fakeHost) {
			h.beginDeploy()
			h.at(2*time.Second, h.sendSignal(s))

			h.runExpecting(0, jobEvents{started, commandGotSIGTERM, s.String(), exited})
		})
	}
}

func TestSigtermCommandOnlyNeverLetsAJobOutliveItsLease(t *testing.T) {
	faults := map[string]func(*fakeHost){
		"an outage":    func(h *fakeHost) { h.at(2*time.Second, h.stopMasters) },
		"a lost lock":  func(h *fakeHost) { h.at(2*time.Second, h.steal) },
		"a revocation": func(h *fakeHost) { h.at(2*time.Second, h.revoke) },
		"the limit":    func(h *fakeHost) { h.limit = h.ttl },
	}
	for name, addFault := range faults {
		onFakeHost(t, name, func(t *testing.T, h *fakeHost) {
			h.leads = true // a leader that was asked to stop must not start its job again
			h.beginDeploy()
			addFault(h)

			h.runExpecting(exitLockLost, jobEvents{started, commandGotSIGTERM, gotSIGTERM, killed})

			assert.LessOrEqual(t, h.timeOfLast(killed), h.ttl)
		})
	}
}
