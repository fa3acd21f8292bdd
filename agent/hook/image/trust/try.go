package trust

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/agent/systemd/tools"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/exitcause"
	"github.com/clusterd/clusterd/unit/run"
)

// NewTrier returns a function that has nsrun verify the images that the containers of units run or
// mount. The signatures that it fetches stay, so the units' next starts need no image registry.
func NewTrier(nsrun string, containers *store.Dir) calls.TrustTrier {
	return func(ctx context.Context, rules []run.TrustRule) (refused []api.RefusedUnit, err error) {
		in, err := json.Marshal(rules)
		if err != nil {
			return nil, err
		}
		out, err := verify(ctx, nsrun, in, "--try-rules")
		if err != nil {
			return nil, err
		}
		var byHolder map[string]string
		if err := json.Unmarshal(out, &byHolder); err != nil {
			return nil, fmt.Errorf("read the answer of nsrun verify: %w", err)
		}
		all, err := containers.List()
		if err != nil {
			return nil, err
		}
		units := map[string]unit.Name{}
		for _, c := range all {
			if c.Live != nil {
				units[c.ID] = unit.Name(c.Unit)
			}
		}
		for holder, why := range byHolder {
			if id, _, _ := strings.Cut(holder, "."); units[id] != "" { // ID.1 holds a mounted image
				refused = append(refused, api.RefusedUnit{Unit: units[id], Why: why})
			}
		}
		return refused, nil
	}
}

// Verify has nsrun verify the signatures of an image that is on this machine.
func (h *Hook) Verify(ctx context.Context, ref string) error {
	_, err := verify(ctx, h.nsrun, nil, "--signatures", ref)
	return err
}

// verify runs nsrun verify in a service of its own, because the daemon may not write to the image store.
func verify(ctx context.Context, nsrun string, stdin []byte, args ...string) ([]byte, error) {
	service := tools.Service{Prefix: "clusterd-verify-", Description: "Verification of signatures of images",
		Flags: []string{"--uid=0", "--setenv=" + exitcause.Request}}
	cmd := service.Command(ctx, append([]string{nsrun, "verify"}, args...)...)
	var stderr bytes.Buffer
	cmd.Stdin, cmd.Stderr, cmd.WaitDelay = bytes.NewReader(stdin), &stderr, time.Second
	out, err := cmd.Output()
	switch {
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case err != nil:
		err = fmt.Errorf("run nsrun verify: %w: %s", err, strings.TrimSpace(stderr.String()))
		return nil, exitcause.Read(cmd.ProcessState.ExitCode(), err)
	}
	return out, nil
}
