package composecmd

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
	"github.com/clusterd/clusterd/unit/lib/lazy"
)

// remainingUsers returns, by volume, the units that mount it and are not removed. It reads their
// texts, since a volume's record names only its latest users.
func (d *deployed) remainingUsers(ctx context.Context, removed []string) (map[string][]unit.Name, error) {
	list, err := d.client.Units(ctx)
	if err != nil {
		return nil, err
	}
	users, mounted := map[string][]unit.Name{}, map[unit.Hash][]string{}
	for _, u := range list.Units {
		goes := u.Target == api.TargetGone || slices.Contains(removed, string(u.Name))
		onlyDeclares := u.Name.IsTemplate() || u.Set == d.name && unit.MakesVolume(u.Name)
		if goes || onlyDeclares || u.Hash == "" {
			continue
		}
		// A .volume file may name its volume after itself, so equal texts can differ.
		if _, read := mounted[u.Hash]; !read || unit.MakesVolume(u.Name) {
			if mounted[u.Hash], err = d.volumesOf(ctx, u); err != nil {
				return nil, fmt.Errorf("read the volumes of %s: %w", u.Name, err)
			}
		}
		for _, pattern := range mounted[u.Hash] {
			if name, err := u.Name.Expand(pattern); err == nil {
				users[name] = append(users[name], u.Name)
			}
		}
	}
	return users, nil
}

func (d *deployed) volumesOf(ctx context.Context, u api.Unit) ([]string, error) {
	text, err := d.client.File(ctx, u.Hash)
	if err != nil {
		return nil, err
	}
	loaded, err := container.Load(u.Name, text)
	if err != nil {
		return nil, err
	}
	return loaded.File.Volumes(u.Name), nil
}

// otherOwner says why a volume may have the data of another project that is down; empty if
// nothing suggests that. All its copies count, since a standby's has had no user.
func (d *deployed) otherOwner(volume string, all []api.Volume) string {
	isPrefixed := strings.HasPrefix(volume, d.name+"_")
	used := false
	for _, v := range all {
		for _, name := range v.Units {
			switch {
			case v.Name != volume, unit.MakesVolume(name):
			case d.isOwnUnit(name), isPrefixed && strings.HasPrefix(string(name), d.name+"-"): // also a former service
				used = true
			default:
				return string(name) + " has used it too"
			}
		}
	}
	if d.Renamed && !used && !isPrefixed {
		return "no service of " + d.name + " has used it"
	}
	return ""
}

// afterService is the end of the name of a service's unit, of a replica, or of a compose run.
var afterService = lazy.Regexp(`^([@-]\d+|-run-\w{8})?\.service$`)

// isOwnUnit goes by the name, which is all that is left of a destroyed unit.
func (d *deployed) isOwnUnit(name unit.Name) bool {
	return slices.ContainsFunc(append(d.serviceNames(), d.orphans()...), func(service string) bool {
		rest, found := strings.CutPrefix(string(name), d.name+"-"+strings.ReplaceAll(service, ".", "-"))
		return found && afterService().MatchString(rest)
	})
}
