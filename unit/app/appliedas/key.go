package appliedas

import (
	"github.com/clusterd/clusterd/unit/app/scope"
	"github.com/clusterd/clusterd/unit/option"
)

// Key declares AppliedAs=.
func Key() option.Key[string] {
	return option.New(scope.KeyName, option.OneWord|option.Literal, option.Restarts, "shop-staging",
		"`clusterctl apply --as NAME` adds it: the unit looks up names in that application first. See [staging](../deploy/staging.md).",
		func(_ string, w option.Word) (string, error) { return w.Text, scope.Check(w.Text) })
}
