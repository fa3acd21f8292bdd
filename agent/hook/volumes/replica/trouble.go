package replica

import (
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/volume/replica"
	"github.com/clusterd/clusterd/registry"
)

const socketStopped = "clusterd-copies.socket is stopped; restart clusterd on that machine"

// overLast returns a report as the registry is to have it. That of a broken or hung pool is only
// added to the last one, from which an election learns whether the machine has data, and who was in sync.
func overLast(report, last []byte) []byte {
	now, _ := registry.Decode[registry.DatasetReplica](registry.Record{Value: report})
	isSound := now.GetBroken() == "" && !now.HasHungDisk()
	if isSound || last == nil {
		return report
	}
	r, err := registry.Decode[registry.DatasetReplica](registry.Record{Value: last})
	if err != nil {
		return report
	}
	r.Broken, r.BrokenTerm, r.Problem = now.Broken, now.BrokenTerm, now.Problem
	r.Stall = now.Stall
	r.HearsPrimary = now.HearsPrimary
	return registry.Encode(r)
}

// withoutService returns the registry's reports, by their keys, with the reason why they stay as they are.
func (h *Hook) withoutService(has map[string][]byte) replica.Reports {
	h.mu.Lock()
	defer h.mu.Unlock()
	reports, why := replica.Reports{}, replica.Unit+" does not answer; see its journal on that machine"
	if h.noSocket.Load() {
		why = socketStopped
	}
	for name := range h.orders {
		reports[name] = replica.Report{Record: registry.Encode(&registry.DatasetReplica{Problem: why})}
	}
	for key, value := range has {
		if r, err := registry.Decode[registry.DatasetReplica](registry.Record{Value: value}); err == nil {
			r.Problem = why
			r.Stall = h.outage.stall()
			value = registry.Encode(r)
		}
		reports[strings.TrimPrefix(key, registry.ReplicaReportsOf(h.env.Machine))] = replica.Report{Record: value}
	}
	return reports
}

// outage is a row of connections to the service that have ended, with no report in between. A service
// that only takes long for its first report keeps its connection.
type outage struct{ first, last time.Time }

// isStall says that restarts have not helped.
func (o outage) isStall() bool { return o.last.Sub(o.first) >= registry.StallReportAfter }

func (o outage) stall() *registry.Stall {
	if !o.isStall() {
		return nil
	}
	return &registry.Stall{Cause: registry.StallCause_STALL_SERVICE}
}

func (h *Hook) noteLostService() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.outage.last = time.Now()
	if h.outage.first.IsZero() {
		h.outage.first = h.outage.last
	}
	if h.outage.isStall() {
		hook.Signal(h.toRegistry)
	}
}
