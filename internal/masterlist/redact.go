package masterlist

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// credentials matches the parts of a URL that may contain a password, even if the URL is malformed.
var credentials = []*regexp.Regexp{
	regexp.MustCompile(`(?s)://(.*@)`),
	regexp.MustCompile(`(?is)[?&]\w*password(=.+)`),
}

// RedactArguments removes the passwords in a command's arguments from text, such as an error that
// quotes a misplaced URL.
func RedactArguments(text string, args []string) string {
	for _, arg := range args {
		for _, pattern := range credentials {
			if match := pattern.FindStringSubmatch(arg); match != nil {
				quoted := strconv.Quote(match[1])
				text = strings.NewReplacer(quoted[1:len(quoted)-1], "...", match[1], "...").Replace(text)
			}
		}
	}
	return text
}

// RedactHelpTopics returns args, without passwords if they call the help command. That command
// prints an unknown topic itself instead of returning an error.
func RedactHelpTopics(args []string) []string {
	args = slices.Clone(args)
	for i := 1; i < len(args) && args[0] == "help"; i++ {
		args[i] = RedactArguments(args[i], args[i:])
	}
	return args
}
