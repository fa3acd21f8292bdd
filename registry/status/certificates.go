package status

import (
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status/expiry"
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
