package operators

import (
	"context"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/accesscalls"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/policy/ownership"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/answers"
)

// Of one person, the newest certificatesMax certificates are listed, and valid ones up to validMax.
const (
	certificatesMax = 20
	validMax        = 1000
)

// Listeners are told of a revocation before the caller is.
type Listeners struct {
	Names   func(pki.Revoked)
	Serials func(pki.Revoked) // by [SerialKey]
}

type handlers struct {
	*control.Env
	*control.Writer
	credentials *pki.Credentials
	revoked     Listeners
}

// Routes are the calls about people's certificates, which are checked with this machine's
// credentials.
func Routes(e *control.Env, w *control.Writer, credentials *pki.Credentials, revoked Listeners) []handler.Route {
	h := handlers{e, w, credentials, revoked}
	return []handler.Route{
		handler.StatusQuery(e, rpc.Of(api.OperatorsCall), answers.Operators),
		handler.Action(rpc.Of(api.NoteOperatorCall), h.noteOperator),
		handler.JSON(rpc.Of(api.RevokeOperatorCall), h.revokeOperator),
		handler.JSON(accesscalls.RevokeCall, h.revokeCertificate),
	}
}

// noteOperator adds a certificate made by clusterd operator to the list.
func (h handlers) noteOperator(r *handler.Request, made api.OperatorMade) error {
	cert, err := pki.ParseCertificate(made.Certificate)
	if err != nil {
		return api.BadRequest("note operator: %v", err)
	}
	if h.credentials == nil {
		return api.Conflict("note operator: this clusterd has no certificate to check it with")
	}
	id, err := h.credentials.Verify(cert)
	if err != nil || !id.Role.IsPerson() {
		return api.BadRequest("note operator: the certificate is not that of a person who operates this cluster")
	}
	who := r.Caller
	if err := List(r.Context(), h.Writer, control.Caller{ID: id, Cert: cert}, who.ID.Name); err != nil {
		return err
	}
	r.Audit.Add("operator", id.Name, "gets", id.Role, "until", cert.NotAfter.UTC().Format(time.RFC3339))
	if sets := pki.SetsOf(cert); sets != nil {
		r.Audit.Changes[0] = append(r.Audit.Changes[0], "sets", strings.Join(sets, ","))
	}
	return nil
}

// List writes down that a person has a certificate.
func List(ctx context.Context, w *control.Writer, who control.Caller, madeBy string) error {
	_, err := w.Update(ctx, func(p *status.Snapshot) ([]registry.Precondition, []registry.Op, error) {
		return planCertificate(p.View, who, madeBy, p.Now)
	})
	return err
}

// SerialOf is the serial number of a person's certificate, as it is listed.
func SerialOf(who control.Caller) string { return who.Cert.SerialNumber.Text(16) }

// IsListed says whether a person's certificate is in the list.
func IsListed(record *registry.Operator, who control.Caller) bool {
	return Certificate(record, SerialOf(who)) != nil
}

func planCertificate(
	view registry.View, who control.Caller, madeBy string, now time.Time,
) ([]registry.Precondition, []registry.Op, error) {
	record, precondition, err := Record(view, who.ID.Name)
	if err != nil || IsListed(record, who) {
		return nil, nil, err
	}
	record.Certificates = append(record.Certificates, &registry.OperatorCertificate{
		Serial: SerialOf(who), Role: string(who.ID.Role), MadeBy: madeBy, Sets: pki.SetsOf(who.Cert),
		AuthorityKeyId: pki.IssuerID(who.Cert),
		IssuedUnixMs:   pki.IssuedAt(who.Cert).UnixMilli(), ExpiresUnixMs: who.Cert.NotAfter.UnixMilli(),
	})
	prune(record, now)
	preconditions, ops, err := ownership.Defaults(view, pki.SetsOf(who.Cert))
	return append(preconditions, precondition),
		append(ops, registry.Op{Key: precondition.Key, Value: registry.Encode(record)}), err
}

// Record is a person's record, to be changed, with the guard of that change.
func Record(view registry.View, name string) (*registry.Operator, registry.Precondition, error) {
	key := registry.OperatorKey(name)
	rec, there := view.Get(key)
	precondition := registry.Precondition{Key: key, Modified: rec.Modified}
	if !there {
		return &registry.Operator{}, precondition, nil
	}
	record, err := registry.Decode[registry.Operator](rec)
	return record, precondition, err
}

func (h handlers) revokeOperator(r *handler.Request, _ api.None) (*api.Revocation, error) {
	name, who := r.PathValue("operator"), r.Caller
	if err := (pki.Identity{Cluster: h.Cluster, Role: pki.Viewer, Name: name}).Check(); err != nil {
		return nil, api.BadRequest("revoke operator: %v", err)
	}
	var done Revocation
	if _, err := h.Update(r.Context(), func(p *status.Snapshot) (preconditions []registry.Precondition, ops []registry.Op,
		err error) {
		done, preconditions, ops, err = PlanRevocation(p.View, name, who.ID.Name, calls.ReasonOf(r.Header), h.Now())
		return preconditions, ops, err
	}); err != nil {
		return nil, err
	}
	r.Audit.Add("operator", name)
	h.revoked.Names(pki.Revoked{name: done.until})
	return &api.Revocation{Ended: done.ended}, nil
}

// Revocation is the result of planning a revocation.
type Revocation struct {
	until time.Time
	ended int
}

// PlanRevocation ends the rights from a person's certificates. It also ends the tokens
// that the person made, because they let machines in.
func PlanRevocation(view registry.View, name, who, why string, now time.Time) (done Revocation, preconditions []registry.Precondition, ops []registry.Op, err error) {
	record, precondition, err := Record(view, name)
	if err != nil {
		return done, nil, nil, err
	}
	done.until = now
	for _, cert := range record.GetCertificates() {
		issued := time.UnixMilli(cert.GetIssuedUnixMs())
		if record.IsValid(cert, now) {
			done.ended++
		}
		if issued.After(done.until) { // by a machine whose clock is ahead
			done.until = issued
		}
	}
	record.RevokedUnixMs, record.RevokedBy, record.RevokedWhy = done.until.UnixMilli(), who, why
	ops = []registry.Op{{Key: precondition.Key, Value: registry.Encode(record)}}
	return done, []registry.Precondition{precondition}, append(ops, endTokens(view, name)...), nil
}

// endTokens deletes the join tokens that a person has made, with whichever certificate.
func endTokens(view registry.View, name string) (ops []registry.Op) {
	for rec := range view.Range(registry.Prefix(registry.TokensPrefix)) {
		if token, err := registry.Decode[registry.Token](rec); err == nil && token.GetWho() == name {
			ops = append(ops, registry.Op{Delete: registry.Single(rec.Key)})
		}
	}
	return ops
}
