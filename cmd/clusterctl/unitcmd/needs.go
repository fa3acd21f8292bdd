package unitcmd

import (
	"context"
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/cmd/clusterctl/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/unitfile"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit/container"
)

// needs holds the cluster's secrets and volumes. It is used to say what units that
// aren't submitted yet would lack, or would be bound to.
type needs struct {
	secrets map[string]bool
	volumes []api.Volume
}

// lookUpNeeds asks the cluster. A cluster that has neither secrets nor volumes reports none.
func lookUpNeeds(ctx context.Context, client *api.Client) (needs, error) {
	n := needs{secrets: map[string]bool{}}
	secrets, err := client.Secrets(ctx)
	if err != nil {
		return n, err
	}
	for _, s := range secrets.Secrets {
		n.secrets[s.Name] = true
	}
	volumes, err := client.Volumes(ctx)
	n.volumes = volumes.Volumes
	return n, err
}

// of says what a unit names that isn't set, and where its data is.
func (n needs) of(d unitfile.Source) []string {
	l, err := container.Load(d.Name, d.Local)
	if err != nil {
		return nil // reported elsewhere
	}
	said := n.unset(d)
	for _, name := range l.File.Volumes(d.Name) {
		for _, v := range n.volumes {
			if v.Name == name && slices.Contains(v.Units, d.Name) {
				said = append(said, fmt.Sprintf("%s: its data (%s, %s) is on %s, and it stays there", d.File, name, output.Size(v.Bytes), v.Hostname))
			}
		}
	}
	return said
}

// unset says which secrets a unit names that nobody has set.
func (n needs) unset(d unitfile.Source) (said []string) {
	for _, name := range d.Secrets() {
		if !n.secrets[name] {
			said = append(said, fmt.Sprintf("%s: it uses the secret %s, which is not set; unless its machine has it in /etc/credstore: clusterctl secret set %s", d.File, name, name))
		}
	}
	return said
}
