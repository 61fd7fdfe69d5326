package sql_test

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

// A rule is a bold sentence of docs/guide/go.md, with code that ignores it and code that follows it.
type rule struct {
	sentence     string
	wrong, right string // keys of forms
	harm         string // a regular expression for what the wrong form reports
}

const (
	notSerializable = `(?s)UPDATE stock SET.*No serial order explains that`
	oneUpdateLost   = `2 calls returned nil, and the stock rose by 1`
	lockTimeout     = `(?i)store the token.*(lock timeout|lock wait timeout)`
)

var rules = []rule{
	{"Always protect the same data with the same lock", "two locks for one row", "withItem", notSerializable},
	{"Acquire every lock before `Transact`.", "Do inside withItem", "withItem inside Do", notSerializable},
	{"If a lock name comes from the database, read it first, and check it again inside the transaction.",
		"a name that is read once", "a name that is checked again", oneUpdateLost},
	{"Do not nest `Transact` or `withItem`.", "withItem inside withItem", "withItems", lockTimeout},
	{"Pass `Transact` a context that carries all your locks", "one of two locks bound", "both locks bound", notSerializable},
	{"Send every statement through `tx`.", "a write through db", "withItem", notSerializable},
	{"Read from the primary.", "a read from a replica", "withItem", oneUpdateLost},
	{"Read inside `Transact`.", "a read before Transact", "withItem", notSerializable},
	{"If the work has several transactions, run each through `Transact`, even one that only reads.",
		"a plain transaction that reads", "two calls of Transact", notSerializable},
	{"Return nil from a transaction if you act on what it has read.", "ErrNoRows returned", "ErrNoRows in a variable", notSerializable},
	{"Start background work from `context.Background()`", "work under WithoutCancel", "work under Background", "which was released"},
	{"Let the database end a transaction that stays idle.", "no idle timeout", "an idle timeout", lockTimeout},
	{"For an ORM, another isolation level or TiDB, begin the transaction yourself, and call `Guard` before any other statement.",
		"a read before Guard", "Guard first", notSerializable},
	{"Give parallel workers a context without the leader's lock", "workers under leaderCtx", "workers under workerCtx", lockTimeout},
	{"each worker must claim its job inside its transaction", "a job that is only marked", "a job that is claimed", "ran 2 times"},
	{"Use `leaderCtx` for data that only the leader's lock protects.", "a deposed workerCtx", "a deposed leaderCtx", oneUpdateLost},
	{"call `Lead` again after an error", "Lead called once", "Lead called again", "left the election.*stale fencing token"},

	{"`ErrExpired` and `context.Canceled` do not mean a rollback.", "a retry after ErrExpired", "a retry after ErrStale", notSerializable},
	{"`ErrExpired` and `context.Canceled` do not mean a rollback.", "a retry after a timeout", "a retry with a request ID", notSerializable},
	{"The lock name is a Redis key, so store nothing else under it.", "a cache under the name", "a cache under another key", "two holders"},
	{"Do not rename the locks of a running fleet", "two locks for one row", "withItem", notSerializable},
	{"Normalize an ID before you put it in a lock name.", "an ID as it was sent", "a normalized ID", oneUpdateLost},
}

const noImplicitCommit = "On MySQL and MariaDB, run no statement that commits implicitly"

// mysqlRules apply only to MySQL and MariaDB.
var mysqlRules = []rule{
	{sentence: noImplicitCommit, wrong: "TRUNCATE", right: "DELETE", harm: oneUpdateLost},
	{sentence: noImplicitCommit, wrong: "CREATE TABLE", right: "DELETE", harm: oneUpdateLost},
	{sentence: noImplicitCommit, wrong: "ANALYZE TABLE", right: "DELETE", harm: oneUpdateLost},
	{sentence: noImplicitCommit, wrong: "LOCK TABLES", right: "FOR UPDATE", harm: oneUpdateLost},
	{sentence: noImplicitCommit, wrong: "BEGIN", right: "SAVEPOINT", harm: oneUpdateLost},
	{sentence: "return a deadlock error instead of retrying the statement",
		wrong: "a deadlock ignored", right: "a deadlock returned", harm: oneUpdateLost},
}

// forms has the code of the rules. Each form runs two calls, and returns the harm that it has seen, or nil.
var forms = map[string]func(testbed) error{
	"withItem":                       explored(service.addInWithItem),
	"withItems":                      explored(service.addInWithItems),
	"two locks for one row":          replayed(service.addUnderOwnLock, "overlap-A2-B4", "overlap-A2-B5"),
	"Do inside withItem":             replayed(service.lockInsideTransaction, "overlap-A2-B6", "overlap-A2-B7"),
	"withItem inside Do":             explored(service.lockAroundTransaction),
	"one of two locks bound":         replayed(bindLocks(1), "pause-A7-B5", "pause-A8-B6"),
	"both locks bound":               explored(bindLocks(2)),
	"a write through db":             replayed(service.writeThroughDB, "late-A5-B5", "late-A6-B6"),
	"a read before Transact":         replayed(locked(service.readBeforeTransact), "unnoticed-A2-B2", "unnoticed-A2-B2"),
	"a plain transaction that reads": replayed(locked(service.readInPlainTransaction), "unnoticed-A2-B3", "unnoticed-A2-B3"),
	"two calls of Transact":          explored(locked(service.inTwoTransactions)),
	"ErrNoRows returned":             replayed(locked(service.lookAndReturnErrNoRows), "unnoticed-A2-B4", "unnoticed-A2-B5"),
	"ErrNoRows in a variable":        explored(locked(service.lookAndReturnNil)),
	"a read before Guard":            replayed(locked(service.readBeforeGuard), "unnoticed-A2-B3", "unnoticed-A2-B3"),
	"Guard first":                    explored(locked(service.inOneTransaction)),
	"a retry after ErrExpired":       replayed(retried(service.addInWithItem, isExpiredOrCanceled), "pause-A6-B1", "pause-A7-B1"),
	"a retry after ErrStale":         explored(retried(service.addInWithItem, isNotRunOrStale)),
	"a retry after a timeout":        replayed(retried(service.addInWithItem, isUnfinished), "late-A6-B1", "late-A7-B1"),
	"a retry with a request ID":      explored(retried(service.addIdempotently, isUnfinished)),

	"a name that is read once":     func(b testbed) error { return b.moveWhileLocking(false) },
	"a name that is checked again": func(b testbed) error { return b.moveWhileLocking(true) },
	"an ID as it was sent":         func(b testbed) error { return b.addWithTwoSpellings(false) },
	"a normalized ID":              func(b testbed) error { return b.addWithTwoSpellings(true) },
	"withItem inside withItem":     testbed.nestWithItem,
	"a read from a replica":        testbed.readFromReplica,
	"work under WithoutCancel":     func(b testbed) error { return b.workAfterRequest(true) },
	"work under Background":        func(b testbed) error { return b.workAfterRequest(false) },
	"no idle timeout":              func(b testbed) error { return b.pauseInTransaction("", b.lockTimeout) },
	"an idle timeout":              func(b testbed) error { return b.pauseInTransaction(b.idleTimeout, "") },
	"workers under leaderCtx":      func(b testbed) error { return b.overlapWorkers(leadPlainly) },
	"workers under workerCtx":      func(b testbed) error { return b.overlapWorkers(leadWorkers) },
	"a job that is only marked":    func(b testbed) error { return b.assignJobTwice(false) },
	"a job that is claimed":        func(b testbed) error { return b.assignJobTwice(true) },
	"a deposed workerCtx":          func(b testbed) error { return b.deposeLeader(leadWorkers) },
	"a deposed leaderCtx":          func(b testbed) error { return b.deposeLeader(leadPlainly) },
	"Lead called once":             func(b testbed) error { return b.deposeLeaderUnnoticed(false) },
	"Lead called again":            func(b testbed) error { return b.deposeLeaderUnnoticed(true) },
	"a cache under the name":       func(b testbed) error { return b.invalidateCache("lock:item:mug") },
	"a cache under another key":    func(b testbed) error { return b.invalidateCache("item:mug") },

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

func TestRulesOfTheGuideSeparateWrongCodeFromRightCode(t *testing.T) {
	sentences := boldSentences(readGuide(t))
	for name, start := range map[string]func(*testing.T) testbed{"PostgreSQL": postgresTestbed, "MariaDB": mariaTestbed} {
		t.Run(name, func(t *testing.T) {
			server := start(t)
			// The guide's code uses this variable, so this test cannot run in parallel with others.
			defer func(old fence.Table) { tokens = old }(tokens)
			tokens = server.tokens

			results := map[string]error{} // several rules share a form
			run := func(t *testing.T, form string) error {
				if _, done := results[form]; !done {
					results[form] = forms[form](server.withNewTables(t))
				}
				return results[form]
			}
			applicable := rules
			if server.driver == "mysql" {
				applicable = slices.Concat(rules, mysqlRules)
			}
			for _, r := range applicable {
				t.Run(r.wrong, func(t *testing.T) {
					if !slices.Contains(sentences, r.sentence) {
						t.Errorf("go.md has no bold sentence %q; if you reworded it, update its row in rules", r.sentence)
					}
					if harm := run(t, r.wrong); !regexp.MustCompile(r.harm).MatchString(fmt.Sprint(harm)) {
						t.Errorf("%s: got %v, want %q", r.wrong, harm, r.harm)
					}
					if harm := run(t, r.right); harm != nil {
						t.Errorf("%s: %v", r.right, harm)
					}
				})
			}
		})
	}
}

func TestRulesForAGuardedTransactionAllHaveARow(t *testing.T) {
	section := readGuide(t).Section("Rules for a guarded transaction")
	for _, sentence := range boldSentences(section) {
		if !slices.ContainsFunc(slices.Concat(rules, mysqlRules), func(r rule) bool { return r.sentence == sentence }) {
			t.Errorf("go.md has the bold sentence %q, which needs a row in rules", sentence)
		}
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
