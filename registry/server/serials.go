package server

import (
	"context"
	"errors"
	"maps"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/server/operators"
	"github.com/clusterd/clusterd/registry/status"
)

// revokedSerialsFile keeps the certificates that were revoked alone, beside [pki.RevokedNames].
const revokedSerialsFile = "revoked-serials.json"

// refuses says whether the caller's certificate was revoked. The caller holds g.mu.
func (g *rights) refuses(who control.Caller) bool {
	_, isRevokedAlone := g.serials[operators.SerialKey(who.ID.Name, operators.SerialOf(who))]
	return isRevokedAlone || g.revoked.Has(who.ID.Name, who.Cert)
}

// cutOffRevoked ends the calls of revoked certificates. The caller holds g.mu.
func (g *rights) cutOffRevoked() {
	for call := range g.calls {
		if call.expiry != nil && g.refuses(call.who) {
			call.cutOff(revokedError(call.who))
		}
	}
}

// learnSerials remembers certificates that were revoked alone, and ends their calls. A certificate is
// forgotten a year after its expiry, so a clock that is briefly ahead makes none valid again.
func (s *Server) learnSerials(known pki.Revoked) {
	g := &s.rights
	g.mu.Lock()
	defer g.mu.Unlock()
	all := pki.Revoked{}
	maps.Copy(all, g.serials)
	maps.Copy(all, known)
	maps.DeleteFunc(all, func(_ string, expires time.Time) bool { return s.Now().Sub(expires) > pki.Validity })
	if maps.EqualFunc(all, g.serials, time.Time.Equal) {
		return
	}
	g.serials = all
	g.cutOffRevoked()
	if s.Keep.Path == "" {
		return
	}
	if err := s.Keep.WriteRevoked(revokedSerialsFile, s.Cluster, all); err != nil {
		s.Log.Warn("the list of revoked certificates was not saved; after a restart without the cluster store they are valid again", "error", err)
	}
}

// restoreSerials is [Server.restoreRevocations] for certificates that were revoked alone.
func (s *Server) restoreSerials(ctx context.Context, c *binding, view registry.View) bool {
	s.rights.mu.Lock()
	known := maps.Clone(s.rights.serials)
	s.rights.mu.Unlock()
	for key, expires := range known {
		if s.Now().After(expires) { // the registry may have dropped it on purpose
			continue
		}
		if _, ops, _ := operators.PlanLostRevocation(view, key, expires, s.Now()); len(ops) == 0 {
			continue // LearnOperators has logged a record that can't be read
		}
		_, err := c.writer.Update(ctx, func(p *status.Snapshot) ([]registry.Precondition, []registry.Op, error) {
			preconditions, ops, err := operators.PlanLostRevocation(p.View, key, expires, s.Now())
			if err == nil && len(ops) == 0 {
				err = errViewLags
			}
			return preconditions, ops, err
		})
		if errors.Is(err, errViewLags) {
			continue
		}
		if err != nil {
			s.Log.Warn("a revocation that the cluster store has lost is not written there yet", "certificate", key, "error", err)
			return false
		}
		s.Log.Info("a revocation that the cluster store had lost is written there again", "certificate", key)
	}
	return true
}
