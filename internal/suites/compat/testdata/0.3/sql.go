// In a transaction, Get locks its row even if the row has the token. So no later holder can pay before this one has committed.
package main

import (
	"context"
	"database/sql"
	"errors"
	"log"

	"github.com/mattn/go-sqlite3"

	"github.com/quorumlock/quorumlock/redlock/fence"
)

func main() {
	ctx := context.Background()
	db, err := sql.Open("sqlite3", "invoices.db?_journal_mode=WAL&_busy_timeout=0")
	must(err)
	_, err = db.Exec(`CREATE TABLE invoice (id INTEGER PRIMARY KEY, token BIGINT NOT NULL, state TEXT); INSERT INTO invoice VALUES (1, 33, 'open')`)
	must(err)
	invoices := fence.SQL{Table: "invoice", Key: "id", Mark: "token", Columns: []string{"state"}}
	key, state := 1, ""

	tx, err := db.Begin()
	must(err)
	must(invoices.Get(ctx, tx, key, 33, &state))
	var locked sqlite3.Error
	if err := invoices.Get(ctx, db, key, 34, &state); !errors.As(err, &locked) || locked.Code != sqlite3.ErrBusy {
		log.Panicf("the later holder has read %q: %v", state, err)
	}
	must(tx.Commit())
	must(invoices.Get(ctx, db, key, 34, &state))
}

func must(err error) {
	if err != nil {
		log.Panic(err)
	}
}
