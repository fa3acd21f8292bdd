package pull

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
	"github.com/clusterd/clusterd/unit/lib/exitcause"
)

type silentAgent struct{ hook.Agent }

func (silentAgent) ShowProgress(context.Context, unit.Name, registry.Reason) {}

func TestPrecheckRefusesOnlyWhatTheStartWouldRefuse(t *testing.T) {
	const (
		run   = "[Service]\nExecStart=/usr/bin/docker run --rm app:%i\n"
		never = "[Container]\nImage=app:1\nPull=never\n"
		login = "Environment=REGISTRY_AUTH_FILE=/etc/app.json\n"
	)
	var (
		absent   = imageState{needsSignature: true}
		here     = imageState{needsSignature: true, here: true}
		verified = imageState{needsSignature: true, here: true, verified: true}
		unsigned = exitcause.Unsigned.Mark(errors.New("refused"))
		unasked  = exitcause.SignaturesUnreachable.Mark(errors.New("refused"))
		down     = errors.New("connection refused")
	)
	for _, c := range []struct {
		name, text string
		state      imageState
		answer     error
		want       string
	}{
		{"no rule", run, imageState{}, unsigned, ""},
		{"no container", "[Service]\nExecStart=/bin/true\n", absent, unsigned, ""},
		{"the other hook pulls it", "[Container]\nImage=app:1\n", absent, unsigned, ""},
		{"new and signed", run, absent, nil, "pull"},
		{"new and unsigned", run, absent, unsigned, "pull refused"},
		{"the registry is down", run, absent, down, "pull"},
		{"here and signed", run, here, nil, "verify"},
		{"here and unsigned", run, here, unsigned, "verify refused"},
		{"verified before", run, verified, unsigned, ""},
		{"never pulled, and missing", never, absent, unsigned, ""},
		{"never pulled, and unsigned", never, here, unsigned, "verify refused"},
		{"no registry has it", never, here, unasked, "verify refused"},
		{"only the unit can ask", run + login, here, unasked, "verify"},
		{"its own login would not help", run + login, here, unsigned, "verify refused"},
		{"always pulled", strings.Replace(run, "--rm", "--pull=always", 1), verified, unsigned, "pull refused"},
		{"always pulled, in two words", strings.Replace(run, "--rm", "--pull always", 1), verified, unsigned, "pull refused"},
		{"pull is the program's argument", strings.Replace(run, "%i", "%i git pull x", 1), verified, unsigned, ""},
		{"pulled first", run + "ExecStartPre=/usr/bin/docker pull app:1\n", verified, unsigned, "pull refused"},
		{"an optional pull leaves the good image", run + "ExecStartPre=-/usr/bin/docker pull app:1\n", verified, unsigned, "pull"},
		{"an optional pull brings the good image", run + "ExecStartPre=-/usr/bin/docker pull app:1\n", here, nil, "pull"},
		{"an optional container", "[Service]\nExecStartPre=-/usr/bin/docker run app:1\nExecStart=/bin/true\n", absent, unsigned, ""},
		{"loaded first", run + "ExecStartPre=/usr/bin/docker load -i /srv/app.tar\n", here, unsigned, ""},
		{"a login in a shell", run + "ExecStartPre=/bin/sh -c 'cat /pw | docker login'\n", here, unasked, ""},
		{"another user's images", run + "User=app\n", here, unsigned, ""},
	} {
		loaded, err := container.Load("web@1.service", []byte(c.text))
		if err != nil {
			t.Fatalf("%s: %v", c.name, err)
		}
		var got []string
		h := &Precheck{
			agent:   silentAgent{},
			inspect: func(string) imageState { return c.state },
			pull: func(context.Context, string, bool, []string, func(string)) (string, error) {
				got = append(got, "pull")
				return "", c.answer
			},
			verify: func(context.Context, string) error {
				got = append(got, "verify")
				return c.answer
			},
		}
		u := hook.Unit{Name: "web@1.service", Loaded: *loaded}
		for _, step := range h.Needs(u).Steps {
			if h.Do(t.Context(), step, u) != nil && step.When == hook.BeforeStart {
				got = append(got, "refused")
			}
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: got %v, want %q", c.name, got, c.want)
		}
	}
}
