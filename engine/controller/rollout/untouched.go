package rollout

import (
	"bytes"
	"maps"

	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

// keepsRunning says that an instance has taken a unit's new version without a restart.
func (ro *Controller) keepsRunning(u *state.Unit, a state.Assignment) bool {
	before := u.Record.Rollout.GetBefore()
	keptText := a.File != u.Record.File && ro.Files.Alike(before.GetFile(), u.Record.File) // see textFor in package assign
	if registry.SameExtras(before, u.Record) {
		return keptText
	}
	sameText := keptText || before.GetFile() == u.Record.File
	restarted := u.Record.RestartGeneration == u.Record.Generation
	return sameText && !restarted && ro.onlyBackupSecretChanged(u, before)
}

func (ro *Controller) onlyBackupSecretChanged(u *state.Unit, before *registry.UnitVersion) bool {
	text := ro.Records.Text(unit.Hash(u.Record.File))
	sameImages := len(u.Record.Images) == 0 || maps.Equal(before.GetImages(), u.Record.Images)
	if !sameImages || !bytes.Contains(text, []byte("Backup")) { // which spares the parsing of most files
		return false
	}
	loaded, err := container.Load(u.Name, text)
	return err == nil && unit.SameOwnSecrets(loaded.File, u.Name, before.GetSecrets(), u.Record.Secrets)
}
