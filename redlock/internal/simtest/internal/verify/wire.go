package verify

import (
	"cmp"
	"strconv"
	"strings"
	"unicode"

	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/plan"
)

// This file parses the Redis commands that a client sends, so that a fault can be aimed at a request.

// A wireRequest is one request in a command. transport/scripts/batch.lua describes the format.
type wireRequest struct {
	op         plan.Step
	key, value string
	lease      int // in milliseconds
}

// requestsIn parses the requests in a Redis command.
func requestsIn(words []string) (requests []wireRequest) {
	command := strings.ToUpper(words[0])
	if command == "SUBSCRIBE" {
		return []wireRequest{{op: plan.Subscribing}}
	}
	if !strings.HasPrefix(command, "EVAL") {
		return nil
	}

	keys, args := splitEvalCommand(words)
	args, commonLease := cutCommonArguments(args)

	// Each request has two keys and two arguments.
	for i := 0; i+1 < min(len(args), len(keys)); i += 2 {
		lock, value, operation := keys[i], args[i], args[i+1]
		op, lease := parseWireOperation(operation, commonLease)
		requests = append(requests, wireRequest{op: op, key: lock, value: value, lease: lease})
	}
	return requests
}

// splitEvalCommand splits the words "EVAL script keyCount keys... args...".
func splitEvalCommand(words []string) (keys, args []string) {
	keyCount, _ := strconv.Atoi(words[2]) // go-redis always sends a number
	rest := words[3:]
	return rest[:keyCount], rest[keyCount:]
}

// cutCommonArguments removes the arguments that apply to a whole batch, if any follow the requests'
// pairs. The first of them is the lease.
func cutCommonArguments(args []string) (pairs []string, lease string) {
	const common = 3
	if n := len(args); n%2 == 1 && n > common {
		return args[:n-common], args[n-common]
	}
	return args, ""
}

// parseWireOperation parses an operation with optional fields, such as "extend lease=1000".
func parseWireOperation(text, commonLease string) (op plan.Step, lease int) {
	name, fields, _ := strings.Cut(text, " ")
	op = plan.Step(name)
	if strings.ContainsFunc(name, unicode.IsDigit) { // a bare token means acquire
		op = plan.Acquiring
	}

	_, ownLease, _ := strings.Cut(fields, "lease=")
	ownLease, _, _ = strings.Cut(ownLease, " ")
	lease, _ = strconv.Atoi(cmp.Or(ownLease, commonLease)) // 0 if the request has no lease
	return op, lease
}
