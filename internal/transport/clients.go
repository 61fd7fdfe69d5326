package transport

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/redis/go-redis/v9"
)

// CheckClient returns an error if a go-redis client is unsafe to use as a master, either because it
// might move a lock to another server or because it points to the same cluster as one of the
// earlier clients. It performs no I/O.
func CheckClient(client redis.UniversalClient, earlier ...redis.UniversalClient) error {
	for _, inner := range clientsIn(reflect.ValueOf(client), maxWrapping) {
		switch c := inner.(type) {
		case *redis.Client: // always accepted
		case *redis.Ring:
			return errors.New("is a redis.Ring, which moves a lock to another server if one fails; pass a redis.Client for each server")
		case *redis.ClusterClient:
			for i, other := range earlier {
				if other, ok := Unwrap(other).(*redis.ClusterClient); ok && sameCluster(c.Options(), other.Options()) {
					return fmt.Errorf("is the same cluster as master %d; a cluster keeps a lock on one server, so it is one master", i+1)
				}
			}
		default: // a MultiDBClient, or a type added in a future go-redis version
			return fmt.Errorf("is a %v, which may move a lock to another server; pass a redis.Client for each server",
				reflect.TypeOf(c).Elem())
		}
	}
	return nil
}

// sameCluster reports whether a and b evidently refer to the same cluster. A shared address counts
// as evidence only if neither sets Dialer or ClusterSlots, since those could route it elsewhere.
func sameCluster(a, b *redis.ClusterOptions) bool {
	byAddress := a.ClusterSlots == nil && b.ClusterSlots == nil && a.Dialer == nil && b.Dialer == nil
	inB := func(addr string) bool { return slices.Contains(b.Addrs, addr) }
	shareAnAddress := byAddress && slices.ContainsFunc(a.Addrs, inB)
	return a == b || shareAnAddress
}

// Unwrap returns the go-redis client inside an application's wrapper. Unless it finds exactly one,
// it returns client unchanged.
func Unwrap(client redis.UniversalClient) redis.UniversalClient {
	if inner := clientsIn(reflect.ValueOf(client), maxWrapping); len(inner) == 1 {
		return inner[0]
	}
	return client
}

// maxWrapping limits the search depth in clientsIn, since a wrapper may refer to itself.
const maxWrapping = 24

// clientType is the interface that clientsIn uses to recognize fields that may hold a client.
var clientType = reflect.TypeFor[interface {
	Process(context.Context, redis.Cmder) error
}]()

// clientsIn returns the go-redis clients to which v may forward commands. It prefers embedded
// clients and falls back to named fields only if there are none. Reflection is necessary because a
// wrapper that embeds redis.UniversalClient has no method that exposes the wrapped client.
func clientsIn(v reflect.Value, depth int) []redis.UniversalClient {
	nilPointer := v.Kind() == reflect.Pointer && v.IsNil()
	if depth == 0 || !v.IsValid() || nilPointer {
		return nil
	}
	if isClient(v.Type()) { // v.Interface would panic for an unexported field
		client := reflect.NewAt(v.Type().Elem(), v.UnsafePointer()).Interface()
		return []redis.UniversalClient{client.(redis.UniversalClient)}
	}
	var embedded, named []redis.UniversalClient
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		return clientsIn(v.Elem(), depth-1)
	case reflect.Struct:
		for field, value := range v.Fields() {
			if value.Kind() == reflect.Struct && value.CanAddr() {
				value = value.Addr()
			}
			if field.Anonymous {
				embedded = append(embedded, clientsIn(value, depth-1)...)
			} else if value.Type().Implements(clientType) {
				named = append(named, clientsIn(value, depth-1)...)
			}
		}
	}
	if embedded != nil {
		return embedded
	}
	return named
}

// isClient reports whether t is one of go-redis's own client types. It returns false for an
// AutoPipeliner, which only wraps a client.
func isClient(t reflect.Type) bool {
	return t.Kind() == reflect.Pointer && t.Elem().PkgPath() == reflect.TypeFor[redis.Client]().PkgPath() &&
		t.Implements(reflect.TypeFor[redis.UniversalClient]()) && t != reflect.TypeFor[*redis.AutoPipeliner]()
}
