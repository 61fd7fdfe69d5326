package transport

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/redis/go-redis/v9"
)

// CheckClient returns an error if a client must not be a master, alone or after the earlier ones. It sends nothing.
func CheckClient(client redis.UniversalClient, earlier ...redis.UniversalClient) error {
	for _, inner := range clientsIn(reflect.ValueOf(client), maxWrapping) {
		switch c := inner.(type) {
		case *redis.Client:
		case *redis.Ring:
			return errors.New("is a redis.Ring, which moves a lock to another server if one fails; give a redis.Client for each server")
		case *redis.ClusterClient:
			for i, other := range earlier {
				if other, ok := Unwrap(other).(*redis.ClusterClient); ok && sameCluster(c.Options(), other.Options()) {
					return fmt.Errorf("is the same cluster as master %d; a cluster keeps a lock on one server, so it is one master", i+1)
				}
			}
		default: // a MultiDBClient, or a kind that a later go-redis brings
			return fmt.Errorf("is a %v, which may move a lock to another server; give a redis.Client for each server", reflect.TypeOf(c).Elem())
		}
	}
	return nil
}

func sameCluster(a, b *redis.ClusterOptions) bool {
	byAddress := a.ClusterSlots == nil && b.ClusterSlots == nil && a.Dialer == nil && b.Dialer == nil
	inB := func(addr string) bool { return slices.Contains(b.Addrs, addr) }
	shareAnAddress := byAddress && slices.ContainsFunc(a.Addrs, inB)
	return a == b || shareAnAddress
}

// Unwrap returns the client of go-redis inside a wrapper. It returns its argument unless it finds exactly one.
func Unwrap(client redis.UniversalClient) redis.UniversalClient {
	if inner := clientsIn(reflect.ValueOf(client), maxWrapping); len(inner) == 1 {
		return inner[0]
	}
	return client
}

// maxWrapping ends the search in a wrapper that refers to itself.
const maxWrapping = 24

var clientType = reflect.TypeFor[interface {
	Process(context.Context, redis.Cmder) error
}]()

// clientsIn returns the clients of go-redis to which a value may pass commands: the embedded ones, or else those in other fields. It needs
// reflection, because a wrapper that embeds redis.UniversalClient has no method that shows what it wraps.
func clientsIn(v reflect.Value, depth int) []redis.UniversalClient {
	nilPointer := v.Kind() == reflect.Pointer && v.IsNil()
	if depth == 0 || !v.IsValid() || nilPointer {
		return nil
	}
	if isClient(v.Type()) { // v.Interface would panic for an unexported field
		return []redis.UniversalClient{reflect.NewAt(v.Type().Elem(), v.UnsafePointer()).Interface().(redis.UniversalClient)}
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

// isClient reports whether t is a client of go-redis. An AutoPipeliner counts as a wrapper.
func isClient(t reflect.Type) bool {
	return t.Kind() == reflect.Pointer && t.Elem().PkgPath() == reflect.TypeFor[redis.Client]().PkgPath() &&
		t.Implements(reflect.TypeFor[redis.UniversalClient]()) && t != reflect.TypeFor[*redis.AutoPipeliner]()
}
