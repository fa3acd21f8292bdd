package server

import (
	"bytes"
	"testing"

	"github.com/clusterd/clusterd/functional/testutil/golden"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/secret"
	"github.com/clusterd/clusterd/unit/container/envfile"
)

func (r *rig) setSecretOf(name string, size int) error {
	_, err := r.client.SetSecret(r.ctx, name, api.SecretText{Text: bytes.Repeat([]byte("x"), size)})
	return err
}

func wantRefusal(t *testing.T, err error, want string) {
	t.Helper()
	if want == "" && err != nil || want != "" && (api.ExitCode(err) != api.ExitUsage || !golden.Matches(t, err, want)) {
		t.Fatalf("got %v, want %q", err, want)
	}
}

func TestSecretsOfAUnitFitSystemdsLimit(t *testing.T) {
	r := newRig(t)
	const text = "[Service]\nExecStart=/bin/true\nLoadCredential=a\nLoadCredential=b\nLoadCredential=c\n"
	for _, name := range []string{"a", "b", "c"} {
		wantRefusal(t, r.setSecretOf(name, 400_000), "")
	}
	_, err := r.client.Apply(r.ctx, launching("web.service", text))
	wantRefusal(t, err, "too-large web.service 1200003")
	_, err = r.client.DryRunApply(r.ctx, launching("web.service", text))
	wantRefusal(t, err, "dry-run a 390")
	_, err = r.as(pki.Viewer, "vera").DryRunApply(r.ctx, launching("web.service", text))
	wantRefusal(t, err, "") // a viewer learns nothing about secrets

	room := secret.TotalMax - 800_003
	wantRefusal(t, r.setSecretOf("c", room), "")
	r.mustSubmit(text, api.TargetLaunched, "web.service")
	wantRefusal(t, r.setSecretOf("c", room+1), "one-byte-more web.service 1048577")
	if got := r.unit("web.service").GetSecrets()["c"]; got != 2 {
		t.Errorf("the unit has revision %d after the refusal, want 2", got)
	}

	// A stored unit that is above the limit can be stopped, but not started.
	u := r.unit("web.service")
	u.Secrets["c"] = 1
	r.put(registry.UnitKey("web.service"), u)
	for _, row := range []struct{ target, want string }{{api.TargetLoaded, ""}, {api.TargetLaunched, "start web.service 1200003"}, {api.TargetGone, ""}} {
		_, err = r.client.Apply(r.ctx, api.Apply{Changes: []api.Change{{Name: "web.service", Target: row.target}}})
		wantRefusal(t, err, row.want)
	}
}

func TestSecretVariableFitsTheKernelsLimit(t *testing.T) {
	for _, lines := range []string{"Secret=pw,type=env,target=PW\n", "Secret=pw\nSecret=pw,type=env,target=PW\n"} {
		r := newRig(t)
		text, room := "[Container]\nImage=busybox\n"+lines, envfile.VariableMax-len("PW=\x00")
		wantRefusal(t, r.setSecretOf("pw", room+1), "")
		_, err := r.client.Apply(r.ctx, launching("web.service", text))
		wantRefusal(t, err, "submit 131068 PW")
		wantRefusal(t, r.setSecretOf("pw", room), "")
		r.mustSubmit(text, api.TargetLaunched, "web.service")
		wantRefusal(t, r.setSecretOf("pw", room+1), "set type=env")
	}
}
