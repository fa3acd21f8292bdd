package identity

import (
	"context"
	"crypto/x509"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/status/expiry"
)

// History is what is known of the earlier certificates of a name.
type History struct {
	Listed []api.Operator // newest first
	// Err says why the list may be incomplete; nil: it is complete.
	Err error
	// Local is the name's certificate in the directory where the next one is written; nil: there is none.
	Local *x509.Certificate
}

// AskHistory asks this machine's clusterd, at socket, for the certificates of o's name, and looks into dir.
func AskHistory(ctx context.Context, socket string, dir pki.Dir, o Operator) (h History) {
	if cert, err := dir.Certificate(o.Name + ".crt"); err == nil {
		id, _ := pki.IdentityOf(cert) // the zero identity is not a person's
		if id.Role.IsPerson() && id.Cluster == o.Cluster && id.Name == o.Name {
			h.Local = cert
		}
	}
	h.Err = askLocal(ctx, socket, func(ctx context.Context, client *api.Client) error {
		client.StartWait = startWait
		client.Starting = func() {}
		known, err := client.Operators(ctx)
		h.Listed = slices.DeleteFunc(known.Operators, func(k api.Operator) bool { return k.Name != o.Name })
		if err == nil && known.Stale > 0 {
			return registry.ErrNoAnswer
		}
		return err
	})
	return h
}

// startWait is how long a clusterd that has just been started may take to answer.
const startWait = 4 * time.Second

// IsNewCluster says whether clusterd has never run here since clusterd init, so that no registry exists yet.
func (id *Identity) IsNewCluster(etcdDir string) bool {
	_, err := os.Stat(etcdDir)
	return id.Bootstrap && len(id.APIs) == 0 && os.IsNotExist(err)
}

// Last returns the certificate whose rights a renewal keeps: the newest that is not revoked, or else the
// newest. It is false if the name has none.
func (h History) Last() (api.Operator, bool) {
	withRole := slices.DeleteFunc(slices.Clone(h.Listed), func(k api.Operator) bool { return k.Role == "" })
	if len(withRole) == 0 && h.Local != nil { // the registry is down, or was restored from before that certificate
		local, _ := expiry.OfCertificate(h.Local)
		if local.Role != pki.Admin { // which only the registry may confirm
			return api.Operator{Name: local.Name, Role: string(local.Role), Sets: local.Sets}, true
		}
	}
	if len(withRole) == 0 {
		return api.Operator{}, false
	}
	i := slices.IndexFunc(withRole, func(k api.Operator) bool { return k.State != api.OperatorRevoked })
	return withRole[max(i, 0)], true
}

// Complete fills in the role and the sets that the command line has left out, and says whether they are
// those of an earlier certificate. A name of which nothing is known gets no role.
func (h History) Complete(o Operator) (_ Operator, isKept bool) {
	last, hasLast := h.Last()
	if o.Role == "" && hasLast {
		o.Role = pki.Role(last.Role)
		isKept = true
	}
	if o.Role == pki.Deployer && len(o.Sets) == 0 && len(last.Sets) > 0 {
		o.Sets = last.Sets
		isKept = true
	}
	return o, isKept
}

// MayReplace says whether the local certificate needs a successor: it ends soon, has ended, was revoked, or is
// from an earlier authority. The advice to renew a certificate must work where it was made.
func (h History) MayReplace(authority pki.Dir, now time.Time) bool {
	cert := h.Local
	if cert == nil {
		return false
	}
	person, _ := expiry.OfCertificate(cert)
	isRevoked := slices.ContainsFunc(h.Listed, func(k api.Operator) bool {
		return k.Serial == cert.SerialNumber.Text(16) && k.State == api.OperatorRevoked
	})
	ca, err := authority.Authority()
	return isRevoked || person.IsDue(now) || err == nil && cert.CheckSignatureFrom(ca.Certificate) != nil
}

// NotBefore is when the next certificate is to be issued: now, but after all revocations, by whatever clock.
func (h History) NotBefore(now time.Time) time.Time {
	for _, k := range h.Listed {
		if next := k.Revoked.Truncate(time.Second).Add(time.Second); next.After(now) {
			now = next
		}
	}
	return now
}

// Notes tell the user how a new certificate relates to the earlier ones.
func (h History) Notes(o Operator, isKept bool, now time.Time) (notes []string) {
	made := expiry.Person{Name: o.Name, Role: o.Role, Sets: o.Sets, Expires: now.Add(o.Lifetime)}
	if isKept {
		notes = append(notes, fmt.Sprintf("%s keeps the rights of its last certificate, %s; the new one %s", o.Name, made.Flags(), made.End(now)))
	}
	valid := slices.DeleteFunc(slices.Clone(h.Listed), func(k api.Operator) bool { return k.State != api.OperatorValid })
	switch len(valid) {
	case 0:
	case 1:
		old := expiry.OfListed(valid[0])
		notes = append(notes, fmt.Sprintf("the earlier certificate, with %s, %s; to end it sooner: clusterctl operator revoke %s --serial %s",
			old.Flags(), old.End(now), o.Name, valid[0].Serial))
	default:
		notes = append(notes, fmt.Sprintf("%d earlier certificates of %s stay valid; see clusterctl operator list", len(valid), o.Name))
	}
	return notes
}
