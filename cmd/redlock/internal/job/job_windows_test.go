package job

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"testing"
	"time"
)

// TestMain lets this test binary be the command that the tests start. It starts a copy of itself, and both wait forever.
func TestMain(m *testing.M) {
	switch os.Getenv("REDLOCK_TEST_CHILD") {
	case "parent":
		os.Setenv("REDLOCK_TEST_CHILD", "child")
		child := exec.Command(os.Args[0])
		child.Stdout = os.Stdout
		if err := child.Run(); err != nil {
			panic(err)
		}
	case "child":
		os.Stdout.WriteString("started\n")
		time.Sleep(time.Hour)
	}
	os.Exit(m.Run())
}

func TestCommandEndsWithAllItsProcesses(t *testing.T) {
	for name, end := range map[string]func(*Job){
		"deadline":           func(j *Job) { j.KillAfter(0) },
		"end of the command": func(j *Job) { p, _ := os.FindProcess(j.pid); p.Kill() },
	} {
		t.Run(name, func(t *testing.T) {
			r, w, err := os.Pipe()
			if err != nil {
				t.Fatal(err)
			}
			defer r.Close()
			cmd := exec.Command(os.Args[0])
			cmd.Env = append(os.Environ(), "REDLOCK_TEST_CHILD=parent")
			cmd.Stdout, cmd.Stderr = w, os.Stderr
			c, err := Start(Spec{Cmd: cmd, KillAfter: time.Hour})
			w.Close()
			if err != nil {
				t.Fatal(err)
			}
			output := bufio.NewReader(r)
			if line, err := output.ReadString('\n'); line != "started\n" {
				t.Fatalf("read %q, %v", line, err)
			}
			end(c)
			<-c.Done
			if _, err := output.ReadByte(); err != io.EOF { // the last process has closed the pipe
				t.Error(err)
			}
		})
	}
}
