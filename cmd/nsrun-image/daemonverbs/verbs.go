package daemonverbs

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/image/parcel"
	"github.com/clusterd/clusterd/agent/image/program"
	"github.com/clusterd/clusterd/agent/image/retention"
	"github.com/clusterd/clusterd/agent/linux/diskspace"
	"github.com/clusterd/clusterd/unit/bundle"
)

// Verbs is what the verbs work with.
type Verbs struct {
	Store     *image.Store
	Policy    *image.Policy
	FreeSpace diskspace.Client
	Admit     func(context.Context, *image.Image) error
	Stdin     io.Reader
	Stdout    io.Writer
}

// Run carries out one of these:
//
//	receive REF [SET…]       store the pushed image of the parcel on standard input; the sets are a deployer's
//	send REF [DIFFID…]       write a parcel with these layers
//	keep [HOLDER=REF…]       hold these images for the cluster, and no others
//	remove REF…              remove those of these images that nothing needs
//	evict TIME [REF…]        remove caches, and those of these images that were not used after TIME
//	install-program REF      make the tree of a program whose image is here
//	remove-programs ID…      remove these trees, and the images of older programs
func (v Verbs) Run(ctx context.Context, args []string) error {
	switch verb := strings.Join(args[:min(len(args), 1)], ""); {
	case verb == "keep":
		return v.keep(ctx, args[1:])
	case verb == "remove":
		return retention.Remove(ctx, v.Store, args[1:])
	case verb == "evict" && len(args) > 1:
		return v.evict(ctx, args[1], args[2:])
	case verb == "remove-programs":
		return program.Remove(ctx, v.Store, bundle.ProgramsDir, args[1:], time.Now())
	case len(args) < 2 || !slices.Contains([]string{"receive", "send", "install-program"}, verb):
		return fmt.Errorf("%q is not understood; is nsrun-image as new as clusterd?", args)
	}
	ref, err := image.ParseReference(args[1])
	if ref.Tag = ""; err != nil {
		return err
	}
	switch args[0] {
	case "send":
		return v.send(ctx, ref, args[2:])
	case "install-program":
		return program.Install(ctx, v.Store, bundle.ProgramsDir, ref)
	}
	if err := errors.Join(v.Policy.Check(ref), v.Policy.CheckArchive()); err != nil {
		return err
	}
	v.FreeSpace.Image = ref.String()
	v.FreeSpace.Sets = args[2:]
	return parcel.Receiver{Store: v.Store, FreeSpace: v.FreeSpace, Pushed: true, Admit: v.Admit}.Receive(ctx, ref, v.Stdin)
}

// evict prints the names of the images that it has removed.
func (v Verbs) evict(ctx context.Context, usedUntil string, refs []string) error {
	until, err := time.Parse(time.RFC3339Nano, usedUntil)
	if err != nil {
		return err
	}
	removed, err := retention.Evict(ctx, v.Store, refs, until)
	fmt.Fprintln(v.Stdout, strings.Join(removed.Untagged, "\n"))
	return err
}

func (v Verbs) send(ctx context.Context, ref image.Reference, wanted []string) error {
	session, err := v.Store.BeginClaiming(ctx)
	if err != nil {
		return err
	}
	defer session.Close()
	img, err := v.Store.Get(ref)
	if err != nil {
		return err
	}
	if err := session.Claim(append(img.Signable(), img.ConfigID)...); err != nil {
		return err
	}
	if err := session.Claim(img.DiffIDs...); err != nil { // what was removed before this fails below
		return err
	}
	d, err := parcel.Describe(v.Store, img, ref.Digest)
	if err != nil {
		return err
	}
	var layers []parcel.Layer
	for i, id := range img.DiffIDs {
		if slices.Contains(wanted, id.String()) && !slices.Contains(img.DiffIDs[:i], id) {
			layer, err := parcel.Stored(ctx, v.Store, id)
			if layers = append(layers, layer); err != nil {
				return fmt.Errorf("layer %s: %w", id.Short(), err)
			}
		}
	}
	return parcel.Write(v.Stdout, d, layers)
}

func (v Verbs) keep(ctx context.Context, args []string) error {
	held := map[string]string{}
	for _, arg := range args {
		holder, ref, _ := strings.Cut(arg, "=")
		held[holder] = ref
	}
	return retention.Hold(ctx, v.Store, held)
}
