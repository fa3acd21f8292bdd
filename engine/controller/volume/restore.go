package volume

import (
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// offerRestore tells placement how a dataset comes back from its backups. One unit stands for all,
// because volumes that are lost together are restored together.
func (ds *Controller) offerRestore(d *registry.Dataset) {
	if d.GetBackup() == nil || d.LastBackup() == 0 {
		return
	}
	users := slices.DeleteFunc(slices.Concat(d.Units, d.Users), func(name string) bool { return unit.MakesVolume(unit.Name(name)) })
	if len(users) == 0 {
		return
	}
	for _, volume := range slices.Concat(d.Volumes, d.Portable) {
		ds.Cluster.OfferRestore(volume, "clusterctl restore "+phrase.ShellWord(strings.TrimSuffix(users[0], ".service")))
	}
}
