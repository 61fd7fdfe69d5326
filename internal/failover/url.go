package failover

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/internal/dial"
)

// Parameters lists the query parameters that go-redis accepts only in a URL with master_name.
var Parameters = strings.Fields(`master_name addr username password sentinel_auth_empty_password
	replica_only route_by_latency route_by_latency_tolerance route_randomly use_disconnected_replicas
	disableIdentity identitySuffix unstable_resp3`)

// Logins explains where the two sets of credentials belong in a URL with master_name.
const Logins = "the Sentinels' credentials go before the @, and the master's go in the username and password parameters"

// The master name and the addresses appear in messages. These patterns reject values that contain a
// password after a mistyped separator, or an unexpanded shell variable.
var (
	validName = regexp.MustCompile(`^[^\s\pC?=,;$"'<>]+$`)
	validAddr = regexp.MustCompile(`^([\pL\d_.-]+|\[[[:xdigit:]:.]+(%\w+)?\]):(\d+)$`)
)

// Split splits a URL in the format of [redis.ParseFailoverURL] into a group and a plain URL holding
// the master's credentials, database and options. If u has no master_name, Split returns a nil
// group and u itself.
//
// Error messages are worded to follow "the URL" and never quote a value.
func Split(u *url.URL) (*Group, *url.URL, error) {
	query := u.Query()
	if !query.Has("master_name") {
		for _, name := range Parameters {
			if query.Has(name) {
				return nil, nil, fmt.Errorf("has the parameter %s, which is for Sentinel and needs master_name", name)
			}
		}
		return nil, u, nil
	}
	if u.Scheme == "unix" {
		return nil, nil, errors.New("has the parameter master_name, which needs redis:// or rediss://")
	}
	g := &Group{Username: u.User.Username()}
	g.Password, _ = u.User.Password()
	g.add(u.Hostname(), cmp.Or(u.Port(), "6379"))

	var username, password string
	parameters := strings.Split(u.RawQuery, "&")
	for i, parameter := range parameters {
		name, value, _ := strings.Cut(parameter, "=")
		if !slices.Contains(Parameters, name) {
			continue
		}
		parameters[i] = "" // leave a gap, because errors identify parameters by position
		value, err := url.QueryUnescape(value)
		switch {
		case err != nil:
			err = invalidValue(name)
		case name == "master_name":
			g.MasterName = value
		case name == "username":
			username = value
		case name == "password":
			password = value
		case name == "addr":
			err = g.addListed(value)
		default:
			err = checkOption(name, parameter)
		}
		if err != nil {
			return nil, nil, err
		}
	}
	if !validName.MatchString(g.MasterName) {
		return nil, nil, invalidValue("master_name")
	}
	plain := *u
	plain.User = url.UserPassword(username, password)
	plain.RawQuery = strings.Join(parameters, "&")
	return g, &plain, nil
}

// GroupOf returns the group described by a valid URL, or nil if the URL has no master_name.
func GroupOf(text string) *Group {
	u, err := url.Parse(text)
	if err != nil {
		return nil
	}
	g, _, _ := Split(u)
	return g
}

// add adds a Sentinel to the group.
func (g *Group) add(host, port string) {
	g.Sentinels = append(g.Sentinels, net.JoinHostPort(strings.ToLower(host), port))
	slices.Sort(g.Sentinels)
	g.Sentinels = slices.Compact(g.Sentinels)
}

// addListed adds the Sentinel given by an addr parameter.
func (g *Group) addListed(addr string) error {
	host, port, err := net.SplitHostPort(addr)
	if addr == "" || err == nil && host == "" {
		return fmt.Errorf("has an addr parameter that %w", dial.ErrNoHost)
	}
	if number, err := strconv.ParseUint(port, 10, 16); err != nil || number == 0 || !validAddr.MatchString(addr) {
		return fmt.Errorf("%w: each must be a single host:port", invalidValue("addr"))
	}
	g.add(host, port)
	return nil
}

// checkOption rejects options that are malformed or that route commands to replicas. The remaining
// options are irrelevant to a lock.
func checkOption(name, parameter string) error {
	o, err := redis.ParseFailoverURL("redis://?" + parameter)
	if err != nil {
		return invalidValue(name)
	}
	if o.ReplicaOnly || o.RouteByLatency || o.RouteRandomly || o.UseDisconnectedReplicas {
		return fmt.Errorf("has the parameter %s, which sends commands to replicas, but only the master can grant a lock", name)
	}
	return nil
}

func invalidValue(name string) error {
	return fmt.Errorf("has an invalid value for the parameter %s", name)
}

// WithoutPassword returns rawQuery with the master's password removed.
func WithoutPassword(rawQuery string) string {
	isPassword := func(parameter string) bool { return strings.HasPrefix(parameter, "password=") }
	return strings.Join(slices.DeleteFunc(strings.Split(rawQuery, "&"), isPassword), "&")
}
