package transport

import (
	"embed"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"sync"

	"github.com/redis/go-redis/v9"
)

//go:embed scripts/*.lua
var scripts embed.FS

// scriptFiles lists the script's source files in concatenation order. The luacheck comments at the
// top of each file declare the names it uses from other files. Requests are encoded in
// arguments.go, and replies are decoded in reply.go.
//
// Redis runs the script from the top on every call, and creating a Lua function costs a quarter as
// much as running a command. Most functions are therefore defined inside an `if` that tests for the
// operations that need them.
var scriptFiles = []string{
	"batch.lua", "keys.lua", "floor.lua", "grant.lua", "plain.lua",
	"decode.lua", "tickets.lua", "handover.lua", "waiting.lua", "lock.lua", "slots.lua", "readers.lua",
	"record.lua", "run.lua",
}

// identifyingFile is the file that identifyingScript adds to the script.
const identifyingFile = "identify.lua"

var (
	// script is the Lua source that the masters run.
	script = join(scriptFiles...)

	// scriptHash identifies script to EVALSHA.
	scriptHash = redis.NewScript(script).Hash()

	// identifyingScript is script followed by code that reports the server's run_id. A worker uses
	// it when it has no dedicated connection and so cannot know which server will answer. Its line
	// numbers match those in script.
	identifyingScript = "local function batch() " + script + "end " + join(identifyingFile)

	// identifyingHash identifies identifyingScript to EVALSHA.
	identifyingHash = redis.NewScript(identifyingScript).Hash()
)

// join concatenates the named files from the scripts folder.
func join(files ...string) string {
	var text strings.Builder
	for _, file := range files {
		source, err := scripts.ReadFile("scripts/" + file)
		if err != nil {
			panic(err)
		}
		text.Write(source)
	}
	return strings.ReplaceAll(text.String(), "\r\n", "\n") // git may check out CRLF on Windows
}

// placeInScript returns a regexp that matches script positions in server errors, such as
// "user_script:12".
var placeInScript = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`@?user_script: ?\d+`) })

// nameFiles translates the positions in a server error from lines of the concatenated script to
// source positions such as "lock.lua:12".
func nameFiles(text string) string {
	if !strings.Contains(text, "user_script:") {
		return text
	}
	return placeInScript().ReplaceAllStringFunc(text, func(place string) string {
		line, _ := strconv.Atoi(place[strings.LastIndexAny(place, ": ")+1:])
		for _, file := range append(scriptFiles, identifyingFile) {
			lines := strings.Count(join(file), "\n")
			if line <= lines {
				return fmt.Sprintf("%s:%d", file, line)
			}
			line -= lines
		}
		return place
	})
}
