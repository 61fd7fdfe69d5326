package transport

import (
	"errors"
	"regexp"
	"strings"
)

var (
	// echoedArguments matches the end of an error in which a server repeats the arguments of a
	// command.
	echoedArguments = regexp.MustCompile(`(?is)(with args beginning with:).*`)

	// userOfURL matches a URL up to the end of its user and password.
	userOfURL = regexp.MustCompile(`(?i)([a-z][a-z0-9+.-]*://)\S*@`)
)

// RedactError returns err without secrets in its text.
func RedactError(err error) error {
	if text := Redact(err.Error()); text != err.Error() {
		return errors.New(text)
	}
	return err
}

// Redact removes secrets from the text of an error. It removes the user and the password from URLs.
// If a server does not know a command, its error repeats the arguments. Redact removes these too,
// because the command may be AUTH.
func Redact(text string) string {
	if strings.Contains(strings.ToLower(text), "with args") {
		// This removes the rest of the text, because an argument may contain any character.
		text = echoedArguments.ReplaceAllString(text, "$1 (left out)")
	}
	if strings.Contains(text, "://") {
		text = userOfURL.ReplaceAllString(text, "$1")
	}
	return text
}
