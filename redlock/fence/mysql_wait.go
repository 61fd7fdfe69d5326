package fence

import (
	"fmt"
	"time"

	"github.com/quorumlock/quorumlock/internal/lockctx"
)

// If a caller gives up while its guard waits for a row, the driver only drops the connection. The server does
// not notice that, and keeps the session until innodb_lock_wait_timeout, which is 50 s by default. Behind a
// paused holder, such sessions soon use up max_connections.
//
// So on MariaDB, a guard waits in steps of 1, 2, 4 and more seconds, until they add up to the session's own timeout.
// However a caller gives up, its session then waits at most about as long again. MySQL cannot set this timeout for
// one statement.
const (
	// limitStep precedes a statement. With innodb_rollback_on_timeout, a step would end the whole transaction.
	limitStep = "/*M!100102 SET STATEMENT innodb_lock_wait_timeout = " +
		"LEAST(@@innodb_lock_wait_timeout, IF(@@innodb_rollback_on_timeout, @@innodb_lock_wait_timeout, %d)) FOR */ "

	// showTimeout returns the seconds for which the session would have waited, or 0 if it does not wait in steps.
	// It also returns 0 if the given seconds are the timeout for a locked table, which has the same error.
	showTimeout = "SELECT 0 /*M!100102 + IF(@@innodb_rollback_on_timeout OR @@lock_wait_timeout = %d, 0, LEAST(@@innodb_lock_wait_timeout, " +
		"IF(@@max_statement_time > 0, CEIL(@@max_statement_time), @@innodb_lock_wait_timeout))) */ AS " + lockctx.Bookkeeping
)

var isLockWaitTimeout = textMatches(`Error 1205\b`)

// waitInSteps calls operation again while it only times out at the end of a step. operation must be idempotent, and
// put prefix before each statement that locks a row. scan runs a query that returns one value.
func waitInSteps(scan func(query string, dest any) error, operation func(prefix string) error) error {
	for step, waited := 1, 0; ; {
		began := time.Now()
		err := operation(fmt.Sprintf(limitStep, step))
		if err == nil || !isLockWaitTimeout(err) {
			return err
		}
		waited += step
		other := int(time.Since(began).Round(time.Second).Seconds())
		if other == step {
			other = -1
		}
		var timeout float64
		if scan(fmt.Sprintf(showTimeout, other), &timeout) != nil || waited >= int(timeout) {
			return err
		}
		step = min(2*step, int(timeout)-waited)
	}
}
