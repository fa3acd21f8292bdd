package replica

import (
	"strings"

	"github.com/clusterd/clusterd/agent/volume/replica"
	"github.com/clusterd/clusterd/registry"
)

const socketStopped = "clusterd-copies.socket is stopped; restart clusterd on that machine"

// overLast returns a report as the registry is to have it. That of a broken pool is only added to
// the last one, from which an election learns whether the machine has data, and who was in sync.
func overLast(report, last []byte) []byte {
	now, _ := registry.Decode[registry.DatasetCopy](registry.Record{Value: report})
	if now.GetBroken() == "" || last == nil {
		return report
	}
	r, err := registry.Decode[registry.DatasetCopy](registry.Record{Value: last})
	if err != nil {
		return report
	}
	r.Broken, r.BrokenTerm, r.Problem = now.Broken, now.BrokenTerm, now.Problem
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
		reports[name] = replica.Report{Record: registry.Encode(&registry.DatasetCopy{Problem: why})}
	}
	for key, value := range has {
		if r, err := registry.Decode[registry.DatasetCopy](registry.Record{Value: value}); err == nil {
			r.Problem = why
			value = registry.Encode(r)
		}
		reports[strings.TrimPrefix(key, registry.CopyReportsOf(h.env.Machine))] = replica.Report{Record: value}
	}
	return reports
}
