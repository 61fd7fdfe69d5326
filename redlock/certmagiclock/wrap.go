package certmagiclock

import (
	"encoding/json"
	"fmt"
	"io"
	"log/slog"

	"github.com/caddyserver/certmagic"
	"go.uber.org/zap/zapcore"
)

// The following four methods hand the inner storage back to the formatting package, so the output
// is the same as without the wrapper, no matter which methods the inner storage implements.

func (s *storage) Format(f fmt.State, verb rune) {
	fmt.Fprintf(f, fmt.FormatString(f, verb), s.Storage)
}
func (s *storage) GoString() string             { return fmt.Sprintf("%#v", s.Storage) }
func (s *storage) LogValue() slog.Value         { return slog.AnyValue(s.Storage).Resolve() }
func (s *storage) MarshalJSON() ([]byte, error) { return json.Marshal(s.Storage) }

// withOptionalMethods extends s with those optional methods of the inner storage whose mere
// presence changes behavior. For example, zap prefers any MarshalLogObject method to a String
// method that redacts a password. Go cannot add methods at run time, so each combination needs its
// own type.
func withOptionalMethods(s *storage) certmagic.Storage {
	type methods struct{ text, object, array, closer bool }
	text, hasText := s.Storage.(fmt.Stringer)
	object, hasObject := s.Storage.(zapcore.ObjectMarshaler)
	array, hasArray := s.Storage.(zapcore.ArrayMarshaler)
	closer, hasCloser := s.Storage.(io.Closer)
	switch (methods{hasText, hasObject, hasArray, hasCloser}) {
	case methods{text: true}:
		return &struct {
			*storage
			fmt.Stringer
		}{s, text}
	case methods{object: true}:
		return &struct {
			*storage
			zapcore.ObjectMarshaler
		}{s, object}
	case methods{text: true, object: true}:
		return &struct {
			*storage
			fmt.Stringer
			zapcore.ObjectMarshaler
		}{s, text, object}
	case methods{array: true}:
		return &struct {
			*storage
			zapcore.ArrayMarshaler
		}{s, array}
	case methods{text: true, array: true}:
		return &struct {
			*storage
			fmt.Stringer
			zapcore.ArrayMarshaler
		}{s, text, array}
	case methods{object: true, array: true}:
		return &struct {
			*storage
			zapcore.ObjectMarshaler
			zapcore.ArrayMarshaler
		}{s, object, array}
	case methods{text: true, object: true, array: true}:
		return &struct {
			*storage
			fmt.Stringer
			zapcore.ObjectMarshaler
			zapcore.ArrayMarshaler
		}{s, text, object, array}
	case methods{closer: true}:
		return &struct {
			*storage
			io.Closer
		}{s, closer}
	case methods{text: true, closer: true}:
		return &struct {
			*storage
			fmt.Stringer
			io.Closer
		}{s, text, closer}
	case methods{object: true, closer: true}:
		return &struct {
			*storage
			zapcore.ObjectMarshaler
			io.Closer
		}{s, object, closer}
	case methods{text: true, object: true, closer: true}:
		return &struct {
			*storage
			fmt.Stringer
			zapcore.ObjectMarshaler
			io.Closer
		}{s, text, object, closer}
	case methods{array: true, closer: true}:
		return &struct {
			*storage
			zapcore.ArrayMarshaler
			io.Closer
		}{s, array, closer}
	case methods{text: true, array: true, closer: true}:
		return &struct {
			*storage
			fmt.Stringer
			zapcore.ArrayMarshaler
			io.Closer
		}{s, text, array, closer}
	case methods{object: true, array: true, closer: true}:
		return &struct {
			*storage
			zapcore.ObjectMarshaler
			zapcore.ArrayMarshaler
			io.Closer
		}{s, object, array, closer}
	case methods{text: true, object: true, array: true, closer: true}:
		return &struct {
			*storage
			fmt.Stringer
			zapcore.ObjectMarshaler
			zapcore.ArrayMarshaler
			io.Closer
		}{s, text, object, array, closer}
	}
	return s
}
