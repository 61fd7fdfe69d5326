package redlock

import (
	"errors"
	"fmt"
	"math"
	"net/netip"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/redis/go-redis/v9"
)

// The errors of this file complete a sentence that begins with "the URL". Those of net/url and go-redis would quote it.
var (
	errScheme   = errors.New("does not begin with redis://, rediss:// or unix://")
	errPort     = errors.New("has a port that is not a number from 1 to 65535")
	errHost     = errors.New("has an invalid host: want one name or IP address, with an IPv6 address in brackets")
	errSocket   = errors.New("does not have the path of a socket after three slashes, as in unix:///run/redis.sock")
	errEncoding = errors.New("has a special character that must be percent-encoded, " +
		"such as %23 for #, %25 for %, %2F for /, %3F for ? and %40 for @ in a password")
)

// parseURL is stricter than redis.ParseURL. A special character in a password can make a part of the password look like the host or the
// path. Errors and logs show those, so parseURL refuses such URLs.
func parseURL(text string, dialTimeout time.Duration) (*redis.Options, error) {
	u, err := url.Parse(text)
	if err != nil {
		return nil, syntaxError(text)
	}
	switch host := u.Hostname(); {
	case !isScheme(u.Scheme), u.Opaque != "":
		return nil, errScheme
	// If there is an @ after the host, the password contains / or ?, and only its first part was parsed as the host.
	case strings.Contains(text, "#"), strings.Contains(u.EscapedPath()+u.RawQuery, "@"):
		return nil, errEncoding
	case u.Scheme == "unix" && (u.Host != "" || strings.TrimSpace(u.Path) == ""):
		return nil, errSocket
	case strings.ContainsAny(host, `:,;"'<>$`) && !isIP(host): // user:password, a list, or a placeholder
		return nil, errHost
	case u.Port() != "" && !isPort(u.Port()):
		return nil, errPort
	}
	if err := checkParameters(u); err != nil {
		return nil, err
	}
	o, err := redis.ParseURL(text)
	switch {
	case err == nil:
		return forLocking(o, dialTimeout), nil
	case !strings.Contains(text, "://"):
		return nil, errScheme
	}
	return nil, errors.New("has a path that is not the number of a database")
}

var hostAndPort = regexp.MustCompile(`^(?:\[.*\]|[^:\[]*):([^:]+)$`)

// syntaxError returns the reason why url.Parse refuses a text.
func syntaxError(text string) error {
	scheme, rest, _ := strings.Cut(text, "://")
	rest = rest[strings.LastIndex(rest, "@")+1:]
	address := rest[:strings.IndexAny(rest+"/", "/?#")]
	switch port := hostAndPort.FindStringSubmatch(address); {
	case !isScheme(strings.ToLower(scheme)):
		return errScheme
	case strings.ContainsFunc(rest, unicode.IsSpace), strings.ContainsAny(address, ",;"):
		return errors.New("has a space, comma or semicolon in or after its address")
	case port != nil && !isPort(port[1]):
		return errPort
	}
	if _, err := url.Parse("redis://" + address); err != nil {
		return errHost
	}
	return errEncoding
}

// checkParameters gives go-redis one parameter at a time, to find the wrong one. An error has its name only if go-redis knows that name.
func checkParameters(u *url.URL) error {
	if _, err := url.ParseQuery(u.RawQuery); err != nil { // redis.ParseURL ignores this error
		return errors.New("has parameters that are not percent-encoded, or not separated by &")
	}
	accepts := func(scheme, parameter string) bool {
		o, err := redis.ParseURL(scheme + ":///0?" + parameter)
		// redis.NewClient panics if it cannot make a pool of this size.
		return err == nil && o.PoolSize >= 0 && max(o.PoolSize, o.MinIdleConns, o.MaxIdleConns, o.MaxActiveConns) <= math.MaxInt32
	}
	for i, parameter := range strings.Split(u.RawQuery, "&") {
		switch name, _, _ := strings.Cut(parameter, "="); {
		case accepts(u.Scheme, parameter):
		case name == "" || !accepts("rediss", name):
			return fmt.Errorf("has an unknown name in parameter %d", i+1)
		case !accepts(u.Scheme, name):
			return fmt.Errorf("has the parameter %s, which needs rediss://", name)
		default:
			return fmt.Errorf("has an invalid value for the parameter %s", name)
		}
	}
	return nil
}

func isScheme(name string) bool { return name == "redis" || name == "rediss" || name == "unix" }

func isPort(text string) bool {
	port, err := strconv.ParseUint(text, 10, 16)
	return err == nil && port > 0
}

func isIP(host string) bool {
	_, err := netip.ParseAddr(host)
	return err == nil
}
