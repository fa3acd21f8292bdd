package manual

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/unit/container"
)

const keysBegin = `# Quadlet key reference

This page lists how clusterd handles each key of podman-systemd.unit(5). A few supported keys [behave differently](containers.md#differences-from-podman) than in podman.

To find the keys in your own files that are not fully supported:

` + "```ini" + `
# job.container
[Container]
Image=busybox
Exec=sleep infinity
Retry=3
` + "```" + `

    $ clusterctl verify job.container
    clusterctl: warning: job.container:4: Retry= is left out; …

Other sections, such as ` + "`[Unit]`, `[Service]` and `[Install]`, belong to systemd, and accept all its settings. For `[X-Cluster]`, see [its keys](cluster-keys.md)." + `
`

const keysEnd = `
## What can go wrong

- **A key is rejected.** The error names the line and the alternative. Nothing is changed.
- **A key is ignored.** The unit runs without it, and ` + "`clusterctl verify` and `start`" + ` print a warning. No key is ignored silently.
`

// TestEveryKey checks the page against the keys that exist; -update writes it.
func TestEveryKey(t *testing.T) {
	checkGenerated(t, "quadlet-keys", keysBegin+describedKeys()+keysEnd)
}

// describedKeys has for each section the supported keys, and a table of the others.
func describedKeys() string {
	var text strings.Builder
	keys := container.Keys()
	for len(keys) > 0 {
		section := keys[0].Section
		if keys[0].Name == "" {
			fmt.Fprintf(&text, "\n## [%s]\n\n%s.\n", section, strings.ToUpper(keys[0].Here[:1])+keys[0].Here[1:])
			keys = keys[1:]
			continue
		}
		var taken, order []string
		others := map[string][]string{} // by what is said of them
		for len(keys) > 0 && keys[0].Section == section {
			k := keys[0]
			keys = keys[1:]
			name := "`" + k.Name + "=`"
			if k.Taken {
				taken = append(taken, name)
				continue
			}
			if others[k.Here] == nil {
				order = append(order, k.Here)
			}
			others[k.Here] = append(others[k.Here], name)
		}
		fmt.Fprintf(&text, "\n## [%s]\n\nSupported: %s\n\n| Key | Behavior |\n|---|---|\n", section, strings.Join(taken, " "))
		for _, here := range order {
			fmt.Fprintf(&text, "| %s | %s |\n", strings.Join(others[here], " "), here)
		}
	}
	return text.String()
}
