package server

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/server/route"
)

// refuseRemoved is the check, before every route, that the caller is not a machine which was
// removed from the cluster and still holds its certificate.
func (s *Server) refuseRemoved(ctx context.Context, who route.Caller) error {
	if !who.IsMachine() {
		return nil
	}
	m := registry.MachineID(who.ID.Name)
	if c := s.control.Load(); c != nil && c.Copy.Revision() > 0 {
		if _, marked := c.Copy.Get(registry.RemovedKey(m)); !marked {
			return nil
		}
		return c.env.RefuseRemoved(ctx, m) // the copy may not know yet that it has joined again
	}
	s.rights.mu.Lock()
	defer s.rights.mu.Unlock()
	if s.rights.removed.Has(who.ID.Name, who.Cert) {
		return route.RemovedError(m)
	}
	return nil
}

// learnRemoved reads which machines were removed, and ends their calls. The view of an
// ordinary machine has only the copies under registry.FormerKey. Older release: it
// doesn't delete these when a machine joins again, so they count only for certificates
// from before the removal.
func (s *Server) learnRemoved(view registry.View) {
	if view.Revision() == 0 {
		return // not read yet: what was saved still holds
	}
	removed := pki.Revoked{}
	for rec := range view.Range(registry.Prefix(registry.FormerPrefix)) {
		mark, err := registry.Decode[registry.Removed](rec)
		if err != nil {
			s.Log.Error("the record of a removed machine can't be read", "error", err)
			continue
		}
		removed[strings.TrimPrefix(rec.Key, registry.FormerPrefix)] = time.UnixMilli(mark.GetRemovedUnixMs())
	}
	s.rights.mu.Lock()
	defer s.rights.mu.Unlock()
	if !maps.EqualFunc(removed, s.rights.removed, time.Time.Equal) && s.Keep.Path != "" {
		if err := s.Keep.WriteRemoved(s.Cluster, removed); err != nil {
			s.Log.Warn("the list of removed machines was not saved; after a restart without the registry they are not refused", "error", err)
		}
	}
	s.rights.removed = removed
	for call := range s.rights.calls {
		if !call.who.IsMachine() {
			continue
		}
		m := registry.MachineID(call.who.ID.Name)
		if _, marked := view.Get(registry.RemovedKey(m)); marked || removed.Has(call.who.ID.Name, call.who.Cert) {
			call.cutOff(route.RemovedError(m))
		}
	}
}

// copyRemovals writes the copies under registry.FormerKey that are missing, and returns whether
// none is left to write. Older release: it leaves them out when it removes a machine.
func (s *Server) copyRemovals(ctx context.Context, c *binding, view registry.View) bool {
	for mark := range view.Range(registry.Prefix(registry.SettingsPrefix)) {
		m, _, _ := registry.CutMachineUnit(strings.TrimPrefix(mark.Key, registry.SettingsPrefix))
		if mark.Key != registry.RemovedKey(m) {
			continue
		}
		former, there := view.Get(registry.FormerKey(m))
		if there && bytes.Equal(former.Value, mark.Value) {
			continue
		}
		_, err := c.Commit(ctx,
			[]registry.Guard{{Key: mark.Key, Modified: mark.Modified}, {Key: registry.FormerKey(m), Modified: former.Modified}},
			[]registry.Op{{Key: registry.FormerKey(m), Value: mark.Value, Lease: mark.Lease}})
		if err != nil && !errors.Is(err, registry.ErrGuard) { // a failed guard is a change, which brings us here again
			s.Log.Warn("ordinary machines are not told yet that a machine was removed", "machine", m, "error", err)
			return false
		}
	}
	return true
}
