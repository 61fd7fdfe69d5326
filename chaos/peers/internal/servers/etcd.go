//go:build unix

package servers

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/version"
	"go.etcd.io/etcd/server/v3/embed"
)

var etcd = Kind{
	Name: "etcd",
	Measured: "etcd ran with its defaults: fsync, and an election timeout of 1 s. The client keeps one session for all its locks. In the " +
		"scenarios, where speed does not matter, etcd ran without fsync and with an election timeout of 200 ms.",
	// etcd is linked into this program.
	Version: func() (string, error) { return "etcd " + version.Version, nil },
	Run:     runEtcd,
	Time: func(context.Context, Config) (time.Time, error) {
		return time.Time{}, errors.New("the harness changes clocks through the C library, which Go programs such as etcd do not use")
	},
}

// runEtcd runs an etcd member in this process, reporting its readiness and leadership.
func runEtcd(ctx context.Context, c Config, report func(Event)) error {
	config := embed.NewConfig()
	config.Name, config.Dir = memberName(c.Index), c.Dir
	config.LogLevel = "error"
	config.EnableGRPCGateway = false
	if !c.Defaults {
		config.UnsafeNoFsync = true
		// etcd's minimum lease depends on the election timeout. These values make it one second.
		config.TickMs, config.ElectionMs = 20, 200
	}

	advertised := c.Advertise
	if len(advertised) == 0 {
		advertised = c.Peers
	}
	if len(advertised) != len(c.Peers) {
		return fmt.Errorf("%d addresses are advertised for %d peers", len(advertised), len(c.Peers))
	}
	var members []string
	for i, peer := range advertised {
		members = append(members, memberName(i)+"=http://"+peer)
	}
	config.InitialCluster = strings.Join(members, ",")
	config.ListenPeerUrls = httpURLs(c.Peers[c.Index])
	config.AdvertisePeerUrls = httpURLs(advertised[c.Index])
	config.ListenClientUrls = httpURLs(c.Client)
	config.AdvertiseClientUrls = httpURLs(c.Client)

	member, err := embed.StartEtcd(config)
	if err != nil {
		return err
	}
	select {
	case <-member.Server.ReadyNotify():
	case err := <-member.Err():
		return err
	case <-ctx.Done():
		return nil
	}
	report(Event{"ready": true})
	isLeader := func() bool { return member.Server.Leader() == member.Server.MemberID() }
	reportLeader(ctx, member.Server.StopNotify(), isLeader, report)
	if ctx.Err() != nil {
		return nil
	}
	return errors.New("the etcd member has stopped")
}

func httpURLs(addr string) []url.URL { return []url.URL{{Scheme: "http", Host: addr}} }

func memberName(i int) string { return fmt.Sprintf("member-%d", i) }
