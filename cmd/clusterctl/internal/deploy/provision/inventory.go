package provision

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/unitfile"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/appcalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// Inventory has the cluster's secrets and volumes. It tells what a unit that is not submitted yet
// would lack, and where its data is.
type Inventory struct {
	secrets    []api.Secret
	volumes    []api.Volume
	isDeployer func() bool
}

// ReadInventory asks the cluster. A cluster that has neither secrets nor volumes reports none.
func ReadInventory(ctx context.Context, client *api.Client) (Inventory, error) {
	secrets, err := client.Secrets(ctx)
	if err != nil {
		return Inventory{}, err
	}
	volumes, err := client.Volumes(ctx)
	return Inventory{secrets.Secrets, volumes.Volumes, sync.OnceValue(func() bool { return isDeployer(ctx, client) })}, err
}

// AssumeSecret counts a secret as set, because the same command would store it.
func (inv *Inventory) AssumeSecret(name string) {
	inv.secrets = append(inv.secrets, api.Secret{Name: name})
}

// isDeployer is false if the cluster doesn't tell, or if the caller's applications have no grant and no volume.
func isDeployer(ctx context.Context, client *api.Client) bool {
	list, err := rpc.Do(ctx, client, appcalls.ListGrantsCall, api.None{})
	if err != nil || len(list.Grants) == 0 {
		return false
	}
	set, err := api.SetCall.At(list.Grants[0].Set).Do(ctx, client, api.None{})
	return err == nil && set.ForDeployer
}

// hides says that a secret is for a unit's backups, and that the caller can neither see nor set it.
func (inv Inventory) hides(d unitfile.Source, secret string) bool {
	l, err := container.Load(d.Name, d.Text)
	return err == nil && l.File.OnlyForBackup(d.Name) == secret && inv.isDeployer()
}

// Warnings says what a unit names that isn't set, and where its data is.
func (inv Inventory) Warnings(d unitfile.Source) []string {
	l, err := container.Load(d.Name, d.Text)
	if err != nil {
		return nil // reported elsewhere
	}
	said := inv.UnsetSecrets(d)
	for _, name := range l.File.Volumes(d.Name) {
		for _, v := range inv.volumes {
			if v.Name == name && slices.Contains(v.Units, d.Name) {
				said = append(said, fmt.Sprintf("%s: its data (%s, %s) is on %s, and it stays there", d.File, name, phrase.Size(v.Bytes), v.Hostname))
			}
		}
	}
	return said
}

// UnsetSecrets says which secrets a unit names that nobody has set.
func (inv Inventory) UnsetSecrets(d unitfile.Source) (said []string) {
	for _, name := range d.Secrets() {
		if !slices.ContainsFunc(inv.secrets, func(s api.Secret) bool { return s.Name == name }) && !inv.hides(d, name) {
			said = append(said, fmt.Sprintf("%s: it uses the secret %s, which is not set; unless its machine has it in /etc/credstore: clusterctl secret set %s%s", d.File, name, name, inv.withoutPrefix(d.Name, name)))
		}
	}
	return said
}

// withoutPrefix points out a secret that was set without the prefix that apply --as has given to
// a unit and its secrets; empty if there is none.
func (inv Inventory) withoutPrefix(of unit.Name, name string) string {
	for _, s := range inv.secrets {
		if prefix, ok := strings.CutSuffix(name, "-"+s.Name); ok && strings.HasPrefix(string(of), prefix+"-") {
			return fmt.Sprintf(" (%s is another secret: the name needs the prefix %s-)", s.Name, prefix)
		}
	}
	return ""
}
