package transport

import "fmt"

// Script is the text that the masters run.
var Script = script

// IdentifyingScript is the variant of Script that also names the server.
var IdentifyingScript = identifyingScript

// RunScript runs a batch without a server. It passes the script's KEYS and ARGV to eval, and parses
// the result into the batch's replies.
func RunScript(batch []Call, eval func(keys, args []string) string) {
	for i := range batch {
		new(Masters).prepare(batch[i].Request)
	}
	keys, args := keysAndArgs(batch)
	parse(eval(keys, args), batch)
}

// keysAndArgs returns the KEYS and ARGV that the script receives for a prepared batch.
func keysAndArgs(batch []Call) (keys, args []string) {
	command := scriptCommand(batch, false) // EVALSHA hash numKeys key... arg...
	numKeys := command[2].(int)

	var words []string
	for _, word := range command[3:] {
		words = append(words, fmt.Sprint(word))
	}
	return words[:numKeys], words[numKeys:]
}
