package redlocktest

import (
	"cmp"
	"database/sql/driver"
	"io"
)

// liveRows lets the caller read from a driver that scans columns itself, such as pgx. A copy cannot
// replace such rows, because the driver decodes a column differently for each destination.
type liveRows struct {
	*rows // the columns of the current result set, and the rows that the caller has passed

	from  driver.RowsColumnScanner
	show  func(string) // receives the first result set for the trace, once it is complete
	onRow bool         // from has a current row
	ended bool         // from has no more rows in this result set
}

func newLiveRows(from driver.RowsColumnScanner) *liveRows {
	r := &liveRows{from: from, show: func(string) {}}
	r.beginSet()
	return r
}

func (r *liveRows) beginSet() {
	r.rows = &rows{sets: []*resultSet{newResultSet(r.from)}}
	r.onRow, r.ended = false, false
}

func (r *liveRows) ScanColumn(ctx driver.ScanContext, i int, dest any) error {
	return r.from.ScanColumn(ctx, i, dest)
}

func (r *liveRows) NextRow() error {
	if r.onRow {
		r.copyRow()
	}
	err := r.from.NextRow()
	r.onRow, r.ended = err == nil, err != nil
	if err != io.EOF {
		r.err = err
	}
	return err
}

// copyRow copies the current row for the trace. It runs after the caller's own scans, so that it
// cannot affect them.
func (r *liveRows) copyRow() {
	set := r.sets[0]
	row := make([]driver.Value, len(set.names))
	for i := range row {
		var value any
		if err := r.from.ScanColumn(driver.ScanContext{}, i, &value); err != nil {
			value = "?" // the column may have no form without a typed destination
		}
		row[i] = value
	}
	set.values = append(set.values, row)
}

// endSet reads the rows that the caller has skipped, so that the trace is the same with any driver.
func (r *liveRows) endSet() {
	for !r.ended {
		r.NextRow()
	}
	r.show(r.String())
	r.show = func(string) {}
}

func (r *liveRows) HasNextResultSet() bool {
	more, ok := r.from.(driver.RowsNextResultSet)
	return ok && more.HasNextResultSet()
}

func (r *liveRows) NextResultSet() error {
	r.endSet()
	more, ok := r.from.(driver.RowsNextResultSet)
	if !ok || r.err != nil {
		return cmp.Or(r.err, io.EOF)
	}
	if err := more.NextResultSet(); err != nil {
		return err
	}
	r.beginSet()
	return nil
}

func (r *liveRows) Close() error {
	r.endSet()
	return cmp.Or(r.from.Close(), r.err)
}
