package job

import (
	"bytes"
	"errors"
	"io"
	"os"
	"os/exec"
	"syscall"
)

// shell is the interpreter for scripts without a #! line. The kernel refuses to execute such
// scripts, but they work under cron, flock and nice because execvp(3) falls back to this shell.
const shell = "/bin/sh"

// StartCommand starts cmd as a single process rather than a job and returns the command to wait
// for. That is normally cmd itself. For a script without a #! line, it is a shell that uses cmd's
// environment and standard streams.
func StartCommand(cmd *exec.Cmd) (*exec.Cmd, error) {
	err := cmd.Start()
	if !needsShell(cmd.Path, err) {
		return cmd, err
	}
	script := &exec.Cmd{
		Path:   shell,
		Args:   shellArgs(cmd.Path, cmd.Args),
		Env:    cmd.Env,
		Stdin:  cmd.Stdin,
		Stdout: cmd.Stdout,
		Stderr: cmd.Stderr,
	}
	return script, script.Start()
}

// needsShell reports whether the program at path failed to start with err because it is a script
// without a #! line. It returns false if there is no shell, as in a minimal container, because err
// is more informative than an error about the missing shell.
func needsShell(path string, err error) bool {
	if !errors.Is(err, syscall.ENOEXEC) {
		return false
	}
	_, err = os.Stat(shell)
	return err == nil && isPlainScript(path)
}

// isPlainScript reports whether the file's first line is text and does not name an interpreter. No
// other file, such as a binary for another architecture, may be passed to the shell, which would
// execute anything in it that looks like a command.
func isPlainScript(path string) bool {
	const headSize = 128
	file, err := os.Open(path)
	if err != nil {
		return false
	}
	defer file.Close()
	head, err := io.ReadAll(io.LimitReader(file, headSize))
	line, _, _ := bytes.Cut(head, []byte("\n"))
	interpreter, marked := bytes.CutPrefix(line, []byte("#!"))
	namesInterpreter := marked && len(bytes.TrimSpace(interpreter)) > 0
	return err == nil && !namesInterpreter && !bytes.ContainsFunc(line, isBinary)
}

// isBinary reports whether r is a control character that is not expected in a script.
func isBinary(r rune) bool {
	const escape, del = 0x1b, 0x7f
	return r < ' ' && r != '\t' && r != '\r' && r != '\f' && r != escape || r == del
}

// shellArgs returns the shell's argument list for running the script at path. args[0] is the
// script's name.
func shellArgs(path string, args []string) []string {
	return append([]string{shell, "--", path}, args[1:]...)
}
