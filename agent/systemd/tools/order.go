package tools

import (
	"context"
	"fmt"
	"io"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// Order makes systemctl(1) do something with a unit, writes what it says to w, and returns
// its exit code.
func (t *Runner) Order(ctx context.Context, u unit.Name, o api.Order, w io.Writer) (exit int, err error) {
	if err := o.Check(); err != nil {
		return 0, err
	}
	args := []string{o.Verb, "--no-pager"}
	for _, p := range o.Properties {
		args = append(args, "--property="+p)
	}
	if o.Signal != "" {
		args = append(args, "--signal="+o.Signal)
	}
	if o.Whom != "" {
		args = append(args, "--kill-who="+o.Whom) // newer versions accept this, too
	}
	args = append(args, "--", string(u))
	for _, other := range o.Also {
		args = append(args, string(other))
	}
	exit, err = Run(ctx, w, "systemctl", args...)
	if err != nil && exit == 0 {
		return 1, fmt.Errorf("%s %s: %w", o.Verb, u, err)
	}
	return exit, nil
}
