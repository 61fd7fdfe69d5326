package redlocktest

import (
	"bytes"
	"cmp"
	"database/sql/driver"
	"fmt"
	"io"
	"reflect"
	"strings"
)

// rows is an in-memory copy of a query's entire result. Some drivers execute a statement only as
// its rows are read, and that work must happen within the step.
type rows struct {
	sets []*resultSet // remaining result sets, starting with the current one
	err  error        // returned after the last row
}

type resultSet struct {
	names   []string
	columns []column
	values  [][]driver.Value
}

// A column holds the type information that the driver reports for a result column.
type column struct {
	scanType                           reflect.Type
	typeName                           string
	length, precision, scale           int64
	nullable                           bool
	hasLength, hasNullable, hasDecimal bool
}

// readRows copies the driver's rows and closes them.
func readRows(from driver.Rows) *rows {
	r := new(rows)
	for r.err == nil {
		set := newResultSet(from)
		r.sets = append(r.sets, set)
		r.err = set.read(from)
		if more, ok := from.(driver.RowsNextResultSet); ok && r.err == io.EOF && more.HasNextResultSet() {
			r.err = more.NextResultSet()
		}
	}
	if err := from.Close(); r.err == io.EOF {
		r.err = err
	}
	return r
}

// newResultSet returns an empty result set with the columns of the driver's current one.
func newResultSet(from driver.Rows) *resultSet {
	set := &resultSet{names: from.Columns()}
	for i := range set.names {
		set.columns = append(set.columns, readColumn(from, i))
	}
	return set
}

// read copies rows until the driver returns an error, which is io.EOF after the last row.
func (set *resultSet) read(from driver.Rows) error {
	for {
		row := make([]driver.Value, len(set.names))
		if err := from.Next(row); err != nil {
			return err
		}
		for i, value := range row {
			if b, ok := value.([]byte); ok {
				row[i] = bytes.Clone(b) // the driver may reuse its buffer
			}
		}
		set.values = append(set.values, row)
	}
}

func readColumn(from driver.Rows, i int) column {
	c := column{scanType: reflect.TypeFor[any]()}
	if r, ok := from.(driver.RowsColumnTypeScanType); ok {
		c.scanType = r.ColumnTypeScanType(i)
	}
	if r, ok := from.(driver.RowsColumnTypeDatabaseTypeName); ok {
		c.typeName = r.ColumnTypeDatabaseTypeName(i)
	}
	if r, ok := from.(driver.RowsColumnTypeLength); ok {
		c.length, c.hasLength = r.ColumnTypeLength(i)
	}
	if r, ok := from.(driver.RowsColumnTypeNullable); ok {
		c.nullable, c.hasNullable = r.ColumnTypeNullable(i)
	}
	if r, ok := from.(driver.RowsColumnTypePrecisionScale); ok {
		c.precision, c.scale, c.hasDecimal = r.ColumnTypePrecisionScale(i)
	}
	return c
}

func (r *rows) Columns() []string { return r.sets[0].names }

// Close returns the query's error even if the caller did not read that far, because a statement can
// fail after its first row.
func (r *rows) Close() error { return r.err }

func (r *rows) Next(dest []driver.Value) error {
	set := r.sets[0]
	switch {
	case len(set.values) > 0:
		copy(dest, set.values[0])
		set.values = set.values[1:]
		return nil
	case r.HasNextResultSet():
		return io.EOF
	}
	return cmp.Or(r.err, io.EOF)
}

func (r *rows) HasNextResultSet() bool { return len(r.sets) > 1 }

func (r *rows) NextResultSet() error {
	if !r.HasNextResultSet() {
		return cmp.Or(r.err, io.EOF)
	}
	r.sets = r.sets[1:]
	return nil
}

func (r *rows) ColumnTypeScanType(i int) reflect.Type   { return r.sets[0].columns[i].scanType }
func (r *rows) ColumnTypeDatabaseTypeName(i int) string { return r.sets[0].columns[i].typeName }

func (r *rows) ColumnTypeLength(i int) (length int64, ok bool) {
	c := r.sets[0].columns[i]
	return c.length, c.hasLength
}

func (r *rows) ColumnTypeNullable(i int) (nullable, ok bool) {
	c := r.sets[0].columns[i]
	return c.nullable, c.hasNullable
}

func (r *rows) ColumnTypePrecisionScale(i int) (precision, scale int64, ok bool) {
	c := r.sets[0].columns[i]
	return c.precision, c.scale, c.hasDecimal
}

// String formats the first few rows for the trace.
func (r *rows) String() string {
	const shown = 3
	all := r.sets[0].values
	if r.err != nil {
		return errorPrefix + r.err.Error()
	}
	var texts []string
	for _, row := range all[:min(len(all), shown)] {
		var values []string
		for _, value := range row {
			values = append(values, describe(value))
		}
		texts = append(texts, "("+strings.Join(values, ", ")+")")
	}
	if len(all) == 0 || len(all) > shown {
		texts = append([]string{countRows(int64(len(all)))}, texts...)
	}
	return strings.Join(texts, " ")
}

func countRows(n int64) string {
	if n == 1 {
		return "1 row"
	}
	return fmt.Sprint(n, " rows")
}
