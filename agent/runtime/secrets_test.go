package runtime

import (
	"slices"
	"strings"
	"testing"
)

func TestSecretArguments(t *testing.T) {
	values := SecretValues{"{{secret.A}}=hunter2", "{{secret.B}}={{secret.A}}", "KEY=hunter2-key", "{{secret.N}}=1"}
	if got := values.Fill("{{secret.A}} {{secret.B}} KEY {{secret.KEY}}"); got != "hunter2 {{secret.A}} KEY {{secret.KEY}}" {
		t.Errorf("filled: %s", got)
	}
	if got := values.variables(); !slices.Equal(got, []string{"KEY=hunter2-key"}) {
		t.Errorf("exported: %q", got)
	}
	if got := values.hide("1 hunter2 hunter2-key hunte", true); got != "1 {{secret.A}} {{secret.KEY}} {{secret.KEY}}" {
		t.Errorf("hidden: %s", got)
	}

	var lost Joined
	lost.Details.SecretFiles = []string{"{{secret.A}}=/run/a"}
	if _, err := MakeExec(ExecSpec{Argv: []string{"check"}}, lost); err != nil {
		t.Errorf("a command that doesn't need the lost secret: %v", err)
	}
	_, err := MakeExec(ExecSpec{Argv: []string{"check", "-p{{secret.A}}"}}, lost)
	if err == nil || !strings.Contains(err.Error(), "/run/a") {
		t.Errorf("a command that needs the lost secret: %v", err)
	}
}
