package play

import (
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/quorumlock/quorumlock/chaos/internal/odds"
)

// A Form holds the numbers that the reader entered, and either the resulting advice or a validation
// error.
type Form struct {
	Address string            // URL fragment that encodes the numbers, without "#numbers="
	Values  map[string]string // field values by key
	Problem string            // validation error; "" if the numbers are valid
	Key     string            // key of the invalid field, if Problem concerns a single field
	Sheet   string            // see [Sheet]; "" if there is a problem
}

// ReadFields validates the form's field values and computes the advice.
func ReadFields(values map[string]string) Form { return formOf(odds.Parse(values)) }

// ReadAddress is like [ReadFields] but takes the numbers from a URL fragment, without its
// "#numbers=" prefix.
func ReadAddress(address string) Form {
	if len(address) > maxAddress {
		return Form{Problem: fmt.Sprintf("the URL is longer than %d characters", maxAddress)}
	}
	address, err := url.PathUnescape(address)
	if err != nil {
		return Form{Problem: err.Error()}
	}
	form := formOf(odds.ParseAddress(address))
	if form.Problem != "" { // show the raw values so that the reader can correct them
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
