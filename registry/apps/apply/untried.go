package apply

import (
	"fmt"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status/ingressstatus"
)

// noteUntried warns of a new text for a service that only its socket starts. Only a launched unit gets
// a rolling update, so its first caller would find out that the text is bad.
func (c *checker) noteUntried() {
	for _, s := range c.steps {
		file := fileInForce(s.record)
		if file == "" || s.record.Target == registry.Target_LAUNCHED {
			continue
		}
		before := fileBefore(c.snapshot.View, s.name)
		if before == "" || before == file {
			continue
		}
		if socket := ingressstatus.BackendsOf(c.snapshot).WakerOf(s.name, before); socket != "" {
			const format = "%s: only %s starts it, so the new version is not tried, and not rolled back if it fails; " +
				"for both, first run: clusterctl start %[1]s"
			c.notes = append(c.notes, fmt.Sprintf(format, s.name, socket))
		}
	}
}
