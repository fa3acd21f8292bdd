package server

import (
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/policy/ownership"
)

// deployer is a client with the certificate of the deployer "ci" for some sets.
func (r *rig) deployer(sets ...string) *api.Client {
	r.t.Helper()
	r.withoutDefaults(sets)
	return r.firstDeployer(sets...)
}

// withoutDefaults leaves the grants of some sets to the test: only a set's first deployer brings defaults.
func (r *rig) withoutDefaults(sets []string) {
	must(r.t, r.cache.Fresh(r.ctx))
	for _, set := range sets {
		if ownership.AwaitsDefaults(r.cache.View(), set) {
			expired := &registry.OperatorCertificate{Role: "deployer", IssuedUnixMs: 1, Sets: []string{set}}
			r.put(registry.OperatorKey("former-"+set),
				&registry.Operator{Certificates: []*registry.OperatorCertificate{expired}})
		}
	}
	must(r.t, r.cache.Fresh(r.ctx))
}

func (r *rig) firstDeployer(sets ...string) *api.Client {
	r.t.Helper()
	return r.dial("https://"+r.tcp, r.deployerCredentials(sets...).ClientTLS())
}

func (r *rig) deployerCredentials(sets ...string) *pki.Credentials {
	r.t.Helper()
	cert, key, err := r.authority.NewDeployerCertificate(testCluster, "ci", sets, time.Now(), time.Now().Add(pki.Validity))
	must(r.t, err)
	credentials, err := pki.NewCredentials(r.authority.CertificatePEM(), cert, key)
	must(r.t, err)
	return credentials
}
