package sshmux

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/testutil/needs"
	"github.com/clusterd/clusterd/registry/api"
)

// In place of a login, the real ssh writes the settings that it would use.
func TestSettingsForInteractiveLoginsAreIgnored(t *testing.T) {
	ssh := needs.Program(t, "ssh", "openssh-client")
	for _, config := range []string{
		"",
		"RemoteCommand tmux attach\nRequestTTY yes",
		"LocalForward 8080 localhost:80\nExitOnForwardFailure yes",
	} {
		program := filepath.Join(t.TempDir(), "ssh")
		must(t, os.WriteFile(program+".config", []byte(config+"\n"), 0o600))
		must(t, os.WriteFile(program, []byte("#!/bin/sh\n"+ssh+` -G -F "$0.config" "$@" >"$0.used" 2>&1 && cat "$0.used"`), 0o700))
		tunnel := Through(api.SSHCommand{program, "-T", "--", "m1.test", "clusterctl dial-stdio"}, false)
		_ = tunnel.Open(t.Context()) // no clusterd answers
		tunnel.Close()
		used, err := os.ReadFile(program + ".used")
		must(t, err)
		if !strings.Contains(string(used), "connecttimeout 30") || strings.Contains(string(used), "localforward") {
			t.Errorf("%q: ssh says %.60q", config, used)
		}
	}
}
