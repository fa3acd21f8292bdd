package etcd

import (
	"time"
	_ "unsafe" // for go:linkname

	_ "go.etcd.io/etcd/server/v3/etcdserver/api/rafthttp" // sets proberInterval before init does
	"go.uber.org/zap/zapcore"
)

// probeEvery is how often a member measures the round trip to each peer. etcd reads the result at
// this interval, for a metric and two warnings; raft doesn't use it. But etcd would measure every
// 4 s, each time with a TLS handshake, which is an eighth of a control machine's CPU time at rest.
const probeEvery = 30 * time.Second

// proberInterval is etcd's own variable, for which it has no setting. If a later etcd lacks it,
// that etcd keeps its pace, and a test fails.
//
//go:linkname proberInterval go.etcd.io/etcd/server/v3/etcdserver/api/rafthttp.proberInterval
var proberInterval time.Duration

var etcdProberInterval = proberInterval

func init() { proberInterval = max(etcdProberInterval, probeEvery) }

// proberCore drops etcd's warning about a peer that has not been probed yet.
type proberCore struct{ zapcore.Core }

func (c proberCore) With(fields []zapcore.Field) zapcore.Core { return proberCore{c.Core.With(fields)} }

func (c proberCore) Check(e zapcore.Entry, ce *zapcore.CheckedEntry) *zapcore.CheckedEntry {
	if e.Message == "prober detected unhealthy status" {
		return ce.AddCore(e, c) // only Write sees the fields
	}
	return c.Core.Check(e, ce)
}

func (c proberCore) Write(e zapcore.Entry, fields []zapcore.Field) error {
	for _, f := range fields {
		if f.Type == zapcore.ErrorType {
			c.Core.Check(e, nil).Write(fields...)
			break
		}
	}
	return nil
}
