package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/runtime"
	"github.com/clusterd/clusterd/agent/runtime/continuity"
	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/unit/volume/implicit"
)

// imageVolumes adds what the image wants to have outside the container's layer,
// where no flag puts something. Without root nobody could fill them from the image,
// whose content they would hide.
func (o *runOptions) imageVolumes(dir *runtime.Dir) error {
	if len(o.volumesOfImage) == 0 || !runtime.Root() {
		return nil
	}
	unit := ownUnit()
	isDirect := runtime.IsAloneInUnit() && store.KeepsImageVolumes(store.UnitDir, unit, o.spec.Labels)
	isOfScript := o.continuity.IsScripted && !runtime.IsBesideMain() && !store.IsTemporary(unit, o.spec.Labels)
	for _, target := range image.VolumePaths(o.volumesOfImage) {
		if !o.covers(target) {
			o.spec.Volumes = append(o.spec.Volumes, runtime.Volume{Target: target, OfImage: true, Fill: true})
		}
		// An anonymous --mount is kept too: replicas of a compose service have one where their plan did
		// not know the image. Only --volume=PATH asks for a new volume at each start.
		isAnonymous := func(v runtime.Volume) bool { return v.Target == target && v.Name+v.Source == "" }
		asksForNew := slices.ContainsFunc(o.volumes, func(arg string) bool { return filepath.Clean(arg) == target })
		i := slices.IndexFunc(o.spec.Volumes, isAnonymous)
		if i < 0 || asksForNew || !(isDirect || isOfScript) {
			continue
		}
		name := implicit.Series(o.continuity.VolumeSeries).Name(unit, target)
		if isOfScript && !o.explain {
			isFree, err := reserveImplicit(dir, unit, name)
			if err != nil {
				return fmt.Errorf("the volume for the image's VOLUME %s: %w", target, err)
			}
			if !isFree {
				const format = "another container of %s has the volume for the VOLUME %s, so this one starts empty; " +
					"to keep its data, add --volume NAME:%[2]s"
				o.notes = append(o.notes, fmt.Sprintf(format, unit, target))
				continue
			}
		}
		o.spec.Volumes[i].Name = name
		o.renew(dir, o.spec.Volumes[i])
	}
	return nil
}

// reserveImplicit keeps the containers that a script runs side by side from writing to one volume. The
// reservation covers the time until a container is listed; the listing covers a detached one.
func reserveImplicit(dir *runtime.Dir, unit, volume string) (isFree bool, err error) {
	if isFree, err = continuity.System.Reserve(unit, volume); !isFree {
		return false, err
	}
	own, err := dir.OfUnit(unit)
	return !slices.ContainsFunc(own.Containers, func(c *runtime.Container) bool {
		return c.Live != nil && slices.ContainsFunc(c.Volumes, func(v runtime.Volume) bool { return v.Name == volume })
	}), err
}

// renew lets a new image replace the files of an implicit volume, unless it has data.
func (o *runOptions) renew(dir *runtime.Dir, v runtime.Volume) {
	if o.explain || !v.Fill {
		return
	}
	if err := dir.RenewImplicit(v.Name, o.spec.Layers); err != nil {
		fmt.Fprintf(os.Stderr, "nsrun: warning: the VOLUME %q keeps the files of an earlier image: %v; "+
			"to discard them, stop the unit, and run: clusterctl volume rm %s\n", v.Target, err, v.Name)
	}
}
