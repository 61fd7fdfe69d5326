package play

import (
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/quorumlock/quorumlock/chaos/odds"
)

// A Form has the reader's numbers and the advice for them, or says which of them makes no sense.
type Form struct {
	Address string            // of the numbers, without "#numbers="
	Values  map[string]string // of the fields
	Problem string            // "" if the numbers make sense
	Key     string            // of the field with the problem, if one field has it
	Sheet   string            // see [Sheet]; "" if there is a problem
}

// ReadFields checks the texts of the form's fields.
func ReadFields(values map[string]string) Form { return formOf(odds.Parse(values)) }

// ReadAddress checks the numbers of an address, without "#numbers=".
func ReadAddress(address string) Form {
	if len(address) > maxAddress {
		return Form{Problem: fmt.Sprintf("the address has more than %d characters", maxAddress)}
	}
	address, err := url.PathUnescape(address)
	if err != nil {
		return Form{Problem: err.Error()}
	}
	form := formOf(odds.ParseAddress(address))
	if form.Problem != "" { // the fields get the texts as they are, so that the reader can correct one
		form.Values = odds.Defaults().Values()
		for pair := range strings.SplitSeq(address, ",") {
			key, text, _ := strings.Cut(pair, "=")
			form.Values[key] = text
		}
	}
	return form
}

func formOf(n odds.Numbers, err error) Form {
	if field, ok := errors.AsType[*odds.FieldError](err); ok {
		return Form{Problem: err.Error(), Key: field.Key}
	} else if err != nil {
		return Form{Problem: err.Error()}
	}
	return Form{Address: n.Address(), Values: n.Values(), Sheet: Sheet(odds.Compute(n))}
}
