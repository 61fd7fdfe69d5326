package job

import (
	"bytes"
	"errors"
	"io"
	"os"
	"os/exec"
	"syscall"
)

// shell runs a script that has no #! line. The kernel refuses such a script, but cron, flock and nice
// run it, because execvp(3) gives it to this shell.
const shell = "/bin/sh"

// StartCommand starts a single process, which is not a job, and returns the command to wait for. That
// is cmd, or a shell with the environment and the streams of cmd if the program is a script without #!.
func StartCommand(cmd *exec.Cmd) (*exec.Cmd, error) {
	err := cmd.Start()
	if !needsShell(cmd.Path, err) {
		return cmd, err
	}
	script := &exec.Cmd{
		Path: shell, Args: shellArgs(cmd.Path, cmd.Args), Env: cmd.Env,
		Stdin: cmd.Stdin, Stdout: cmd.Stdout, Stderr: cmd.Stderr,
	}
	return script, script.Start()
}

// needsShell reports whether a program has failed to start with err because it is a script without
// #!. Without a shell, as in a small container, err says more than the shell's absence would.
func needsShell(path string, err error) bool {
	if !errors.Is(err, syscall.ENOEXEC) {
		return false
	}
	_, err = os.Stat(shell)
	return err == nil && isPlainScript(path)
}

// isPlainScript reports whether a file begins with a line of text that names no interpreter. A shell
// must not get any other file, such as a binary for another architecture, because it would run
// whatever looks like a command.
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

// isBinary reports whether r is a control character that a script does not have.
func isBinary(r rune) bool {
	const escape, del = 0x1b, 0x7f
	return r < ' ' && r != '\t' && r != '\r' && r != '\f' && r != escape || r == del
}

// shellArgs returns the arguments with which the shell runs a script. args[0] is the script's name.
func shellArgs(path string, args []string) []string {
	return append([]string{shell, "--", path}, args[1:]...)
}
