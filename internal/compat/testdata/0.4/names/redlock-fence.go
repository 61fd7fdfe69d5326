package names

import (
	"context"
	"database/sql"
	"io"
	"net/http"
	"os"

	"github.com/quorumlock/quorumlock/redlock"
	. "github.com/quorumlock/quorumlock/redlock/fence"
	"github.com/redis/go-redis/v9"
)

var _ error = ErrStale
var _ func(http.ResponseWriter, error) = Error
var _ File
var _ func(redlock.Token) (*os.File, error) = (*new(File)).Open
var _ func(redlock.Token) ([]byte, error) = (*new(File)).Read
var _ func(redlock.Token, []byte) error = (*new(File)).Write
var _ func(redlock.Token, io.Reader) error = (*new(File)).WriteFrom
var _ Guard
var _ func(redlock.Token, func() error) error = (*new(Guard)).Do
var _ func(redlock.Token, func() error) error = (*new(Guard)).Read
var _ Guards
var _ func(string, redlock.Token, func() error) error = (*new(Guards)).Do
var _ func(string, redlock.Token, func() error) error = (*new(Guards)).Read
var _ func(*Guards, func(*http.Request) string, http.Handler) http.Handler = Handler

const _ = Header

var _ MySQL
var _ string = new(MySQL).Table
var _ string = new(MySQL).Key
var _ string = new(MySQL).Mark
var _ []string = new(MySQL).Columns
var _ func(context.Context, Queryer, any, redlock.Token, ...any) error = (*new(MySQL)).Get
var _ func(context.Context, Queryer, any, redlock.Token, ...any) error = (*new(MySQL)).GetForUpdate
var _ func(context.Context, Queryer, any, redlock.Token, ...any) error = (*new(MySQL)).Set
var _ func(string) *File = NewFile
var _ func(redis.Scripter, string) *Redis = NewRedis
var _ func(int) *Value[int] = NewValue[int]
var _ Queryer
var _ func(context.Context, string, ...any) (sql.Result, error) = (*new(Queryer)).ExecContext
var _ func(context.Context, string, ...any) *sql.Row = (*new(Queryer)).QueryRowContext
var _ Redis
var _ func(context.Context, redlock.Token) (string, bool, error) = (*new(Redis)).Get
var _ func(context.Context, redlock.Token, string) error = (*new(Redis)).Set
var _ func(*http.Response) error = Refused
var _ func(http.Handler) http.Handler = Require
var _ SQL
var _ string = new(SQL).Table
var _ string = new(SQL).Key
var _ string = new(SQL).Mark
var _ []string = new(SQL).Columns
var _ func(context.Context, Queryer, any, redlock.Token, ...any) error = (*new(SQL)).Get
var _ func(context.Context, Queryer, any, redlock.Token, ...any) error = (*new(SQL)).GetForUpdate
var _ func() string = (*new(SQL)).ReadStatement
var _ func(context.Context, Queryer, any, redlock.Token, ...any) error = (*new(SQL)).Set
var _ func() string = (*new(SQL)).WriteStatement
var _ func(*http.Request, redlock.Token) = SetHeader
var _ StaleError
var _ redlock.Token = new(StaleError).Token
var _ redlock.Token = new(StaleError).Seen
var _ func() string = (*new(StaleError)).Error
var _ func() error = (*new(StaleError)).Unwrap
var _ func(context.Context) (redlock.Token, bool) = TokenFrom
var _ Transport
var _ http.RoundTripper = new(Transport).Base
var _ func(*http.Request) (*http.Response, error) = (*new(Transport)).RoundTrip
var _ Value[int]
var _ func(redlock.Token) (int, error) = (*new(Value[int])).Read
var _ func(redlock.Token, int) error = (*new(Value[int])).Write
var _ func(context.Context, redlock.Token) context.Context = WithToken
