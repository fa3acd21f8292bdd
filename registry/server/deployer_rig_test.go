package server

import (
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
)

// deployer is a client with the certificate of the deployer "ci" for some sets.
func (r *rig) deployer(sets ...string) *api.Client {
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
