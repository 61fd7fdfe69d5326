package sql_test

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

// A rule is a bold sentence of docs/guide/go.md, with code that ignores it and code that follows it.
type rule struct {
	sentence     string
	wrong, right string // keys of variants
	wantErr      string // a regular expression for what the wrong variant reports
}

// These match the most common errors of wrong code.
const (
	notSerializable = `(?s)UPDATE stock SET.*No serial order explains that`
	oneUpdateLost   = `2 calls returned nil, and the stock rose by 1`
	lockTimeout     = `(?i)store the token.*(lock timeout|lock wait timeout)`
)

var rules = []rule{
	{
		sentence: "Always protect the same data with the same lock",
		wrong:    "two locks for one row",
		right:    "withItem",
		wantErr:  notSerializable,
	},
	{
		sentence: "Acquire every lock before `Transact`.",
		wrong:    "Do inside withItem",
		right:    "withItem inside Do",
		wantErr:  notSerializable,
	},
	{
		sentence: "If a lock name comes from the database, read it first, and check it again inside the transaction.",
		wrong:    "a name that is read once",
		right:    "a name that is checked again",
		wantErr:  oneUpdateLost,
	},
	{
		sentence: "Do not nest `Transact` or `withItem`.",
		wrong:    "withItem inside withItem",
		right:    "withItems",
		wantErr:  lockTimeout,
	},
	{
		sentence: "Pass `Transact` a context that carries all your locks",
		wrong:    "one of two locks bound",
		right:    "both locks bound",
		wantErr:  notSerializable,
	},
	{
		sentence: "Send every statement through `tx`.",
		wrong:    "a write through db",
		right:    "withItem",
		wantErr:  notSerializable,
	},
	{
		sentence: "Read from the primary.",
		wrong:    "a read from a replica",
		right:    "withItem",
		wantErr:  oneUpdateLost,
	},
	{
		sentence: "Read inside `Transact`.",
		wrong:    "a read before Transact",
		right:    "withItem",
		wantErr:  notSerializable,
	},
	{
		sentence: "If the work has several transactions, run each through `Transact`, even one that only reads.",
		wrong:    "a plain transaction that reads",
		right:    "two calls of Transact",
		wantErr:  notSerializable,
	},
	{
		sentence: "Return nil from a transaction if you act on what it has read.",
		wrong:    "ErrNoRows returned",
		right:    "ErrNoRows in a variable",
		wantErr:  notSerializable,
	},
	{
		sentence: "Start background work from `context.Background()`",
		wrong:    "work under WithoutCancel",
		right:    "work under Background",
		wantErr:  "which was released",
	},
	{
		sentence: "Let the database end a transaction that stays idle.",
		wrong:    "no idle timeout",
		right:    "an idle timeout",
		wantErr:  lockTimeout,
	},
	{
		sentence: "For an ORM, another isolation level or TiDB, begin the transaction yourself, " +
			"and call `Guard` before any other statement.",
		wrong:   "a read before Guard",
		right:   "Guard first",
		wantErr: notSerializable,
	},
	{
		sentence: "Give parallel workers a context without the leader's lock",
		wrong:    "workers under leaderCtx",
		right:    "workers under workerCtx",
		wantErr:  lockTimeout,
	},
	{
		sentence: "each worker must claim its job inside its transaction",
		wrong:    "a job that is only marked",
		right:    "a job that is claimed",
		wantErr:  "ran 2 times",
	},
	{
		sentence: "Use `leaderCtx` for data that only the leader's lock protects.",
		wrong:    "a deposed workerCtx",
		right:    "a deposed leaderCtx",
		wantErr:  oneUpdateLost,
	},
	{
		sentence: "call `Lead` again after an error",
		wrong:    "Lead called once",
		right:    "Lead called again",
		wantErr:  "left the election.*stale fencing token",
	},

	{
		sentence: "`ErrExpired` and `context.Canceled` do not mean a rollback.",
		wrong:    "a retry after ErrExpired",
		right:    "a retry after ErrStale",
		wantErr:  notSerializable,
	},
	{
		sentence: "`ErrExpired` and `context.Canceled` do not mean a rollback.",
		wrong:    "a retry after a timeout",
		right:    "a retry with a request ID",
		wantErr:  notSerializable,
	},
	{
		sentence: "The lock name is a Redis key, so store nothing else under it.",
		wrong:    "a cache under the name",
		right:    "a cache under another key",
		wantErr:  "two holders",
	},
	{
		sentence: "Do not rename the locks of a running fleet",
		wrong:    "two locks for one row",
		right:    "withItem",
		wantErr:  notSerializable,
	},
	{
		sentence: "Normalize an ID before you put it in a lock name.",
		wrong:    "an ID as it was sent",
		right:    "a normalized ID",
		wantErr:  oneUpdateLost,
	},
}

const noImplicitCommit = "On MySQL and MariaDB, run no statement that commits implicitly"

// mysqlRules apply only to MySQL and MariaDB.
var mysqlRules = []rule{
	{sentence: noImplicitCommit, wrong: "TRUNCATE", right: "DELETE", wantErr: oneUpdateLost},
	{sentence: noImplicitCommit, wrong: "CREATE TABLE", right: "DELETE", wantErr: oneUpdateLost},
	{sentence: noImplicitCommit, wrong: "ANALYZE TABLE", right: "DELETE", wantErr: oneUpdateLost},
	{sentence: noImplicitCommit, wrong: "LOCK TABLES", right: "FOR UPDATE", wantErr: oneUpdateLost},
	{sentence: noImplicitCommit, wrong: "BEGIN", right: "SAVEPOINT", wantErr: oneUpdateLost},
	{
		sentence: "return a deadlock error instead of retrying the statement",
		wrong:    "a deadlock ignored",
		right:    "a deadlock returned",
		wantErr:  oneUpdateLost,
	},
}

// A variant runs code that either follows a rule or breaks it. It returns an error that describes what
// went wrong, such as a lost update, or nil.
type variant func(testbed) error

// explored returns a variant that runs call under all of Explore's schedules.
func explored(call serviceCall) variant {
	return func(b testbed) error { return b.explore(call) }
}

// A brokenSchedule names a failing schedule for each database, as copied from Explore's report.
type brokenSchedule struct{ postgres, mariaDB string }

// replayed is like explored, but saves time by starting with a schedule that is known to fail.
func replayed(call serviceCall, first brokenSchedule) variant {
	return func(b testbed) error {
		b.scenario.Replay = first.postgres
		if b.driver == "mysql" {
			b.scenario.Replay = first.mariaDB
		}
		return b.explore(call)
	}
}

// variants holds the wrong and the right code for the rules.
var variants = map[string]variant{
	// Correct code, for which Explore tries all schedules.
	"withItem":                  explored(service.addInWithItem),
	"withItems":                 explored(service.addInWithItems),
	"withItem inside Do":        explored(service.lockAroundTransaction),
	"both locks bound":          explored(bindLocks(2)),
	"two calls of Transact":     explored(locked(service.inTwoTransactions)),
	"ErrNoRows in a variable":   explored(locked(service.lookAndReturnNil)),
	"Guard first":               explored(locked(service.inOneTransaction)),
	"a retry after ErrStale":    explored(retried(service.addInWithItem, isNotRunOrStale)),
	"a retry with a request ID": explored(retried(service.addIdempotently, isUnfinished)),

	// Wrong code, with the schedules that Explore has reported for it on PostgreSQL and on MariaDB.
	"two locks for one row": replayed(service.addUnderOwnLock,
		brokenSchedule{postgres: "overlap-A2-B4", mariaDB: "overlap-A2-B5"}),
	"Do inside withItem": replayed(service.lockInsideTransaction,
		brokenSchedule{postgres: "overlap-A2-B6", mariaDB: "overlap-A2-B7"}),
	"one of two locks bound": replayed(bindLocks(1),
		brokenSchedule{postgres: "pause-A7-B5", mariaDB: "pause-A8-B6"}),
	"a write through db": replayed(service.writeThroughDB,
		brokenSchedule{postgres: "late-A5-B5", mariaDB: "late-A6-B6"}),
	"a read before Transact": replayed(locked(service.readBeforeTransact),
		brokenSchedule{postgres: "unnoticed-A2-B2", mariaDB: "unnoticed-A2-B2"}),
	"ErrNoRows returned": replayed(locked(service.lookAndReturnErrNoRows),
		brokenSchedule{postgres: "unnoticed-A2-B4", mariaDB: "unnoticed-A2-B5"}),
	"a read before Guard": replayed(locked(service.readBeforeGuard),
		brokenSchedule{postgres: "unnoticed-A2-B3", mariaDB: "unnoticed-A2-B3"}),
	"a retry after a timeout": replayed(retried(service.addInWithItem, isUnfinished),
		brokenSchedule{postgres: "late-A6-B1", mariaDB: "late-A7-B1"}),
	"a retry after ErrExpired": replayed(retried(service.addInWithItem, isExpiredOrCanceled),
		brokenSchedule{postgres: "pause-A6-B1", mariaDB: "pause-A7-B1"}),
	"a plain transaction that reads": replayed(locked(service.readInPlainTransaction),
		brokenSchedule{postgres: "unnoticed-A2-B3", mariaDB: "unnoticed-A2-B3"}),

	// Code that runs with one fixed timing.
	"a name that is read once":     func(b testbed) error { return b.moveWhileLocking(breakRule) },
	"a name that is checked again": func(b testbed) error { return b.moveWhileLocking(followRule) },
	"an ID as it was sent":         func(b testbed) error { return b.addWithTwoSpellings(breakRule) },
	"a normalized ID":              func(b testbed) error { return b.addWithTwoSpellings(followRule) },
	"withItem inside withItem":     testbed.nestWithItem,
	"a read from a replica":        testbed.readFromReplica,
	"work under WithoutCancel":     func(b testbed) error { return b.workAfterRequest(breakRule) },
	"work under Background":        func(b testbed) error { return b.workAfterRequest(followRule) },
	"no idle timeout":              testbed.pauseWithoutIdleTimeout,
	"an idle timeout":              testbed.pauseWithIdleTimeout,
	"workers under leaderCtx":      func(b testbed) error { return b.overlapWorkers(leadWithLeaderCtx) },
	"workers under workerCtx":      func(b testbed) error { return b.overlapWorkers(leadWorkers) },
	"a job that is only marked":    func(b testbed) error { return b.assignJobTwice(breakRule) },
	"a job that is claimed":        func(b testbed) error { return b.assignJobTwice(followRule) },
	"a deposed workerCtx":          func(b testbed) error { return b.deposeLeader(leadWorkers) },
	"a deposed leaderCtx":          func(b testbed) error { return b.deposeLeader(leadWithLeaderCtx) },
	"Lead called once":             func(b testbed) error { return b.deposeLeaderUnnoticed(breakRule) },
	"Lead called again":            func(b testbed) error { return b.deposeLeaderUnnoticed(followRule) },
	"a cache under the name":       func(b testbed) error { return b.invalidateCache("lock:item:mug") },
	"a cache under another key":    func(b testbed) error { return b.invalidateCache("item:mug") },

	// Steps that may end a transaction early on MySQL and MariaDB.
	"TRUNCATE":            expireAfterStatements(`TRUNCATE job`),
	"CREATE TABLE":        expireAfterStatements(`CREATE TABLE IF NOT EXISTS job (id INT)`),
	"ANALYZE TABLE":       expireAfterStatements(`ANALYZE TABLE job`),
	"DELETE":              expireAfterStatements(`DELETE FROM job`),
	"LOCK TABLES":         expireAfterStatements(`LOCK TABLES job WRITE`, `UNLOCK TABLES`),
	"FOR UPDATE":          expireAfterStatements(`SELECT id FROM job FOR UPDATE`),
	"BEGIN":               expireAfterStatements(`BEGIN`),
	"SAVEPOINT":           expireAfterStatements(`SAVEPOINT step`, `ROLLBACK TO step`),
	"a deadlock ignored":  func(b testbed) error { return b.expireAfter(b.ignoreDeadlock) },
	"a deadlock returned": func(b testbed) error { return b.expireAfter(b.deadlock) },
}

func TestGuideRulesSeparateWrongCodeFromRightCode(t *testing.T) {
	sentences := boldSentences(readGuide(t))
	for name, start := range map[string]func(*testing.T) testbed{
		"PostgreSQL": postgresTestbed,
		"MariaDB":    mariaTestbed,
	} {
		t.Run(name, func(t *testing.T) {
			server := start(t)
			// The guide's code uses this variable, so this test cannot run in parallel with others.
			defer func(old fence.Table) { tokens = old }(tokens)
			tokens = server.tokens

			results := map[string]error{} // several rules share a variant
			run := func(t *testing.T, name string) error {
				if _, done := results[name]; !done {
					results[name] = variants[name](server.withNewTables(t))
				}
				return results[name]
			}

			applicable := rules
			if server.driver == "mysql" {
				applicable = slices.Concat(rules, mysqlRules)
			}
			for _, r := range applicable {
				t.Run(r.wrong, func(t *testing.T) {
					assert.Contains(t, sentences, r.sentence, "if you reworded go.md, update the row in rules")

					wrongErr := run(t, r.wrong)
					rightErr := run(t, r.right)

					assert.Regexp(t, r.wantErr, fmt.Sprint(wrongErr), "the wrong variant: %s", r.wrong)
					assert.NoError(t, rightErr, "the right variant: %s", r.right)
				})
			}
		})
	}
}

func TestRulesForAGuardedTransactionAllHaveARow(t *testing.T) {
	section := readGuide(t).Section("Rules for a guarded transaction")
	var tested []string
	for _, r := range slices.Concat(rules, mysqlRules) {
		tested = append(tested, r.sentence)
	}

	for _, sentence := range boldSentences(section) {
		assert.Contains(t, tested, sentence, "each bold sentence in this section of go.md needs a row in rules")
	}
}

func readGuide(t *testing.T) testenv.Page {
	t.Helper()
	return testenv.ReadPage(t, "../../../docs/guide/go.md")
}

// boldSentences returns each bold text on one line, and without the targets of its links.
func boldSentences(page testenv.Page) (sentences []string) {
	link := regexp.MustCompile(`\[([^\[\]]*)\]\([^)]*\)`)
	for _, bold := range page.FindAll(`(?s)\*\*(.*?)\*\*`) {
		oneLine := strings.Join(strings.Fields(bold), " ")
		sentences = append(sentences, link.ReplaceAllString(oneLine, "$1"))
	}
	return sentences
}
