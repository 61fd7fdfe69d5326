package names

import (
	"context"
	"time"

	. "github.com/quorumlock/quorumlock/redlock/diagnosis"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

var _ Admission
var _ *Config = new(Admission).Config
var _ context.Context = new(Admission).Lifetime
var _ func(int, MasterHealth) = new(Admission).Admitted
var _ func(int, Finding) = new(Admission).Unfit
var _ func(context.Context, []*transport.Redis, time.Duration) Health = (*new(Admission)).Start
var _ Config
var _ int = new(Config).Quorum
var _ time.Duration = new(Config).TTL
var _ bool = new(Config).Strict
var _ []string = new(Config).Keys
var _ func(time.Duration) error = new(Config).Rejoining
var _ func(context.Context, []*transport.Redis, *Config) Health = Examine
var _ Finding
var _ FindingCode = new(Finding).Code
var _ error = new(Finding).Err
var _ func() string = (*new(Finding)).Error
var _ func() error = (*new(Finding)).Unwrap

const _ = FindingCertificate
const _ = FindingClock
const _ = FindingClusterMode
const _ = FindingClusterNode

var _ FindingCode
var _ func() bool = (*new(FindingCode)).FaultsList
var _ func() Severity = (*new(FindingCode)).Severity

const _ = FindingCopiedMarker
const _ = FindingEvenNumber
const _ = FindingEviction
const _ = FindingExpectsNoTLS
const _ = FindingExpectsTLS
const _ = FindingFewRights
const _ = FindingLateSync
const _ = FindingLoading
const _ = FindingLogin
const _ = FindingMissingRights
const _ = FindingNoAnswer
const _ = FindingNoChannels
const _ = FindingNoConfig
const _ = FindingNoInfo
const _ = FindingNoPersistence
const _ = FindingNoRewriteSync
const _ = FindingNoRunID
const _ = FindingNoScripts
const _ = FindingNoSpare
const _ = FindingNotStrict
const _ = FindingOldVersion
const _ = FindingOtherList
const _ = FindingOutOfMemory
const _ = FindingRefused
const _ = FindingRefusesWrites
const _ = FindingRejoining
const _ = FindingReplica
const _ = FindingRestarted
const _ = FindingSameServer
const _ = FindingSeveralServers
const _ = FindingUnknownHost
const _ = FindingUnmarked
const _ = FindingUnreachable
const _ = FindingUntriedRights

var _ Health
var _ []MasterHealth = new(Health).Masters
var _ []Finding = new(Health).Findings
var _ List
var _ func(int, string) bool = (*new(List)).Fits
var _ func(int, string, string) *Finding = (*new(List)).Misfit
var _ func(context.Context, Health, int, []string) *Finding = (*new(List)).Search
var _ func(*[20]byte, int) = (*new(List)).Stamp
var _ func(context.Context, int, []string, time.Duration) *Finding = (*new(List)).Watch
var _ func(string) string = MarkerID
var _ MasterHealth
var _ string = new(MasterHealth).Node
var _ bool = new(MasterHealth).Reachable
var _ string = new(MasterHealth).Version
var _ string = new(MasterHealth).RunID
var _ string = new(MasterHealth).Role
var _ string = new(MasterHealth).MaxmemoryPolicy
var _ string = new(MasterHealth).AppendOnly
var _ string = new(MasterHealth).AppendFsync
var _ time.Duration = new(MasterHealth).ClockOffset
var _ time.Duration = new(MasterHealth).RoundTrip
var _ time.Duration = new(MasterHealth).Uptime
var _ []Finding = new(MasterHealth).Findings
var _ []error = new(MasterHealth).Errors
var _ []string = new(MasterHealth).Warnings
var _ string = new(MasterHealth).Marker
var _ func([]*transport.Redis) *List = NewList
var _ func(string) int = QuorumOf
var _ Severity

const _ = Unavailable
const _ = Unfit
const _ = Warning
