package secrets

import (
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/status"
)

// Login returns the cluster's login for an image registry; empty if it has none.
func Login(p *status.Snapshot, authority *pki.Authority, host string) (string, error) {
	name := registry.LoginSecret(host)
	record := p.Secrets.Record(name)
	if record.GetRevision() == 0 || record.Set != "" { // a set's secret of that name is no login of the cluster
		return "", nil
	}
	box, err := handlers{authority: authority}.box()
	if err != nil {
		return "", err
	}
	text, err := openSecret(p.View, box, name, record.Revision)
	return string(text), err
}
