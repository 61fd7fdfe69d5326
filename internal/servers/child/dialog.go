//go:build unix

package child

import (
	"encoding/json"
	"errors"
	"os/exec"
)

// A Dialog is a child process that reads requests from standard input and writes replies of type R
// to standard output, both as newline-delimited JSON.
type Dialog[R any] struct {
	*Process
	Requests *json.Encoder
	Replies  chan R // never closed; also select on Done
}

// StartDialog starts cmd. It calls isReply for each line of output as it arrives. Lines for which
// isReply returns false are not sent on Replies.
func StartDialog[R any](cmd *exec.Cmd, isReply func(R) bool) (*Dialog[R], error) {
	stdin, err1 := cmd.StdinPipe()
	stdout, err2 := cmd.StdoutPipe()
	if err := errors.Join(err1, err2); err != nil {
		return nil, err
	}
	p, err := Start(cmd)
	if err != nil {
		return nil, err
	}
	d := &Dialog[R]{Process: p, Requests: json.NewEncoder(stdin), Replies: make(chan R)}
	go func() {
		for lines := json.NewDecoder(stdout); !p.Ended(); {
			var r R
			if lines.Decode(&r) != nil {
				return
			}
			if isReply(r) {
				select {
				case d.Replies <- r:
				case <-p.Done():
				}
			}
		}
	}()
	return d, nil
}
