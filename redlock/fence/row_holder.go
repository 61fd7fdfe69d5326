package fence

import (
	"fmt"
	"strings"
)

// holderColumn returns the name of the column that stores the holder: Mark with the suffix _holder,
// inside any quotes.
func (s SQL) holderColumn() string {
	name := s.Mark
	if strings.LastIndexAny(name, identifierQuotes) == len(name)-1 {
		return name[:len(name)-1] + "_holder" + name[len(name)-1:]
	}
	return name + "_holder"
}

// identifierQuotes are the characters that can enclose an identifier in one of the databases.
const identifierQuotes = "\"`[]"

// bareName returns a column's name in lowercase, without its table and its quotes.
func bareName(column string) string {
	return strings.ToLower(strings.Trim(column[strings.LastIndex(column, ".")+1:], identifierQuotes))
}

// errNewHolder indicates that the row holds the caller's token, but no holder of that token. The
// caller claims the token with the same statement that stores a new one.
var errNewHolder = fmt.Errorf("%w, or no holder for its token", errNewToken)

// checkHolder returns an error unless the holder column equals r.holder. The row must hold r.token.
func (r row) checkHolder(column any) error {
	var padded string // CHAR and BINARY pad their values
	switch column.(type) {
	case nil:
	case string, []byte:
		padded = fmt.Sprintf("%s", column)
	default:
		return r.holderTypeError()
	}
	switch stored := strings.TrimRight(padded, " \x00"); {
	case stored == r.holder:
		return nil
	case heldByAnother(r.token, stored, r.holder):
		return &StaleError{Token: r.token, Seen: r.token}
	case strings.HasPrefix(stored, r.holderPrefix()): // the column has truncated a holder
		return r.holderTypeError()
	}
	return errNewHolder
}

// holderPrefix returns the text with which every holder of r.token begins.
func (r row) holderPrefix() string { return fmt.Sprintf("%d-", r.token) }

// holderTypeError returns the error for a holder column that has not kept its value. [row.do] adds
// the remedy.
func (r row) holderTypeError() error {
	return fmt.Errorf("the column %s cannot store the holder %s", r.table.holderColumn(), r.holder)
}

// valueTooLong is the SQLSTATE of an error for which PostgreSQL does not name the column.
const valueTooLong = "22001"

// withHolderRemedy adds the definition of the holder column to an error that may concern it. It sends
// no statement to find out more, because the error has aborted any PostgreSQL transaction.
func (r row) withHolderRemedy(err error) error {
	column := r.table.holderColumn()
	switch {
	case r.holder == "":
		return err
	case strings.Contains(strings.ToLower(err.Error()), bareName(column)):
		return fmt.Errorf("%w; the column %s must be a VARCHAR(40); if it is missing, run: "+
			"ALTER TABLE %s ADD COLUMN %[2]s VARCHAR(40)", err, column, r.table.Table)
	case sqlState(err) == valueTooLong:
		return fmt.Errorf("%w; each value must fit its column, and the column %s must be a VARCHAR(40)", err, column)
	}
	return err
}
