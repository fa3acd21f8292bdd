package pull

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/exitcause"
)

// Verifier verifies the signatures of an image that is on this machine.
type Verifier func(ctx context.Context, ref string) error

// Precheck verifies the signatures of the images that [Hook] does not pull: those of docker run and
// of Pull=never. A refusal then comes before the running version stops. It fails only where the
// start itself would be refused, and leaves every other error to the start.
type Precheck struct {
	hook.Nop
	agent   hook.Agent
	pull    Puller
	verify  Verifier
	inspect func(ref string) imageState
}

// NewPrecheck returns the hook.
func NewPrecheck(env hook.Env, pull Puller, verify Verifier) *Precheck {
	return &Precheck{agent: env.Agent, pull: pull, verify: verify, inspect: inspect}
}

type imageState struct{ needsSignature, here, verified bool }

func inspect(ref string) imageState {
	policy, err := image.PolicyInForce(image.SettingsFile(image.PolicyFile), image.Dir)
	if err != nil {
		return imageState{}
	}
	if required, _ := policy.Requirements(ref); len(required) == 0 {
		return imageState{}
	}
	store, err := image.Open(image.Dir)
	if err != nil {
		return imageState{}
	}
	_, err = store.Resolve(ref)
	return imageState{needsSignature: true, here: err == nil, verified: !store.NeedsVerdict(ref)}
}

// Needs asks for the check before a start.
func (h *Precheck) Needs(u hook.Unit) (n hook.Needs) {
	if len(ownImages(u)) > 0 {
		n.Steps = []hook.Step{{Name: "check the images of " + string(u.Name), When: hook.BeforeStart, Reason: "they may need signatures"}}
	}
	return n
}

// ownImages are the images that a unit gets by itself.
func ownImages(u hook.Unit) []string {
	if u.File == nil || !u.File.CallsRuntime() {
		return nil
	}
	all := slices.Compact(slices.Sorted(slices.Values(u.File.Images(u.Name))))
	return slices.DeleteFunc(all, func(ref string) bool { return slices.Contains(u.Images, ref) })
}

// Do returns the first refusal.
func (h *Precheck) Do(ctx context.Context, _ hook.Step, u hook.Unit) error {
	for _, ref := range ownImages(u) {
		if err := h.check(ctx, u, ref); isRefusal(err) {
			return err
		}
	}
	return ctx.Err()
}

// isRefusal reports whether nsrun has refused an image for the lack of a signature.
func isRefusal(err error) bool {
	cause := exitcause.Of(err)
	return cause == exitcause.Unsigned || cause == exitcause.SignaturesUnreachable
}

// check does for an image what the unit's commands will do.
func (h *Precheck) check(ctx context.Context, u hook.Unit, ref string) error {
	state, use := h.inspect(ref), useOf(u, ref)
	if !state.needsSignature || !use.required || use.unpredictable {
		return nil
	}
	env, policies := environment(u.Name, u.File), u.File.RunFlags("pull")
	mustPull := use.mustPull || !state.here && !slices.Contains(policies, "never")
	if mustPull || use.pulls {
		progress := func(line string) { h.agent.ShowProgress(ctx, u.Name, registry.PullReason(ref, line)) }
		_, err := h.pull(ctx, ref, true, env, progress)
		h.agent.ShowProgress(ctx, u.Name, registry.Reason{})
		if err == nil {
			return nil
		}
		if mustPull || !state.verified {
			return fmt.Errorf("image %s: %w", ref, err)
		}
	}
	if !state.here || state.verified {
		return nil
	}
	err := h.verify(ctx, ref)
	hasOwnAccess := pullEnvironment(nil, env) != ""
	if hasOwnAccess && exitcause.Of(err) == exitcause.SignaturesUnreachable {
		return nil // the unit's login or proxy may get them
	}
	return err
}

// imageUse is what a unit's commands do with an image.
type imageUse struct {
	required      bool // the unit fails without it
	pulls         bool // a command pulls it, even if it is here
	mustPull      bool // and the unit fails if that does
	unpredictable bool // the unit has another user's images, logs in, or makes images
}

func useOf(u hook.Unit, ref string) (use imageUse) {
	user, _ := u.File.Last("Service", "User")
	use.unpredictable = !slices.Contains([]string{"", "root", "0"}, user.Text)
	for _, key := range []string{"ExecStartPre", "ExecStart", "ExecStartPost"} {
		for _, v := range u.File.Values("Service", key) {
			prefixes, words, _ := unit.SplitCommand(v.Text) // a malformed command names no image
			at := slices.IndexFunc(words, func(word string) bool {
				expanded, _ := u.Name.Expand(word)
				return expanded == ref
			})
			if key == "ExecStartPre" && slices.ContainsFunc(strings.Fields(v.Text), providesImages) {
				use.unpredictable = true
			}
			if at < 0 {
				continue
			}
			before := strings.Join(words[:at], " ") + " "
			pulls := strings.Contains(before, " pull ") || strings.Contains(strings.ReplaceAll(before, "=", " "), " --pull always ")
			use.pulls = use.pulls || pulls
			if key == "ExecStart" || !strings.Contains(prefixes, "-") {
				use.required, use.mustPull = true, use.mustPull || pulls
			}
		}
	}
	return use
}

func providesImages(word string) bool {
	return slices.Contains([]string{"login", "load", "tag", "import", "build"}, strings.Trim(word, `"';`))
}
