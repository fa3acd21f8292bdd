package status

import (
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/expiry"
	"github.com/clusterd/clusterd/registry/feature"
)

// withCertificate adds the end of a machine's certificate to the explanation of its state, if it is near.
func (p *Snapshot) withCertificate(why string, r *registry.Machine) string {
	cert := expiry.OfMachine(r.GetFacts())
	switch {
	case !cert.IsDue(p.Now):
		return why
	case cert.IsExpired(p.Now) && why == noLease: // which is then only the effect
		return cert.End(p.Now)
	}
	return strings.TrimPrefix(why+"; "+cert.End(p.Now), "; ")
}

// revocationGaps says that a machine accepts a certificate that was revoked alone. That happens when
// an older machine joins after the revocation, or a machine is downgraded.
func (p *Snapshot) revocationGaps(r *registry.Machine) []api.ProtectionGap {
	if r.GetSoftware() == "" || feature.SingleRevocations.On(r) {
		return nil
	}
	for name, rec := range registry.Under[string](p.View, registry.OperatorsPrefix) {
		person, _ := registry.Decode[registry.Operator](rec) // one that can't be read has no certificates
		for _, cert := range person.GetCertificates() {
			if cert.RevokedUnixMs > person.RevokedUnixMs && !cert.IsExpired(p.Now) {
				return []api.ProtectionGap{{Kind: "revocation",
					What: "accepts a revoked certificate of " + name + ", because its clusterd is too old",
					Fix:  "upgrade its clusterd, or revoke the whole name: clusterctl operator revoke " + name}}
			}
		}
	}
	return nil
}
