package failover

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"
)

// Recognize returns an error with the URL to write if a client has the plain address of a Sentinel.
// refusal is the error of one of its commands. Recognize asks the server only if that did not know
// the command, and returns nil for any other server.
func Recognize(ctx context.Context, client *redis.Client, refusal error) *Error {
	if !isUnknownCommand(refusal) {
		return nil
	}
	o := client.Options()
	conn, err := o.Dialer(ctx, o.Network, o.Addr) // the client itself may fail at SELECT
	if err != nil {
		return nil
	}
	username, password := o.Username, o.Password
	if o.CredentialsProvider != nil {
		username, password = o.CredentialsProvider()
	}
	server, discard := clientOn(conn, username, password)
	defer discard()
	defer context.AfterFunc(ctx, discard)()
	// A server that demands a login still says which commands it does not know.
	hello, _ := server.Do(ctx, "hello").Slice()
	needsLogin := redis.HasErrorPrefix(server.Do(ctx, "sentinel", "masters").Err(), "NOAUTH")
	if !needsLogin && !slices.Contains(hello, any("sentinel")) {
		return nil
	}
	var urls []string
	for _, name := range listed(ctx, server, masterName, "masters") {
		urls = append(urls, urlFor(o, name, listed(ctx, server, address, "sentinels", name)))
	}
	if urls == nil {
		urls = []string{urlFor(o, "NAME", nil)}
	}
	text := "is a Sentinel, which keeps no locks; give its whole group as one master: " + strings.Join(urls, " or ")
	if password != "" || needsLogin {
		text += " (" + Logins + ")"
	}
	return &Error{Mistake: true, text: text}
}

// urlFor returns the URL of a group, without a login. It is quoted for a shell.
func urlFor(o *redis.Options, name string, otherSentinels []string) string {
	u := url.URL{Scheme: "redis", Host: o.Addr, RawQuery: "master_name=" + url.QueryEscape(name)}
	for _, addr := range otherSentinels {
		u.RawQuery += "&addr=" + addr
	}
	if o.DB != 0 {
		u.Path = fmt.Sprint("/", o.DB)
	}
	if o.TLSConfig != nil {
		u.Scheme = "rediss"
		if o.TLSConfig.InsecureSkipVerify {
			u.RawQuery += "&skip_verify=true"
		}
	}
	return "'" + u.String() + "'"
}
