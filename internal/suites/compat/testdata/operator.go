package main

import (
	"errors"
	"io"
	"os"
	"strings"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

// This file extends client.go with revocation, a second reader and a guarded file, for releases
// that support them.
func init() {
	commands["revoke"] = func() error {
		status, err := client.Status(ctx, "job")
		if err != nil {
			return err
		}
		return client.Revoke(ctx, status.Holders, redlock.WithMaxWait(0))
	}
	// A second reader joins the first reader's entry, and then the first reader releases.
	commands["replace"] = func() error {
		first := lock
		return errors.Join(commands["try"](), first.Release(ctx))
	}

	file := fence.NewFile(os.Getenv("GUARDED_FILE"))
	commands["read"] = func() error { _, err := file.Read(lock.Token()); return err }
	commands["write"] = func() error { return file.WriteFrom(lock.Token(), strings.NewReader("whole")) }
	contents, input := io.Pipe()
	written := make(chan error)
	commands["begin writing"] = func() error {
		go func(token redlock.Token) {
			err := file.WriteFrom(token, contents)
			contents.CloseWithError(err)
			written <- err
		}(lock.Token())
		_, err := io.WriteString(input, "late")
		return err
	}
	commands["end writing"] = func() error { input.Close(); return <-written }
}
