package transport

import (
	"errors"
	"regexp"
	"strings"
)

var (
	// echoedArguments matches the tail of an error message in which the server echoes a command's
	// arguments.
	echoedArguments = regexp.MustCompile(`(?is)(with args beginning with:).*`)

	// userOfURL matches the start of a URL through its user name and password.
	userOfURL = regexp.MustCompile(`(?i)([a-z][a-z0-9+.-]*://)\S*@`)
)

// RedactError returns err with any secrets removed from its message. See [Redact].
func RedactError(err error) error {
	text := Redact(err.Error())
	switch {
	case text == err.Error():
		return err
	case CauseOf(err) != CauseUnknown: // keep it, because a key or a channel may merely look like a URL
		return scriptError(text)
	}
	return errors.New(text)
}

// Redact removes secrets from an error message. It strips user names and passwords from URLs. It
// also strips the arguments that a server echoes for an unknown command, since that command could
// be AUTH.
func Redact(text string) string {
	if strings.Contains(strings.ToLower(text), "with args") {
		// Drop the rest of the message, because arguments may contain any character.
		text = echoedArguments.ReplaceAllString(text, "$1 (left out)")
	}
	if strings.Contains(text, "://") {
		text = userOfURL.ReplaceAllString(text, "$1")
	}
	return text
}
