package machinecmd

import (
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status/expiry"
)

// noteExpired says how machines whose certificates have expired come back. They look dead, but may run.
func noteExpired(p *cli.Program, machines ...api.Machine) {
	for _, m := range machines {
		if cert := expiry.OfMachine(m.Facts); cert.IsExpired(time.Now()) {
			name := m.Called()
			p.Note("clusterctl: note: the certificate of %s has expired, so it can't connect even if it runs; to bring it back: %s", name, cert.Remedy(name))
		}
	}
}
