package server

import (
	"context"
	"net/http"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
)

// certificatesMax is how many certificates of one person are listed.
const certificatesMax = 20

// noteOperator adds a certificate made by clusterd operator to the list.
func (s *Server) noteOperator(c *Control, w http.ResponseWriter, r *http.Request) error {
	made, err := read[api.OperatorMade](r)
	if err != nil {
		return err
	}
	cert, err := pki.ParseCertificate(made.Certificate)
	if err != nil {
		return api.BadRequest("note operator: %v", err)
	}
	if s.Credentials == nil {
		return api.Conflict("note operator: this clusterd has no certificate to check it with")
	}
	id, err := s.Credentials.Verify(cert)
	if err != nil || !id.Role.IsPerson() {
		return api.BadRequest("note operator: the certificate is not that of a person who operates this cluster")
	}
	who := callerOf(r.Context())
	if err := c.noteCertificate(r.Context(), Caller{ID: id, Cert: cert}, who.ID.Name); err != nil {
		return err
	}
	tell(r.Context(), "operator", id.Name, "gets", id.Role, "until", cert.NotAfter.UTC().Format(time.RFC3339))
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// noteCertificate writes down that a person has a certificate.
func (c *Control) noteCertificate(ctx context.Context, who Caller, madeBy string) error {
	_, err := c.retry(ctx, func(view registry.View) ([]registry.Guard, []registry.Op, error) {
		return planCertificate(view, who, madeBy)
	})
	return err
}

func SerialOf(who Caller) string { return who.Cert.SerialNumber.Text(16) }

// IsListed says whether a person's certificate is in the list.
func IsListed(record *registry.Operator, who Caller) bool {
	return slices.ContainsFunc(record.GetCertificates(), func(c *registry.OperatorCertificate) bool { return c.GetSerial() == SerialOf(who) })
}

func planCertificate(view registry.View, who Caller, madeBy string) ([]registry.Guard, []registry.Op, error) {
	record, guard, err := Record(view, who.ID.Name)
	if err != nil || IsListed(record, who) {
		return nil, nil, err
	}
	record.Certificates = append(record.Certificates, &registry.OperatorCertificate{
		Serial: SerialOf(who), Role: string(who.ID.Role), MadeBy: madeBy,
		IssuedUnixMs: pki.IssuedAt(who.Cert).UnixMilli(), ExpiresUnixMs: who.Cert.NotAfter.UnixMilli(),
	})
	slices.SortStableFunc(record.Certificates, func(a, b *registry.OperatorCertificate) int { return int(b.IssuedUnixMs - a.IssuedUnixMs) })
	record.Certificates = record.Certificates[:min(len(record.Certificates), certificatesMax)]
	return []registry.Guard{guard}, []registry.Op{{Key: guard.Key, Value: registry.Encode(record)}}, nil
}

// Record is a person's record, to be changed, with the guard of that change.
func Record(view registry.View, name string) (*registry.Operator, registry.Guard, error) {
	key := registry.OperatorKey(name)
	rec, there := view.Get(key)
	guard := registry.Guard{Key: key, Modified: rec.Modified}
	if !there {
		return &registry.Operator{}, guard, nil
	}
	old, err := registry.Decode[registry.Operator](rec)
	if err != nil {
		return nil, guard, err
	}
	return proto.CloneOf(old), guard, nil
}

func (s *Server) revokeOperator(c *Control, w http.ResponseWriter, r *http.Request) error {
	name, who := r.PathValue("operator"), callerOf(r.Context())
	if err := (pki.Identity{Cluster: s.Cluster, Role: pki.Viewer, Name: name}).Check(); err != nil {
		return api.BadRequest("revoke operator: %v", err)
	}
	var done revocation
	if _, err := c.retry(r.Context(), func(view registry.View) (guards []registry.Guard, ops []registry.Op, err error) {
		done, guards, ops, err = PlanRevocation(view, name, who.ID.Name, api.ReasonOf(r.Header), s.Now())
		return guards, ops, err
	}); err != nil {
		return err
	}
	tell(r.Context(), "operator", name)
	s.learnRevoked(pki.Revoked{name: done.until})
	return answer(w, api.Revocation{Ended: done.ended})
}

// revocation is the result of planning a revocation.
type revocation struct {
	until time.Time
	ended int
}

// PlanRevocation ends the rights from a person's certificates. It also ends the tokens
// that the person made, because they let machines in.
func PlanRevocation(view registry.View, name, who, why string, now time.Time) (done revocation, guards []registry.Guard, ops []registry.Op, err error) {
	record, guard, err := Record(view, name)
	if err != nil {
		return done, nil, nil, err
	}
	done.until = now
	for _, cert := range record.GetCertificates() {
		issued := time.UnixMilli(cert.GetIssuedUnixMs())
		if cert.GetIssuedUnixMs() > record.GetRevokedUnixMs() && now.Before(time.UnixMilli(cert.GetExpiresUnixMs())) {
			done.ended++
		}
		if issued.After(done.until) { // by a machine whose clock is ahead
			done.until = issued
		}
	}
	record.RevokedUnixMs, record.RevokedBy, record.RevokedWhy = done.until.UnixMilli(), who, why
	ops = []registry.Op{{Key: guard.Key, Value: registry.Encode(record)}}
	for rec := range view.Range(registry.Prefix(registry.TokensPrefix)) {
		if token, err := registry.Decode[registry.Token](rec); err == nil && token.GetWho() == name {
			ops = append(ops, registry.Op{Delete: registry.Single(rec.Key)})
		}
	}
	return done, []registry.Guard{guard}, ops, nil
}
