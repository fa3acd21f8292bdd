package replica

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// joins says that one of a unit's volumes is to join a dataset once no container has it.
func (d demand) joins(o *registry.Dataset) bool {
	return slices.ContainsFunc(d.volumes, func(volume string) bool { return slices.Contains(o.Joining, volume) })
}

func (h *Hook) awaitsJoin(d demand) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, o := range h.orders {
		if d.joins(o) {
			return true
		}
	}
	return false
}

// announceStart has the service try to stage a unit's joining volumes.
func (h *Hook) announceStart(d demand) {
	h.endStart(d.unit)
	if h.awaitsJoin(d) {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.nextAttempt()
	}
}

// nextAttempt needs the lock. The clock keeps the number apart from those of an earlier clusterd.
func (h *Hook) nextAttempt() {
	h.attempt = max(h.attempt+1, time.Now().UnixNano())
	hook.Signal(h.toService)
}

// endStart notes that a unit has its container by now, or will get none.
func (h *Hook) endStart(u unit.Name) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if d := h.users[u]; d.starting {
		d.starting = false
		h.users[u] = d
		hook.Signal(h.toService)
	}
}

// starting returns those of some volumes with which a unit is starting. The lock is held.
func (h *Hook) starting(volumes []string) []string {
	return slices.DeleteFunc(slices.Clone(volumes), func(volume string) bool {
		for _, d := range h.users {
			if d.starting && slices.Contains(d.volumes, volume) {
				return false
			}
		}
		return true
	})
}

// isJoining says that the service is staging a unit's volumes, or has done so. The lock is held.
func (h *Hook) isJoining(d demand, name string, o *registry.Dataset) bool {
	report := h.reports[name]
	r, _ := registry.Decode[registry.DatasetReplica](registry.Record{Value: report.Record}) // one that can't be read counts as none
	tried := report.Attempt == h.attempt
	return d.joins(o) && !tried || slices.ContainsFunc(d.volumes, func(volume string) bool { return slices.Contains(r.GetStaged(), volume) })
}

// withoutErasures keeps a restored order from deleting data that has got the same name since the
// backup. It returns nil if nothing is left of the order.
func withoutErasures(o *registry.Dataset, epoch uint64) *registry.Dataset {
	switch {
	case o.Term.GetEpoch() >= epoch:
		return o
	case len(o.Volumes) == 0:
		return nil
	}
	o = proto.CloneOf(o)
	o.Erased, o.Joining = nil, nil
	return o
}

// mayStayPlain returns the volumes of an order's group with which units may start outside the pool.
func mayStayPlain(o *registry.Dataset) []string {
	if o.Unwanted {
		return slices.Concat(o.Outside, o.Volumes)
	}
	return o.Outside
}

// needsOrder says that a unit must not start with a volume as a plain directory.
func (d demand) needsOrder(volume string, plain []string) bool {
	pooled := slices.Contains(d.pooled, volume)
	if d.copies && (pooled || len(d.pooled) == 0) {
		return true
	}
	return pooled && !slices.Contains(plain, volume)
}

func firstVolume(o *registry.Dataset) string {
	return cmp.Or(slices.Concat(o.Volumes, o.Joining)...)
}
