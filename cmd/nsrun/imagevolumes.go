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
		isKept := i >= 0 && !asksForNew && (isDirect || isOfScript)
		isNamed := slices.ContainsFunc(o.spec.Volumes, func(v runtime.Volume) bool { // as for Copies=
			return implicit.IsOf(v.Name, unit) && v.Target == target && !v.ReadOnly
		})
		if isImplicit := isKept || isNamed; isImplicit && isOfScript && !o.explain {
			if err := reserveImplicit(dir, unit, target); err != nil {
				return fmt.Errorf("the image's VOLUME %s: %w", target, err)
			}
		}
		if isKept {
			o.spec.Volumes[i].Name = implicit.Series(o.continuity.VolumeSeries).Name(unit, target)
			o.renew(dir, o.spec.Volumes[i])
		}
	}
	return nil
}

// reserveImplicit keeps the containers that a script runs side by side from writing to one volume. The
// reservation covers the time until a container is listed; the listing covers a detached one.
func reserveImplicit(dir *runtime.Dir, unit, target string) error {
	isFree, err := continuity.System.Reserve(unit, implicit.Name(unit, target))
	if err != nil {
		return err
	}
	own, err := dir.OfUnit(unit)
	isInUse := slices.ContainsFunc(own.Containers, func(c *runtime.Container) bool {
		return c.Live != nil && slices.ContainsFunc(c.Volumes, func(v runtime.Volume) bool {
			return v.Target == target && implicit.IsOf(v.Name, unit)
		})
	})
	if !isFree || isInUse {
		const format = "another container of %s keeps its data there; give each its own with --volume NAME:%s, " +
			"or start them empty with --volume %[2]s"
		return fmt.Errorf(format, unit, target)
	}
	return err
}

// renew lets a new image replace the files of an implicit volume, unless it has data.
func (o *runOptions) renew(dir *runtime.Dir, v runtime.Volume) {
	if o.explain || !v.Fill {
		return
	}
	if err := dir.Volumes().RenewImplicit(v.Name, o.spec.Layers); err != nil {
		fmt.Fprintf(os.Stderr, "nsrun: warning: the VOLUME %q keeps the files of an earlier image: %v; "+
			"to discard them, stop the unit, and run: clusterctl volume rm %s\n", v.Target, err, v.Name)
	}
}
