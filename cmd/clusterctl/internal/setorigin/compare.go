package setorigin

import (
	"cmp"
	"context"
	"fmt"

	"github.com/clusterd/clusterd/registry/api"
)

// Recorded returns the origin of a set; zero if it is not known. A release without an
// origin leaves the set that of the release before it.
func Recorded(set api.Set) api.SetOrigin {
	for _, r := range set.Releases {
		wasDropped := r.NotBegun && !r.UnderWay()
		wentBack := r.State == api.ReleaseRolledBack || r.State == api.ReleaseRollingBack
		if r.Origin != nil && !wasDropped && !wentBack {
			return *r.Origin
		}
	}
	return api.SetOrigin{}
}

// Differs reports whether the checkout is known to be another place than a recorded origin.
func (c Checkout) Differs(ctx context.Context, recorded api.SetOrigin) bool {
	here := c.Origin
	switch {
	case here.Path == "" || recorded.Path == "":
		return false
	case here.Path != recorded.Path:
		return true
	case isSameRemote(here.Remote, recorded.Remote):
		return false
	case c.hasCommit(ctx, recorded.Commit): // the repository was renamed, forked, or cloned from a clone
		return false
	case isOnServer(here.Remote) && isOnServer(recorded.Remote): // even if both began from one template
		return true
	}
	return here.Root != "" && recorded.Root != "" && here.Root != recorded.Root
}

// Completed returns the origin to record for a checkout that does not differ from the recorded one.
// It keeps the facts that this checkout lacks, so that a shallow clone or an archive weakens no later check.
func (c Checkout) Completed(recorded api.SetOrigin) api.SetOrigin {
	o := c.Origin
	if o.Remote == "" || isOnServer(recorded.Remote) && !isOnServer(o.Remote) {
		o.Remote = recorded.Remote
	}
	o.Path = cmp.Or(o.Path, recorded.Path)
	o.Commit = cmp.Or(o.Commit, recorded.Commit)
	o.Root = cmp.Or(o.Root, recorded.Root)
	return o
}

// Describe names a known origin in a message.
func Describe(o api.SetOrigin) string {
	repository := "a repository without a remote"
	switch {
	case o.Remote != "":
		repository = o.Remote
	case o.Root != "":
		repository = fmt.Sprintf("the repository with the first commit %.7s", o.Root)
	}
	if o.Path == "." {
		return repository
	}
	return o.Path + " in " + repository
}
