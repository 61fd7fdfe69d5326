//go:build unix

package servers

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/go-zookeeper/zk"

	"github.com/quorumlock/quorumlock/internal/await"
	"github.com/quorumlock/quorumlock/internal/servers/child"
)

var zooKeeper = Kind{
	Name: "zookeeper",
	Measured: "ZooKeeper ran with its sample configuration: fsync, and a tick of 2 s. Its JVMs had just started, and would get faster with use. Of " +
		"its three round trips, two take the lock. The third is our Go client's, not ZooKeeper's: it reads the token, which Java's " +
		"client can get from its create call. In the scenarios, where speed does not matter, ZooKeeper ran without " +
		"fsync and with a tick of 100 ms.",
	Version: zooKeeperVersion,
	Run:     runZooKeeper,
	Time:    zooKeeperTime,
}

// Debian's libzookeeper-java package installs ZooKeeper as zooKeeperJar, which lists its own
// dependencies. The package does not start a service.
const (
	zooKeeperJar = "/usr/share/java/zookeeper.jar"
	logJar       = "/usr/share/java/slf4j-simple.jar" // writes the log to standard error
)

func zooKeeperVersion() (string, error) {
	if _, err := exec.LookPath("java"); err != nil {
		return "", errors.New("no java on PATH")
	}
	if _, err := os.Stat(zooKeeperJar); err != nil {
		return "", fmt.Errorf("no %s (on Debian, install libzookeeper-java)", zooKeeperJar)
	}
	out, err := child.Version("java", "-cp", zooKeeperJar, "org.apache.zookeeper.version.VersionInfoMain")
	if err != nil {
		return "", fmt.Errorf("read the version of %s: %w", zooKeeperJar, err)
	}
	words := strings.Fields(string(out)) // "Apache ZooKeeper, version 3.8.0 2024-12-29 17:54 UTC"
	if len(words) < 4 {
		return "", fmt.Errorf("%s has no version: %q", zooKeeperJar, out)
	}
	return "ZooKeeper " + words[3], nil
}

// runZooKeeper runs a ZooKeeper server as a child process, reporting its readiness and leadership.
func runZooKeeper(ctx context.Context, c Config, report func(Event)) error {
	config, err := zooKeeperConfig(c)
	if err != nil {
		return err
	}
	file := filepath.Join(c.Dir, "zoo.cfg")
	if err := errors.Join(
		os.WriteFile(filepath.Join(c.Dir, "myid"), []byte(strconv.Itoa(c.Index+1)), 0o600),
		os.WriteFile(file, []byte(config), 0o600),
	); err != nil {
		return err
	}
	args := []string{"-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "-cp", zooKeeperJar + ":" + logJar}
	// ZooKeeper resolves this machine's hostname and must not query DNS to do so.
	args = append(args, "-Djdk.net.hosts.file=/etc/hosts")
	if !c.Defaults {
		args = append(args,
			// Start quickly and use little memory.
			"-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Xshare:auto", "-Xmx64m",
			"-Dzookeeper.forceSync=no",
			"-Dzookeeper.cnxTimeout=1000") // a paused server must not delay an election
	}
	cmd := exec.Command("java", append(args, "org.apache.zookeeper.server.quorum.QuorumPeerMain", file)...)
	cmd.Stderr = os.Stderr
	// The server is suspended or terminated along with this process.
	process, err := child.StartMember(cmd)
	if err != nil {
		return err
	}
	// A server reports a state once it has joined a cluster with a leader.
	endedOrJoined := func() bool { return process.Ended() || zooKeeperState(c.Client) != "" }
	if err := await.Until(ctx, 20*time.Millisecond, endedOrJoined); err != nil {
		return err
	}
	if !process.Ended() {
		report(Event{"ready": true})
		reportLeader(ctx, process.Done(), func() bool { return zooKeeperState(c.Client) == "leader" }, report)
	}
	if ctx.Err() != nil {
		return nil
	}
	return fmt.Errorf("ZooKeeper exited: %v", process.State())
}

// zooKeeperConfig returns the contents of zoo.cfg.
func zooKeeperConfig(c Config) (string, error) {
	host, port, err := net.SplitHostPort(c.Client)
	if err != nil {
		return "", err
	}
	var config strings.Builder
	if c.Defaults {
		config.WriteString("tickTime=2000\ninitLimit=10\nsyncLimit=5\n") // as in zoo_sample.cfg
	} else {
		// The minimum session timeout is two ticks.
		config.WriteString("tickTime=100\ninitLimit=100\nsyncLimit=10\nmaxSessionTimeout=3600000\n")
	}
	fmt.Fprintf(&config, `dataDir=%s
clientPort=%s
clientPortAddress=%s
admin.enableServer=false
4lw.commands.whitelist=mntr,cons
`, c.Dir, port, host)
	for i, peer := range c.Peers {
		host, port, err := net.SplitHostPort(peer)
		if err != nil {
			return "", err
		}
		n, err := strconv.Atoi(port)
		if err != nil {
			return "", err
		}
		// Elections need a separate port. The harness and outgoing connections use ports 15000 and
		// above.
		election := 2000 + n%13000
		fmt.Fprintf(&config, "server.%d=%s:%d:%d\n", i+1, host, n, election)
	}
	return config.String(), nil
}

// zooKeeperState returns "leader" or "follower", or "" if the server is not serving clients.
func zooKeeperState(addr string) (state string) {
	for line := range strings.Lines(zooKeeperCommand(addr, "mntr")) { // each line is "name\tvalue"
		if value, ok := strings.CutPrefix(line, "zk_server_state\t"); ok {
			state = strings.TrimSpace(value)
		}
	}
	return state
}

// zooKeeperTime opens a session and returns its start time according to the server's clock. A new
// node's timestamp would not work, because it comes from the leader's clock.
func zooKeeperTime(ctx context.Context, c Config) (time.Time, error) {
	conn, _, err := zk.Connect([]string{c.Client}, time.Minute, zk.WithLogInfo(false))
	if err != nil {
		return time.Time{}, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, conn.Close)()
	if _, _, err := conn.Exists("/"); err != nil {
		return time.Time{}, err
	}
	_, session, _ := strings.Cut(zooKeeperCommand(c.Client, "cons"), fmt.Sprintf("sid=0x%x,", conn.SessionID()))
	_, start, _ := strings.Cut(session, "est=")
	start, _, _ = strings.Cut(start, ",")
	ms, err := strconv.ParseInt(start, 10, 64)
	if err != nil {
		err = fmt.Errorf("ZooKeeper did not report the session's start time: %w", err)
	}
	return time.UnixMilli(ms), err
}

// zooKeeperCommand sends a four-letter command and returns the server's reply, or "" if there is
// none.
func zooKeeperCommand(addr, command string) string {
	conn, err := net.DialTimeout("tcp", addr, time.Second)
	if err != nil {
		return ""
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(time.Second))
	io.WriteString(conn, command)
	text, _ := io.ReadAll(conn)
	return string(text)
}
