package fence

import (
	"fmt"
	"math"
	"strings"
	"time"
)

// These settings make PostgreSQL end a guarded transaction whose holder is paused or gone. They last until the
// end of the transaction, and follow one rule: the stricter value wins, whether it is the guard's or the user's.
//
// Linux cannot apply both tcp_user_timeout and keepalives, because the first replaces the limit of the second;
// see tcp(7). So a transaction gets the one that suits its length:
//
//   - tcp_user_timeout ends every holder that stops reading, also one that is paused while it receives a large
//     result. But it cannot tell that holder from a slow one, so it must be as long as the transaction may last.
//   - Keepalives end a lost machine's session after 30 s. A paused or slow process is safe from them, because its
//     kernel answers.
//
// Up to longTransaction, the first costs a lost machine's successor at most 90 s more, and spares it a wait without
// end behind a paused holder.
const longTransaction = 2 * time.Minute

// A length classifies a transaction by the time within which it can commit.
type length uint8

const (
	short length = 1 << iota // at most longTransaction
	long
	unbounded
)

// A limit is a setting of PostgreSQL, for which a smaller value is stricter, and 0 means no limit.
type limit struct {
	name    string
	lengths length // of the transactions that get it

	// value is an SQL expression, in which span is the transaction's timeout.
	value string

	// inEffect is an expression for the session's own limit, if the setting alone does not tell it.
	inEffect string

	linuxOnly bool
}

var limits = []limit{
	{name: "idle_in_transaction_session_timeout", lengths: short | long, value: "span"},
	{name: "statement_timeout", lengths: short | long, value: "span"},
	{name: "tcp_user_timeout", lengths: short, value: "span", inEffect: tcpTimeout, linuxOnly: true},
	{name: "tcp_keepalives_idle", lengths: long | unbounded, value: "'15'", linuxOnly: true},
	{name: "tcp_keepalives_interval", lengths: long | unbounded, value: "'5'", linuxOnly: true},
	{name: "tcp_keepalives_count", lengths: long | unbounded, value: "'3'", linuxOnly: true},
	// Otherwise the server would notice the lost connection only after the running statement.
	{name: "client_connection_check_interval", lengths: long | unbounded, value: "'5s'", linuxOnly: true},
}

// tcpTimeout is the time after which the session's TCP settings end a silent connection. PostgreSQL shows
// them without their units.
const tcpTimeout = "CASE current_setting('tcp_user_timeout', true) WHEN '0' THEN " +
	"CAST(current_setting('tcp_keepalives_idle') AS INTERVAL) + " +
	"CAST(current_setting('tcp_keepalives_interval') AS INTERVAL) * CAST(current_setting('tcp_keepalives_count') AS INT)" +
	" ELSE CAST(current_setting('tcp_user_timeout', true) || 'ms' AS INTERVAL) END"

// apply returns the expression that applies the rule to l. It compares all values as intervals, even a count, and
// skips a setting that the server does not have.
func (l limit) apply() string {
	inEffect := l.inEffect
	if inEffect == "" {
		inEffect = "CAST(current_setting('" + l.name + "', true) AS INTERVAL)"
	}
	isLooser := inEffect + " NOT BETWEEN '1ms' AND CAST(" + l.value + " AS INTERVAL)"
	if l.linuxOnly {
		isLooser += " AND linux"
	}
	return "CASE WHEN " + isLooser + " THEN set_config('" + l.name + "', " + l.value + ", true) END"
}

// applyLimits has the expressions for each length of transaction.
var applyLimits = map[length]string{short: expressionsFor(short), long: expressionsFor(long), unbounded: expressionsFor(unbounded)}

func expressionsFor(n length) string {
	var expressions []string
	for _, l := range limits {
		if l.lengths&n != 0 {
			expressions = append(expressions, l.apply())
		}
	}
	return strings.Join(expressions, ", ")
}

// limitsColumn returns a column of text that applies the limits to a transaction that can commit only within
// left. It also returns the column's argument, which must be the nth of its statement.
func limitsColumn(left time.Duration, n int) (column, argument string) {
	const (
		margin  = time.Second // lets a running process roll back, and keep its connection
		longest = math.MaxInt32*time.Millisecond - margin
	)
	class := short
	switch {
	case left > longest: // the server cannot tell a paused holder from one with long work
		class, left = unbounded, longest
	case left > longTransaction:
		class = long
	}
	const format = "(SELECT concat(%s) FROM (SELECT CAST($%d AS TEXT) AS span, version() LIKE '%%linux%%' AS linux) AS given)"
	return fmt.Sprintf(format, applyLimits[class], n), fmt.Sprint((left + margin).Milliseconds(), "ms")
}
