package report

import (
	"fmt"
	"regexp"
	"slices"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/english"
	"github.com/quorumlock/quorumlock/chaos/internal/overview"
	"github.com/quorumlock/quorumlock/chaos/internal/schemes"
)

// This file has the sentences around the overview table. Each appears only if the run supports it.

// A footnote explains a term or a mark in the overview table.
type footnote struct {
	Text     string // for the terminal and the HTML report, where space is short
	markdown string // optional longer version
}

// noteMarkup matches a Markdown link, whose text it captures, or a mark for emphasis or code.
var noteMarkup = regexp.MustCompile("\\[(.*?)\\]\\(.*?\\)|[*`]")

func withoutMarkup(markdown string) string { return noteMarkup.ReplaceAllString(markdown, "$1") }

// tableAbout returns the sentences that precede the table.
func tableAbout(comparesDeaths bool) string {
	return english.Sentences("The first five rows are Kleppmann's.",
		textIf(comparesDeaths, "In the last, one Redis fails over, and Redlock has no replicas."),
		"LOST is an overwritten update; safe means none seen.")
}

// addedToken is in Markdown, and also appears in the HTML report.
const addedToken = "The published Redlock algorithm has no token, so quorumlock " +
	"[adds one](docs/design/proofs/tokens.md#the-idea), which a majority of the masters record with the lock."

var (
	fencingNote = footnote{
		Text: "Fencing gives each holder a larger token, and the database refuses stale ones.",
		markdown: "With *fencing*, each holder gets a larger number than the last, its *token*, and a guard in the " +
			"database refuses reads and writes with a smaller one. Redlock calls its servers *masters*.",
	}
	plainCounterNote = footnote{Text: "Fencing is safe with quorumlock's tokens, but not with a plain INCR counter."}
	unexpectedNote   = footnote{Text: unexpectedMark + " This result was NOT expected."}
)

// A tokenNote says what fencing did in the scenario in which two holders get the same token. The zero
// value says nothing.
type tokenNote struct {
	Result string // shown in bold
	footnote
}

var (
	sameTokenRefused = tokenNote{
		Result: "Fencing also holds if two holders get the same token.",
		Text: "A wrong clock, then a failover, can cause that. The database then accepts only the first to use the token, " +
			"which may refuse the rightful holder. To tell them apart, it needs each holder's ID. " +
			`A token without that ID, a "bare token", lacks this protection (SCENARIO=bare-token).`,
		markdown: "After data loss, tokens rely on the server's clock. So a wrong clock, then a failover, can repeat one " +
			"(`SCENARIO=" + wrongClockThenLoss + "`). " +
			"The guard therefore also records which holder used a token first, and refuses any other, even the rightful one. " +
			"It finds the holder in the lock's context. With any other context, the token is *bare*, and " +
			"[the guard accepts both holders](docs/design/proofs/tokens.md#what-remains).",
	}

	// sameTokenAccepted describes stored results whose clients sent no holders.
	sameTokenAccepted = tokenNote{
		Result: "In this run, fencing failed when data loss followed a wrong clock.",
		Text: "After data loss, tokens rely on the clock, so a wrong clock can repeat one. " +
			"This run's clients sent bare tokens, without their holder's ID, so the database accepted both.",
	}
)

// tokenNote returns the note that the run supports.
func (r Results) tokenNote() tokenNote {
	lostWithBareTokens := slices.ContainsFunc(r.Cells, func(c Cell) bool {
		return c.Fault == wrongClockThenLoss && c.predatesHolders() && c.corrupted()
	})
	switch {
	case lostWithBareTokens:
		return sameTokenAccepted
	case r.always(Cell.held, chaos.GuardReadsWrites, wrongClockThenLoss) && r.repeatsTokens():
		return sameTokenRefused
	}
	return tokenNote{}
}

// repeatsTokens reports whether the table's Redlock is one whose tokens repeat after a wrong clock
// and data loss. With four or six masters, for example, they do not.
func (r Results) repeatsTokens() bool {
	redlock, _ := schemes.ByName(r.sizedName(fiveMasters))
	return redlock.MayRepeatTokens(chaos.GuardReadsWrites)
}

// bareMajorityNote explains the mark in the first table.
func bareMajorityNote(scheme string) footnote {
	redlock, _ := schemes.ByName(scheme)
	condition := fmt.Sprintf("contention or an outage left the lock on just %d of the %d servers.",
		redlock.Quorum(), redlock.Masters)
	return footnote{
		Text:     bareMajorityMark + " Lost only if " + condition,
		markdown: asteriskEscaper.Replace(bareMajorityMark) + " Only if " + condition,
	}
}

// aboutOneRedis keeps readers from taking the columns for one Redis for their own SET NX lock. If
// the run supports it, it also explains the only row that is safe without fencing.
func (r Results) aboutOneRedis() string {
	plainLockFails := r.liveCell(pauseInAcquire, plainLock, chaos.NoGuard).corrupted()
	check := "A pause while acquiring is safe because of Redlock's elapsed-time check" +
		textIf(plainLockFails, ", which a plain SET NX lock lacks") + "."
	return english.Sentences(`"One Redis" is quorumlock on one server.`,
		textIf(r.always(Cell.held, chaos.NoGuard, pauseInAcquire), check))
}

const pauseInAcquire = "pause-in-acquire"

// aboutPublished says that the unguarded results are the algorithm's, and not only quorumlock's. It
// returns "" unless both locks had the same result in every scenario of the tables, except for a
// difference that restartNote describes.
func (r Results) aboutPublished() string {
	differs := r.delayHelps() && r.publishedBreaksAtRestart()
	same := every(append(r.rows(), overview.Row{Scenario: overview.HeldOnAll}), func(row overview.Row) bool {
		scenario := row.Scenario
		if scenario == overview.EmptyRestart && r.delayHelps() {
			return differs
		}
		published := r.cellOrSimulated(scenario, r.sizedName(publishedLock), chaos.NoGuard)
		ours := r.cellOrSimulated(scenario, r.sizedName(fiveMasters), chaos.NoGuard)
		return published.decided() && published.overviewText() == ours.overviewText()
	})
	if differs {
		return textIf(same, `Restarts aside, the published algorithm matched "Redlock, lock alone".`)
	}
	return textIf(same, `The published algorithm gave the same results as "Redlock, lock alone".`)
}

// delayHelps reports whether the lock survived a restart only because the empty master had no vote.
// That is not so in stored results whose client counted every vote, or if quorums share two masters.
func (r Results) delayHelps() bool {
	c := r.cellOrSimulated(overview.EmptyRestart, r.sizedName(fiveMasters), chaos.NoGuard)
	return c.held() && c.quorumsMayShareOneMaster()
}

func (r Results) publishedBreaksAtRestart() bool {
	return r.cellOrSimulated(overview.EmptyRestart, r.sizedName(publishedLock), chaos.NoGuard).corrupted()
}

// newClientNote explains the mark at one Redis's empty restart, and why Redlock is safe beside it.
func (r Results) newClientNote() footnote {
	return footnote{Text: english.Sentences(newClientMark,
		"Only for a client that connects after the restart. A server seen to restart has no vote for one lease.",
		textIf(r.publishedBreaksAtRestart(), "Without that rule, as published, Redlock is LOST too."))}
}

// restartNote explains the row in which a server restarts empty.
func (r Results) restartNote() footnote {
	breaks := r.publishedBreaksAtRestart()
	return footnote{
		Text: english.Sentences(textIf(breaks, "Redlock as published breaks if a server restarts empty."),
			"quorumlock gives a restarted server no vote for one lease. It still breaks after a failover or FLUSHALL,",
			"or in a new process after all servers, or its one Redis, have restarted empty."),
		markdown: english.Sentences(textIf(breaks, "Redlock as published loses an update if a server restarts empty, as Kleppmann says."),
			"quorumlock gives a server no vote for one lease after it restarts without an append-only file, or evicts keys.",
			"It [still breaks](docs/operate/masters-reference.md#what-still-loses-a-lock) after a failover, `FLUSHALL` or a restore",
			"from a backup, or in a new process",
			"after all servers have restarted empty."),
	}
}

var rareResultNotes = map[string]string{
	broke:    broke + " means two holders or a wrong token, but no lost update in this run.",
	noResult: `"` + noResult + `" means that the run was inconclusive, as on a busy machine.`,
}
