package operators

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/accesscalls"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
)

// serialDigitsMin is the shortest prefix that selects a certificate.
const serialDigitsMin = 4

// SerialKey names a certificate in a [pki.Revoked] of single certificates. The time there is its expiry.
func SerialKey(name, serial string) string { return name + "/" + serial }

// RevokedAlone returns the person's certificates that were revoked one by one, by [SerialKey].
func RevokedAlone(name string, record *registry.Operator) pki.Revoked {
	all := pki.Revoked{}
	for _, cert := range record.GetCertificates() {
		if cert.GetRevokedUnixMs() != 0 {
			all[SerialKey(name, cert.GetSerial())] = time.UnixMilli(cert.GetExpiresUnixMs())
		}
	}
	return all
}

func (h handlers) revokeCertificate(r *handler.Request, _ api.None) (*accesscalls.Revoked, error) {
	name := r.PathValue("operator")
	if err := (pki.Identity{Cluster: h.Cluster, Role: pki.Viewer, Name: name}).Check(); err != nil {
		return nil, api.BadRequest("revoke certificate: %v", err)
	}
	var done accesscalls.Revoked
	var revoked pki.Revoked
	_, err := h.Update(r.Context(), func(p *status.Snapshot) ([]registry.Precondition, []registry.Op, error) {
		record, precondition, err := Record(p.View, name)
		if err != nil {
			return nil, nil, err
		}
		cert, err := findSerial(record, name, r.PathValue("serial"))
		if err != nil {
			return nil, nil, err
		}
		done = accesscalls.Revoked{Serial: cert.Serial, Left: countValid(record, h.Now())}
		revoked = RevokedAlone(name, record)
		if record.IsRevoked(cert) {
			done.Notes = []string{"it was revoked already"}
			return nil, nil, nil
		}
		cert.RevokedUnixMs = h.Now().UnixMilli()
		cert.RevokedBy = r.Caller.ID.Name
		cert.RevokedWhy = calls.ReasonOf(r.Header)
		done.Left = countValid(record, h.Now())
		revoked = RevokedAlone(name, record)
		write := []registry.Op{{Key: precondition.Key, Value: registry.Encode(record)}}
		return []registry.Precondition{precondition}, append(write, endTokens(p.View, name)...), nil
	})
	if err != nil {
		return nil, err
	}
	r.Audit.Add("operator", name, "serial", done.Serial)
	h.revoked.Serials(revoked)
	return &done, nil
}

func countValid(record *registry.Operator, now time.Time) (valid int) {
	for _, cert := range record.GetCertificates() {
		if record.IsValid(cert, now) {
			valid++
		}
	}
	return valid
}

// findSerial returns the certificate whose serial number begins with text, which may also be written as
// openssl prints it.
func findSerial(record *registry.Operator, name, text string) (*registry.OperatorCertificate, error) {
	prefix := strings.TrimLeft(strings.ToLower(strings.ReplaceAll(text, ":", "")), "0")
	if len(prefix) < serialDigitsMin || strings.Trim(prefix, "0123456789abcdef") != "" {
		return nil, api.BadRequest("%.60q is not a serial number; give at least %d of its hexadecimal digits, from clusterctl operator list --output wide",
			text, serialDigitsMin)
	}
	var found []*registry.OperatorCertificate
	for _, cert := range record.GetCertificates() {
		if strings.HasPrefix(cert.GetSerial(), prefix) {
			found = append(found, cert)
		}
	}
	switch len(found) {
	case 0:
		return nil, api.NotFound("%s has no listed certificate with the serial number %s; see clusterctl operator list --output wide, or revoke all certificates of %[1]s, without --serial",
			name, text)
	case 1:
		return found[0], nil
	}
	return nil, api.BadRequest("%d serial numbers of %s begin with %s; give more digits", len(found), name, text)
}

// PlanLostRevocation writes the revocation of a certificate again, after a restore has taken it from the
// registry. The record may lack the certificate, too. Without operations, the registry has the revocation.
func PlanLostRevocation(
	view registry.View, serialKey string, expires, now time.Time,
) ([]registry.Precondition, []registry.Op, error) {
	name, serial, _ := strings.Cut(serialKey, "/")
	record, precondition, err := Record(view, name)
	if err != nil {
		return nil, nil, err
	}
	cert := Certificate(record, serial)
	if cert.GetRevokedUnixMs() != 0 {
		return nil, nil, nil
	}
	if cert == nil {
		cert = &registry.OperatorCertificate{Serial: serial, ExpiresUnixMs: expires.UnixMilli()}
		record.Certificates = append(record.Certificates, cert)
	}
	cert.RevokedUnixMs = now.UnixMilli()
	cert.RevokedWhy = RestoredWhy
	return []registry.Precondition{precondition}, []registry.Op{{Key: precondition.Key, Value: registry.Encode(record)}},
		nil
}

// RestoredWhy is the reason of a revocation that a machine has written again.
const RestoredWhy = "known to a machine from before the cluster store was restored"

// Certificate returns the person's certificate with a serial number; nil if it is not listed.
func Certificate(record *registry.Operator, serial string) *registry.OperatorCertificate {
	for _, cert := range record.GetCertificates() {
		if cert.GetSerial() == serial {
			return cert
		}
	}
	return nil
}

// prune sorts a person's certificates, newest first, and drops the oldest of those beyond the limits. One
// that was revoked alone stays until it expires, since its entry is what makes machines refuse it.
func prune(record *registry.Operator, now time.Time) {
	slices.SortStableFunc(record.Certificates, func(a, b *registry.OperatorCertificate) int {
		return cmp.Compare(b.IssuedUnixMs, a.IssuedUnixMs)
	})
	var kept []*registry.OperatorCertificate
	for _, cert := range record.Certificates {
		isRefused := cert.RevokedUnixMs != 0 && !cert.IsExpired(now)
		isNeeded := isRefused || record.IsValid(cert, now) && len(kept) < validMax
		if isNeeded || len(kept) < certificatesMax {
			kept = append(kept, cert)
		}
	}
	record.Certificates = kept
}
