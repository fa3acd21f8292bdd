package server

import (
	"context"
	"errors"
	"maps"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/server/operators"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/expiry"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	// cutOffWait is how long a call has to finish its answer when its caller loses all rights.
	cutOffWait = 250 * time.Millisecond
	// rightsPause is the least time between two looks at who was revoked.
	rightsPause = 100 * time.Millisecond
	// rightsAgain is how soon to retry writing to the registry what only this machine knows.
	rightsAgain = time.Minute
	// noteWait is how long the first call with a certificate may wait until the certificate
	// is listed.
	noteWait = time.Second
)

// rights knows whose certificates were revoked, which machines were removed, and which
// calls are being made with a certificate.
type rights struct {
	mu      sync.Mutex
	revoked pki.Revoked
	serials pki.Revoked // revoked alone, by operators.SerialKey
	removed pki.Revoked // by machine id, see registry.FormerKey
	calls   map[*openCall]bool
	noted   map[string]time.Time // when listing a certificate was last tried, by serial
}

// loadRevoked loads what this machine knew when it last stopped.
func (s *Server) loadRevoked() error {
	s.rights = rights{revoked: pki.Revoked{}, calls: map[*openCall]bool{}, noted: map[string]time.Time{}}
	if s.Keep.Path == "" {
		return nil
	}
	kept, err := s.Keep.ReadRevoked(pki.RevokedNames, s.Cluster)
	maps.Copy(s.rights.revoked, kept)
	if err == nil {
		s.rights.removed, err = s.Keep.ReadRevoked(pki.RemovedMachines, s.Cluster)
	}
	if err == nil {
		s.rights.serials, err = s.Keep.ReadRevoked(revokedSerialsFile, s.Cluster)
	}
	return err
}

// openCall is a call that isn't answered yet.
type openCall struct {
	who    control.Caller
	conn   net.Conn
	cancel context.CancelCauseFunc
	expiry *time.Timer // nil for a machine's own call
	cut    *time.Timer // nil unless the caller has lost all rights
}

// cutOff ends a call. A streaming call says why. A call that is waiting for its caller
// does not end that way, so its connection is closed.
func (c *openCall) cutOff(why error) {
	c.cancel(why)
	if c.cut == nil && c.conn != nil {
		c.cut = time.AfterFunc(cutOffWait, func() { c.conn.Close() })
	}
}

// trackCall starts a call, unless its caller's certificate was revoked or has expired. The
// request it returns ends when the caller's rights do; call done after the call. A machine's calls
// end only when it is removed.
func (s *Server) trackCall(r *http.Request, who control.Caller) (_ *http.Request, done func(), err error) {
	personal := who.ID.Role.IsPerson()
	if who.Cert == nil || !personal && !who.IsMachine() {
		return r, func() {}, nil
	}
	g := &s.rights
	g.mu.Lock()
	defer g.mu.Unlock()
	left := who.Cert.NotAfter.Sub(s.Now())
	switch {
	case personal && g.refuses(who):
		return r, nil, revokedError(who)
	case personal && left <= 0:
		return r, nil, expiredError(who)
	}
	ctx, cancel := context.WithCancelCause(r.Context())
	call := &openCall{who: who, conn: connOf(ctx), cancel: cancel}
	if personal {
		call.expiry = time.AfterFunc(left, func() {
			g.mu.Lock()
			defer g.mu.Unlock()
			if g.calls[call] {
				call.cutOff(expiredError(who))
			}
		})
	}
	g.calls[call] = true
	return r.WithContext(ctx), func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		delete(g.calls, call)
		for _, timer := range []*time.Timer{call.expiry, call.cut} {
			if timer != nil {
				timer.Stop()
			}
		}
		cancel(nil)
	}, nil
}

func revokedError(who control.Caller) error {
	return api.Refused("refused: the certificate of %s was revoked; ask an admin of the cluster for another one", who.ID.Name)
}

func expiredError(who control.Caller) error {
	after := who.Cert.NotAfter.Add(time.Second) // a timer may end the call at the very moment
	if p, isPerson := expiry.OfCertificate(who.Cert); isPerson {
		return api.Refused("refused: %s", p.Message(after))
	}
	machine := expiry.Machine{Expires: who.Cert.NotAfter, IsWorker: who.ID.Worker}
	return api.Refused("refused: %s", machine.OwnMessage(after))
}

// LearnOperators reads whose certificates were revoked from the registry, or from a
// part of it that has the operators, and ends their calls. A machine never forgets a
// revocation, whatever happens to the registry. It also learns which machines were removed.
func (s *Server) LearnOperators(view registry.View) {
	known := pki.Revoked{}
	serials := pki.Revoked{}
	for rec := range view.Range(registry.Prefix(registry.OperatorsPrefix)) {
		record, err := registry.Decode[registry.Operator](rec)
		if err != nil {
			s.Log.Error("an operator's record can't be read", "error", err)
			continue
		}
		name := strings.TrimPrefix(rec.Key, registry.OperatorsPrefix)
		if at := record.GetRevokedUnixMs(); at != 0 {
			known[name] = time.UnixMilli(at)
		}
		maps.Copy(serials, operators.RevokedAlone(name, record))
	}
	s.learnRevoked(known)
	s.learnSerials(serials)
	s.learnRemoved(view)
}

func (s *Server) learnRevoked(known pki.Revoked) {
	g := &s.rights
	g.mu.Lock()
	defer g.mu.Unlock()
	news := false
	for name, until := range known {
		if until.After(g.revoked[name]) {
			g.revoked[name], news = until, true
		}
	}
	if !news {
		return
	}
	g.cutOffRevoked()
	if s.Keep.Path == "" {
		return
	}
	if err := s.Keep.WriteRevoked(pki.RevokedNames, s.Cluster, g.revoked); err != nil {
		s.Log.Warn("the list of revoked certificates was not saved; after a restart without the cluster store they are valid again", "error", err)
	}
}

// followOperators learns who is revoked until ctx ends. If the registry lacks a
// revocation that this machine knows, because it was restored from a backup, it is
// written again.
func (s *Server) followOperators(ctx context.Context, c *binding) {
	for {
		changed := c.Cache.Changed()
		view := c.Cache.View()
		s.LearnOperators(view)
		var again <-chan time.Time
		if view.Revision() > 0 {
			restored := s.restoreRevocations(ctx, c, view) && s.restoreSerials(ctx, c, view)
			if !restored {
				again = time.After(rightsAgain)
			}
		}
		if !backoff.Sleep(ctx, rightsPause) { // changes come in bursts
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-again:
		}
	}
}

// errViewLags says that a revocation was missing only from this machine's copy of the registry.
var errViewLags = errors.New("the cluster store has the revocation")

// restoreRevocations writes revocations that the registry has lost. It returns whether the registry now
// has all of them.
func (s *Server) restoreRevocations(ctx context.Context, c *binding, view registry.View) bool {
	for name, until := range s.lostRevocations(view) {
		_, err := c.writer.Update(ctx, func(p *status.Snapshot) ([]registry.Precondition, []registry.Op, error) {
			if !lacksRevocation(p.View, name, until) {
				return nil, nil, errViewLags
			}
			_, preconditions, ops, err := operators.PlanRevocation(p.View, name, "", operators.RestoredWhy, until)
			return preconditions, ops, err
		})
		if errors.Is(err, errViewLags) {
			continue
		}
		if err != nil {
			s.Log.Warn("a revocation that the cluster store has lost is not written there yet", "operator", name, "error", err)
			return false
		}
		s.Log.Info("a revocation that the cluster store had lost is written there again", "operator", name, "until", until)
	}
	return true
}

// lostRevocations are the revocations that this machine knows and the registry doesn't.
func (s *Server) lostRevocations(view registry.View) pki.Revoked {
	s.rights.mu.Lock()
	defer s.rights.mu.Unlock()
	lost := pki.Revoked{}
	for name, until := range s.rights.revoked {
		if lacksRevocation(view, name, until) {
			lost[name] = until
		}
	}
	return lost
}

func lacksRevocation(view registry.View, name string, until time.Time) bool {
	record, _, err := operators.Record(view, name)
	return err == nil && record.GetRevokedUnixMs() < until.UnixMilli()
}

// noteFirstUse lists a certificate that was made while the registry didn't answer.
func (s *Server) noteFirstUse(ctx context.Context, c *binding, who control.Caller) {
	if who.Cert == nil || !who.ID.Role.IsPerson() {
		return
	}
	serial := operators.SerialOf(who)
	s.rights.mu.Lock()
	tried := s.rights.noted[serial]
	due := tried.IsZero() || s.Now().Sub(tried) > rightsAgain
	if due {
		s.rights.noted[serial] = s.Now()
	}
	s.rights.mu.Unlock()
	if record, _, err := operators.Record(c.Cache.View(), who.ID.Name); !due || err != nil || operators.IsListed(record, who) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, noteWait)
	defer cancel()
	if err := operators.List(ctx, c.writer, who, ""); err != nil {
		s.Log.Debug("an operator's certificate is not listed yet", "operator", who.ID.Name, "error", err)
	}
}

// refuseRemoved is the check, before every route, that the caller is not a machine which was
// removed from the cluster and still holds its certificate.
func (s *Server) refuseRemoved(ctx context.Context, who control.Caller) error {
	if !who.IsMachine() {
		return nil
	}
	m := registry.MachineID(who.ID.Name)
	if c := s.control.Load(); c != nil && c.Cache.Revision() > 0 {
		if _, marked := c.Cache.Get(registry.RemovedKey(m)); !marked {
			return nil
		}
		return c.writer.RefuseRemoved(ctx, m) // the copy may not know yet that it has joined again
	}
	s.rights.mu.Lock()
	defer s.rights.mu.Unlock()
	if s.rights.removed.Has(who.ID.Name, who.Cert) {
		return control.RemovedError(m)
	}
	return nil
}

// learnRemoved reads which machines were removed, and ends their calls. The view of an
// ordinary machine has only the copies under registry.FormerKey. These count only for
// certificates from before the removal, because the machine may have joined again.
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
		if err := s.Keep.WriteRevoked(pki.RemovedMachines, s.Cluster, removed); err != nil {
			s.Log.Warn("the list of removed machines was not saved; after a restart without the cluster store they are not refused", "error", err)
		}
	}
	s.rights.removed = removed
	for call := range s.rights.calls {
		if !call.who.IsMachine() {
			continue
		}
		m := registry.MachineID(call.who.ID.Name)
		if _, marked := view.Get(registry.RemovedKey(m)); marked || removed.Has(call.who.ID.Name, call.who.Cert) {
			call.cutOff(control.RemovedError(m))
		}
	}
}
