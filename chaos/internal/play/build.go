//go:build !js

package play

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// An Engine is the simulation compiled to run in a browser.
type Engine struct {
	module []byte // gzip-compressed WebAssembly
	loader string // wasm_exec.js from the same toolchain, preceded by Go's license
}

// Build compiles the engine using the go command. The root folder must contain this project's
// go.mod.
func Build(ctx context.Context, root string) (*Engine, error) {
	folder, err := os.MkdirTemp("", "playground")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(folder)
	file := filepath.Join(folder, "engine.wasm")
	args := []string{"build", "-trimpath", "-buildvcs=false", "-ldflags=-s -w", "-o", file}
	// The simulation barely uses these packages, and they compile much faster without inlining.
	for _, packages := range []string{"github.com/redis/...", "crypto/...", "net/...", "vendor/..."} {
		args = append(args, "-gcflags="+packages+"=-l")
	}
	if _, err := runGo(ctx, root, append(args, "./chaos/internal/play/wasm")...); err != nil {
		return nil, err
	}
	goroot, err1 := runGo(ctx, root, "env", "GOROOT")
	loader, err2 := os.ReadFile(filepath.Join(goroot, "lib", "wasm", "wasm_exec.js"))
	// Some distributions move LICENSE. Ignore the error, because the loader carries its own notice.
	license, _ := os.ReadFile(filepath.Join(goroot, "LICENSE"))
	module, err3 := os.ReadFile(file)
	var compressed bytes.Buffer
	w, _ := gzip.NewWriterLevel(&compressed, 8) // keeps the page below 10 MB; 9 takes seven times as long
	w.Write(module)                             // any error is reported by Close
	if err := errors.Join(err1, err2, err3, w.Close()); err != nil {
		return nil, err
	}
	return &Engine{compressed.Bytes(), fmt.Sprintf("/* Go: https://go.dev/LICENSE\n\n%s*/\n%s", license, loader)}, nil
}

// Source returns the module cache folder in which go install stored the given version of module.
func Source(ctx context.Context, module, version string) (string, error) {
	var found struct{ Dir string }
	out, err := runGo(ctx, os.TempDir(), "mod", "download", "-json", module+"@"+version)
	if err == nil {
		err = json.Unmarshal([]byte(out), &found)
	}
	return found.Dir, err
}

func runGo(ctx context.Context, folder string, args ...string) (string, error) {
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Dir = folder
	cmd.Stderr = &stderr
	cmd.Env = append(cmd.Environ(), "GOOS=js", "GOARCH=wasm", "GOWORK=off", "GOGC=400")
	out, err := cmd.Output()
	if err != nil {
		output := strings.TrimRight("\n"+stderr.String()+string(out), "\n")
		return "", fmt.Errorf("go %s: %w%s", args[0], err, output)
	}
	return strings.TrimSpace(string(out)), nil
}
