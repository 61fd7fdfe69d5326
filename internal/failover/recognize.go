package failover

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"
)

// Recognize checks whether client was pointed directly at a Sentinel and, if so, returns an error
// suggesting the URL to use instead. It returns nil for any other kind of server, or if it cannot
// connect. The refusal argument is the error from one of the client's commands; Recognize contacts
// the server only if it is an "unknown command" error.
func Recognize(ctx context.Context, client *redis.Client, refusal error) *Error {
	if !isUnknownCommand(refusal) {
		return nil
	}
	o := client.Options()
	conn, err := o.Dialer(ctx, o.Network, o.Addr) // bypass the client, whose SELECT may fail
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
	// A server reports unknown commands even before authentication, so NOAUTH means that it
	// recognizes SENTINEL.
	hello, _ := server.Do(ctx, "hello").Slice()
	needsLogin := redis.HasErrorPrefix(server.Do(ctx, "sentinel", "masters").Err(), "NOAUTH")
	if !needsLogin && !slices.Contains(hello, any("sentinel")) {
		return nil
	}
	var urls []string
	for _, name := range listServers(ctx, server, masterName, "masters") {
		urls = append(urls, urlFor(o, name, listServers(ctx, server, address, "sentinels", name)))
	}
	if urls == nil {
		urls = []string{urlFor(o, "NAME", nil)}
	}
	text := "is a Sentinel, which stores no locks; specify its whole group as one master: " + strings.Join(urls, " or ")
	if password != "" || needsLogin {
		text += " (" + Logins + ")"
	}
	return &Error{Mistake: true, text: text}
}

// urlFor returns the shell-quoted URL of the named group, without credentials.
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
