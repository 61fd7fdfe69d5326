// Package verify executes a plan, and checks every documented guarantee while it runs. Start at [Run].
//
// A run makes the plan's calls and injects its faults. It reports each event to a recorder, which
// keeps the history and applies the checkers. They share a package because the checkers inspect the
// masters' keys and the clients' leases at the moment of each event, which a finished history does
// not contain.
//
// The files that execute a plan:
//
//	run, process, options   start the clients, and close them
//	call*                   make the calls
//	faults, aim, wire       inject the faults, at a time or at a step of a call
//
// The files that check it:
//
//	checkers                one checker for each documented guarantee
//	check_*                 what must hold
//	record*, history, keys  what the checkers know about each lock, call and grant
//	recovery, allowances    when a progress guarantee applies, and with what tolerance
//	findings, coverage      the result of a run
package verify
