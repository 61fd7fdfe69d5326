package certmagiclock_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"testing"

	"github.com/caddyserver/certmagic"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/quorumlock/quorumlock/redlock/certmagiclock"
)

// A bucket is a storage with a password.
type bucket struct {
	certmagic.Storage `json:"-"`
	Password          string
}

// Each "by" type hides the password through one formatting or logging interface. closable adds only io.Closer, and
// byAll has all four optional interfaces that appearance looks for.
type (
	byString   struct{ bucket }
	byGoString struct{ bucket }
	byFormat   struct{ bucket }
	byLogValue struct{ bucket }
	byJSON     struct{ bucket }
	byText     struct{ bucket }
	byObject   struct{ bucket }
	byArray    struct{ bucket }
	closable   struct{ bucket }
	byAll      struct{ byString }
)

func (byString) String() string                               { return "hidden" }
func (byGoString) GoString() string                           { return "hidden" }
func (byFormat) Format(f fmt.State, _ rune)                   { io.WriteString(f, "hidden") }
func (byLogValue) LogValue() slog.Value                       { return slog.StringValue("hidden") }
func (byJSON) MarshalJSON() ([]byte, error)                   { return []byte(`"hidden"`), nil }
func (byText) MarshalText() ([]byte, error)                   { return []byte("hidden"), nil }
func (byObject) MarshalLogObject(zapcore.ObjectEncoder) error { return nil }
func (byArray) MarshalLogArray(zapcore.ArrayEncoder) error    { return nil }
func (closable) Close() error                                 { return nil }
func (byAll) MarshalLogObject(zapcore.ObjectEncoder) error    { return nil }
func (byAll) MarshalLogArray(zapcore.ArrayEncoder) error      { return nil }
func (byAll) Close() error                                    { return nil }

// is reports whether v implements the interface.
func is[Interface any](v any) bool {
	_, ok := v.(Interface)
	return ok
}

// appearance returns all the ways in which a program may print a storage, and its optional interfaces.
func appearance(t *testing.T, s certmagic.Storage) string {
	var out bytes.Buffer
	for _, verb := range []string{"%v", "%+v", "%#v", "%s", "%q", "%12.3v"} {
		fmt.Fprintf(&out, verb+"\n", s)
	}
	require.NoError(t, json.NewEncoder(&out).Encode(s))

	for _, handler := range []slog.Handler{slog.NewTextHandler(&out, nil), slog.NewJSONHandler(&out, nil)} {
		var record slog.Record
		record.Add("storage", s)
		require.NoError(t, handler.Handle(t.Context(), record))
	}

	core := zapcore.NewCore(zapcore.NewJSONEncoder(zapcore.EncoderConfig{}), zapcore.AddSync(&out), zap.InfoLevel)
	zap.New(core).Info("", zap.Any("storage", s), zap.Reflect("fields", s))

	fmt.Fprintln(&out, "fmt.Stringer:", is[fmt.Stringer](s))
	fmt.Fprintln(&out, "zapcore.ObjectMarshaler:", is[zapcore.ObjectMarshaler](s))
	fmt.Fprintln(&out, "zapcore.ArrayMarshaler:", is[zapcore.ArrayMarshaler](s))
	fmt.Fprintln(&out, "io.Closer:", is[io.Closer](s))
	return out.String()
}

// A storage may hide its credentials when it is printed or logged. The wrapper must not reveal them, and
// must keep the storage's optional interfaces.
func TestNewLooksLikeTheInnerStorage(t *testing.T) {
	b := bucket{Password: "example-password"}
	tests := map[string]certmagic.Storage{
		"plain value":             b,
		"plain pointer":           &b,
		"fmt.Stringer":            &byString{b},
		"fmt.GoStringer":          byGoString{b},
		"fmt.Formatter":           byFormat{b},
		"slog.LogValuer":          byLogValue{b},
		"json.Marshaler":          byJSON{b},
		"encoding.TextMarshaler":  byText{b},
		"zapcore.ObjectMarshaler": byObject{b},
		"zapcore.ArrayMarshaler":  byArray{b},
		"io.Closer":               closable{b},
		"all optional interfaces": byAll{byString{b}},
		"CertMagic's FileStorage": &certmagic.FileStorage{Path: "certificates"},
	}
	for name, inner := range tests {
		t.Run(name, func(t *testing.T) {
			wrapped := certmagiclock.New(inner, nil) // nothing is locked, so it needs no client

			assert.Equal(t, appearance(t, inner), appearance(t, wrapped))
			assert.Implements(t, (*certmagic.TryLocker)(nil), wrapped)
			assert.Implements(t, (*certmagic.LockLeaseRenewer)(nil), wrapped)
		})
	}
}
