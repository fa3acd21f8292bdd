package main

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/cmd/clusterd/internal/config"
	"github.com/clusterd/clusterd/functional/testutil/golden"
)

const settingsPage = "../manual/pages/reference/settings.md"

// settingsIntroduction has apostrophes for the page's backquotes.
const settingsIntroduction = `# Settings of clusterd

Each machine reads the section '[Clusterd]' of '/etc/clusterd/clusterd.conf', and the drop-ins in 'clusterd.conf.d/*.conf'. The file is optional. After a change, run 'clusterd --check-config', which prints the effective settings and their sources, and then 'systemctl restart clusterd'. The restart stops no unit.

The syntax is that of systemd, with durations such as '15min'. An empty assignment restores the default, except for 'OperatorCert=' and 'OperatorKey=', where it means no file. Each setting is also a flag and a variable: 'DataDir=' is '--data-dir' and 'CLUSTERD_DATA_DIR'.

| Setting and default | Meaning |
|---|---|
`

// TestPageOfSettings keeps the manual's page equal to the table of settings; -update writes it.
func TestPageOfSettings(t *testing.T) {
	defaults := config.Defaults()
	want := strings.ReplaceAll(settingsIntroduction, "'", "`")
	for _, s := range settings() {
		want += fmt.Sprintf("| `%s=%s` | %s |\n", s.key, s.get(&defaults), s.help)
	}
	if golden.Updating() {
		if err := os.WriteFile(settingsPage, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(settingsPage); err != nil || string(got) != want {
		t.Errorf("the page differs from the settings (%v); write it again: go test ./cmd/clusterd -run %s -update", err, t.Name())
	}
}
