package fence

import "errors"

// At its default isolation level, TiDB takes a transaction's snapshot at BEGIN, before the guard has waited for
// the previous holder. The work would then miss that holder's commit, and overwrite it. An optimistic transaction
// does not wait at all, and ignores READ COMMITTED. So the guard reads refusedByTiDB in place of the token, unless
// the session's settings are safe. Only TiDB executes a comment that starts with /*T!.
//
// A level that is set for one transaction cannot vouch for it, because TiDB keeps showing that level in the
// session's later transactions. For the same reason, any other such level counts against the whole session.
const (
	tokenUnlessUnsafe = "/*T! IF(@@tidb_txn_mode = 'pessimistic' AND @@transaction_isolation = 'READ-COMMITTED'" +
		" AND @@tx_isolation_one_shot IN ('', 'READ-COMMITTED'), */ token /*T! , -9223372036854775807) AS token */"
	refusedByTiDB = -9223372036854775807
)

var errUnsafeTiDB = errors.New("on TiDB, the transaction could miss the previous holder's commit; add " +
	"transaction_isolation='READ-COMMITTED'&tidb_txn_mode='pessimistic' to the DSN, and begin no transaction " +
	"at another level in that pool")

// readBack runs a SELECT of the token table, of which rest is the part after FROM.
func (run query) readBack(rest string, args ...any) ([]storedRow, error) {
	rows, err := run.storedRows("SELECT name, "+tokenUnlessUnsafe+", holder FROM "+rest, args...)
	for _, row := range rows {
		if token, _ := integer(row.token); token == refusedByTiDB {
			return nil, errUnsafeTiDB
		}
	}
	return rows, err
}
