package apporigin

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"unicode"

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

// Differs reports whether the checkout is another place than the recorded origin of a set. The facts
// of git decide if both have them, and otherwise the directories do.
func (c Checkout) Differs(ctx context.Context, set string, recorded api.SetOrigin) bool {
	here := c.Origin
	switch {
	case here.Path == "" || recorded.Path == "":
	case here.Path != recorded.Path:
		return true
	case isSameRemote(here.Remote, recorded.Remote):
		return false
	case c.hasCommit(ctx, recorded.Commit): // the repository was renamed, forked, or cloned from a clone
		return false
	case isOnServer(here.Remote) && isOnServer(recorded.Remote): // even if both began from one template
		return true
	case here.Root != "" && recorded.Root != "":
		return here.Root != recorded.Root
	}
	return isOtherDirectory(set, here, recorded)
}

// isOtherDirectory tells shop/deploy from blog/deploy, wherever those are. A directory that has neither
// the set's name nor that of the recorded one proves nothing: the user has named the set, as with name:
// in a compose file, and may be in a workspace such as /builds/42.
func isOtherDirectory(set string, here, recorded api.SetOrigin) bool {
	own := directoriesOf(here)
	others := directoriesOf(recorded)
	if len(own) == 0 || len(others) == 0 {
		return false
	}
	if slices.ContainsFunc(own, func(dir string) bool { return slices.Contains(others, dir) }) {
		return false
	}
	name := path.Base(own[0])
	return name == path.Base(others[0]) || lettersOf(name) == lettersOf(set)
}

// directoriesOf returns the last two path elements of an origin: where it was, and where a clone would be.
func directoriesOf(o api.SetOrigin) (dirs []string) {
	if isOnlyFetched(o) && !strings.Contains(o.Path, "/") { // the parent is a workspace, with any name
		return nil
	}
	if o.Directory != "" {
		dirs = append(dirs, o.Directory)
	}
	if cloned := path.Join(o.Remote, o.Path); o.Path != "" && strings.Contains(cloned, "/") {
		dirs = append(dirs, lastTwo(cloned))
	}
	return dirs
}

// isOnlyFetched says that a repository has neither a remote nor its first commit, as after git init and a
// shallow git fetch. Nothing tells which repository it stands for.
func isOnlyFetched(o api.SetOrigin) bool { return o.Commit != "" && o.Remote == "" && o.Root == "" }

func lastTwo(slashed string) string {
	return strings.TrimPrefix(path.Join(path.Base(path.Dir(slashed)), path.Base(slashed)), "/")
}

// lettersOf leaves out what compose drops from a directory's name when it names a project.
func lettersOf(name string) string {
	return strings.Map(func(r rune) rune {
		if r < unicode.MaxASCII && (unicode.IsLetter(r) || unicode.IsDigit(r)) {
			return unicode.ToLower(r)
		}
		return -1
	}, name)
}

// Completed returns the origin to record for a checkout that does not differ from the recorded one.
// It keeps the facts that this checkout lacks, so that a shallow clone or an archive weakens no later check.
func (c Checkout) Completed(recorded api.SetOrigin) api.SetOrigin {
	o := c.Origin
	if isOnlyFetched(o) && recorded != (api.SetOrigin{}) {
		return recorded
	}
	if o.Remote == "" || isOnServer(recorded.Remote) && !isOnServer(o.Remote) {
		o.Remote = recorded.Remote
	}
	o.Path = cmp.Or(o.Path, recorded.Path)
	o.Commit = cmp.Or(o.Commit, recorded.Commit)
	o.Root = cmp.Or(o.Root, recorded.Root)
	o.Directory = cmp.Or(o.Directory, recorded.Directory)
	return o
}

// Describe names a known origin in a message.
func Describe(o api.SetOrigin) string {
	if o.Path == "" || o.Remote+o.Root == "" && o.Directory != "" {
		return "the directory " + o.Directory
	}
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
