package main

import (
	"errors"
	"fmt"

	"github.com/quorumlock/quorumlock/redlock"
)

// kindFlags holds the flags that determine how many clients may hold a lock at once.
type kindFlags struct {
	slots  int
	shared bool
}

func (k kindFlags) check(strict bool) error {
	switch {
	case k.slots < 1 || k.slots > redlock.MaxSlots:
		return fmt.Errorf("--slots %d is not between 1 and %d", k.slots, redlock.MaxSlots)
	case k.shared && k.slots > 1:
		return errors.New("--shared does not count its readers, so it cannot have --slots")
	case strict && (k.shared || k.slots > 1):
		return errors.New("--strict works with neither --slots nor --shared; --rejoin-delay replaces it")
	}
	return nil
}

func (k kindFlags) option() redlock.Option {
	if k.shared {
		return redlock.WithShared()
	}
	return redlock.WithSlots(k.slots)
}
