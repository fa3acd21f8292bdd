package volumes

import (
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/agent/hook"
)

// checkExternal refuses a start that would create an external volume. Placement chooses a machine that
// has the volume, but it may have been deleted since. names are the unit's volumes.
func (h *Hook) checkExternal(u hook.Unit, names []string) error {
	if len(names) == 0 {
		return nil
	}
	options, _ := u.File.Options(u.Name) // a unit with wrong options doesn't start
	external := options.ExternalVolumes()
	if len(external) == 0 {
		return nil
	}
	list, _ := h.here.List() // without a place for volumes there are none
	for _, name := range external {
		isHere := slices.ContainsFunc(list, func(v Volume) bool { return v.Name == name })
		if !isHere && slices.Contains(names, name) {
			const format = "the external volume %s does not exist on this machine; to bring its data: " +
				"clusterctl volume import %[1]s FILE.tar --machine MACHINE; to start empty, remove ExternalVolume= or external: true"
			return fmt.Errorf(format, name)
		}
	}
	return nil
}
