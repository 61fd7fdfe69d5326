package masterlist

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// credentials matches a URL that may contain a password, even if it is malformed, and one of its
// groups captures the part to hide. Without a scheme, the URL needs an empty user name or a port,
// because user:password@host also describes a lock name such as mail:alice@example.com.
var credentials = regexp.MustCompile(`(?is)^.*?://(.*(?:@|password=).*)` +
	`|(?:^|[=,/]):(.*@.*)|:(.*@\S*:\d+\b.*)|[?&]\w*password(=.+)`)

// RedactArguments removes the passwords in a command's arguments from text, such as an error that
// quotes a misplaced URL. It keeps the given lock names and plans, unless they contain "://".
func RedactArguments(text string, args []string, names ...string) string {
	for _, arg := range args {
		if match := credentials.FindStringSubmatch(arg); match != nil {
			secret := strings.Join(match[1:], "")
			isInName := func(name string) bool { return strings.Contains(name, secret) && !strings.Contains(name, "://") }
			if slices.ContainsFunc(names, isInName) {
				continue
			}
			quoted := strconv.Quote(secret)
			text = strings.NewReplacer(quoted[1:len(quoted)-1], "...", secret, "...").Replace(text)
			if flag, _, _ := strings.Cut(arg, "="); arg[0] == '-' && strings.Contains(flag, ":") {
				text = strings.ReplaceAll(text, flag, "...") // an unknown flag is quoted up to its first "="
			}
		}
	}
	return text
}

// RedactForCobra returns args, without passwords if they call one of cobra's own commands for help
// and completion. Those print an invalid argument themselves instead of returning an error.
func RedactForCobra(args []string) []string {
	args = slices.Clone(args)
	builtIn := []string{"help", "__complete", "__completeNoDesc"}
	for i := 1; i < len(args) && slices.Contains(builtIn, args[0]); i++ {
		args[i] = RedactArguments(args[i], args[i:i+1])
	}
	return args
}
