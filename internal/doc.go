// Package internal has no code. Its folders show what ships:
//
//   - servers starts and breaks servers and processes, for the harness and for tests.
//   - testing is used only by tests and by make. So are suites and scripts.
//   - Every other folder is linked by the lock, by package redlocktest or by the redlock command.
//
// A service links only the lock's share of those. The folders fake and inject are for redlocktest, and await,
// change, masterlist, speed and spelling for the command. In redlock/internal, only model and simtest do not ship.
package internal
