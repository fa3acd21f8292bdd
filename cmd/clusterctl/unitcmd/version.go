package unitcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl/cli"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

// versionNames is how a version is written, for the help of those commands that take one.
const versionNames = `Write a version after the unit's full name: web.service@3, web@1.service@3. The short
web@3 means version 3 of web.service. If there is also an instance web@3.service, the
command asks for the full name.`

// versioned is a unit that an argument names, or a version of it.
type versioned struct {
	name   unit.Name
	number uint64 // 0: no version is named
}

// cutVersion splits UNIT@NUMBER. It is certain that a version is meant when the unit's name
// has its suffix; without, it may be an instance of a template.
func cutVersion(arg string) (v versioned, certain, ok bool) {
	at := strings.LastIndexByte(arg, '@')
	if at <= 0 {
		return v, false, false
	}
	number, err := strconv.ParseUint(arg[at+1:], 10, 63)
	if err != nil {
		return v, false, false
	}
	base := arg[:at]
	name, err := cli.UnitOfFile(base)
	if err != nil {
		return v, false, false
	}
	return versioned{name, number}, string(name) == base || container.IsQuadlet(base), true
}

// versions reads arguments that are units or their versions; see versionNames.
func versions(ctx context.Context, client *api.Client, verb string, args []string) ([]versioned, error) {
	var asked []unit.Name
	for _, arg := range args {
		if cli.IsGlob(arg) {
			return nil, cli.UsageError("%s %s: a pattern can match several units; name one", verb, arg)
		}
		name, err := cli.ParseName(arg)
		if err != nil {
			return nil, cli.UsageError("%s: %v", verb, err)
		}
		asked = append(asked, name)
		if v, _, ok := cutVersion(arg); ok {
			asked = append(asked, v.name)
		}
	}
	found, err := cli.Lookup(ctx, client, asked)
	if err != nil {
		return nil, cli.Failure(api.ExitCode(err), "%s: %v", verb, err)
	}
	all := make([]versioned, len(args))
	var errs []error
	for i, arg := range args {
		all[i], err = chooseVersion(verb, arg, func(name unit.Name) bool { return found[name].Known })
		errs = append(errs, err)
	}
	return all, errors.Join(errs...)
}

// chooseVersion says what one argument means, by which units are known.
func chooseVersion(verb, arg string, known func(unit.Name) bool) (versioned, error) {
	whole, _ := cli.ParseName(arg)
	v, certain, ok := cutVersion(arg)
	switch {
	case !ok && known(whole):
		return versioned{name: whole}, nil
	case !ok:
		return versioned{}, cli.Failure(api.ExitUnknown, "%s", cli.NotInRegistry(verb, whole))
	case v.number == 0 && (certain || !known(whole)):
		return versioned{}, cli.UsageError("%s %s: versions are counted from 1; see clusterctl history %s", verb, arg, v.name)
	case certain && known(v.name):
		return v, nil
	case certain:
		return versioned{}, cli.Failure(api.ExitUnknown, "%s", cli.NotInRegistry(verb, v.name))
	case known(whole) && known(v.name):
		return versioned{}, cli.UsageError("%s %s: this can mean the unit %s or version %d of %s; write %s or %s@%d", verb, arg, whole, v.number, v.name, whole, v.name, v.number)
	case known(whole):
		return versioned{name: whole}, nil
	case known(v.name):
		return v, nil
	}
	return versioned{}, cli.Failure(api.ExitUnknown, "%s %s: neither the unit %s nor %s is in the registry; see clusterctl list-unit-files", verb, arg, whole, v.name)
}

// history asks for a unit's versions.
func history(ctx context.Context, client *api.Client, verb string, name unit.Name) (api.History, error) {
	h, err := client.History(ctx, name)
	var told *api.Problem
	if errors.As(err, &told) && told.Status == http.StatusNotFound && told.Exit == api.ExitFailed { // it knows no such path
		return h, cli.Failure(api.ExitFailed, "%s %s: the clusterd that answered is older than this clusterctl and knows no versions; upgrade the control machines", verb, name)
	}
	if err == nil && len(h.Versions) == 0 {
		return h, cli.Failure(api.ExitUnknown, "%s %s: the registry doesn't have its file; submit it again", verb, name)
	}
	if err != nil {
		return h, fmt.Errorf("%s: %w", verb, err)
	}
	return h, nil
}

// pick is the version with a number.
func pick(verb string, h api.History, number uint64) (api.UnitVersion, error) {
	i := slices.IndexFunc(h.Versions, func(v api.UnitVersion) bool { return v.Number == number })
	if i >= 0 {
		return h.Versions[i], nil
	}
	first, last := h.Versions[len(h.Versions)-1].Number, h.Versions[0].Number
	has := fmt.Sprintf("versions %d to %d are kept", first, last)
	if first == last {
		has = fmt.Sprintf("it has only version %d", last)
	}
	return api.UnitVersion{}, cli.Failure(api.ExitUnknown, "%s %s: there is no version %d; %s", verb, h.Name, number, has)
}

// before is the version to go back to from the present one: the newest that differs and
// wasn't rolled back. It is false when there is none.
func before(h api.History) (api.UnitVersion, bool) {
	present := h.Versions[0]
	for _, v := range h.Versions[1:] {
		if v.Failed == "" && !same(v, present) {
			return v, true
		}
	}
	return api.UnitVersion{}, false
}

// same says that two versions of a unit are the same as far as is known: an image's
// digest is found only when a version runs.
func same(a, b api.UnitVersion) bool {
	for name, digest := range a.Images {
		if cmp.Or(b.Images[name], digest) != digest {
			return false
		}
	}
	for name, revision := range a.Secrets {
		if cmp.Or(b.Secrets[name], revision) != revision {
			return false
		}
	}
	return a.Hash == b.Hash
}
