package memory

import (
	"strconv"
	"strings"
)

// This file mirrors scripts/record.lua.

// record stores a run of a scheduled job, unless the key has a later run, or other data.
func (r *request) record() reply {
	if !r.free() {
		rest, isRecord := strings.CutPrefix(r.text(r.key), `{"token":`)
		digits, _, ends := strings.Cut(rest, ",")
		token, err := strconv.ParseUint(digits, 10, 63)
		replaces := int64(token) < r.Token || int64(token) == r.Token && r.Lapsed
		if !isRecord || !ends || err != nil || !replaces {
			return r.refusal(r.key)
		}
	}
	return r.set(r.leased(), success)
}
