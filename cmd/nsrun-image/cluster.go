package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/image/neighbour"
	"github.com/clusterd/clusterd/agent/image/parcel"
	"github.com/clusterd/clusterd/agent/image/pull"
	"github.com/clusterd/clusterd/agent/image/room"
)

// beginPull asks clusterd for help, if this is the machine's own store.
func (t *tool) beginPull(ctx context.Context, cfg *pull.Config, name string) (*neighbour.Pull, image.Reference) {
	ref, _ := image.ParseReference(name) // it was read for cfg
	if t.root != image.Dir || cfg.Platform != (image.Platform{}) {
		return &neighbour.Pull{}, ref
	}
	help := neighbour.Begin(ctx, "/run/clusterd/"+neighbour.SocketName, name)
	cfg.Login = pull.Login{Registry: ref.Registry, Secret: help.Login}
	return help, ref
}

// pullInCluster takes an image from neighbours, then from its mirrors and registry, and last from
// machines that may have it from earlier.
func (t *tool) pullInCluster(ctx context.Context, cfg pull.Config, puller *pull.Puller, help *neighbour.Pull, name string, ref image.Reference) (img *image.Image, fresh bool, err error) {
	to := parcel.Receiver{Store: cfg.Store, Watch: cfg.Watch}
	isHere := func() bool {
		img, err := cfg.Store.Get(ref)
		return err == nil && cfg.Store.Intact(img)
	}
	switch {
	case ref.Digest != "":
		ref.Tag = "" // which may stand for another image, of another set
	case help.Pushed:
		return nil, false, fmt.Errorf("pull %s: that name is a pushed image, which a unit gets by its digest; use a [Container] section, or restart the unit if it has one", ref.Familiar())
	case help.Neighbours:
		ref.Digest, _ = puller.Newest(ctx, name) // the pull below reports the error
	}
	if ref.Digest != "" && (help.Neighbours || help.Pushed) && !isHere() {
		if help.Pushed {
			if err := t.admitPushed(); err != nil {
				return nil, false, fmt.Errorf("pull %s: %w", ref.FamiliarName(), err)
			}
		}
		err := help.Fetch(ctx, to, ref, help.Pushed, cfg.Progress)
		if fresh = err == nil; !fresh && help.Pushed {
			return nil, false, fmt.Errorf("pull %s: no machine could give this pushed image: %w; see clusterctl image list, or push it again", ref.FamiliarName(), err)
		}
	}
	img, pulled, err := puller.Pull(ctx, name)
	if err != nil && ref.Digest != "" && !isHere() && help.Fetch(ctx, to, ref, true, cfg.Progress) == nil {
		img, _, err = puller.Pull(ctx, name)
		pulled = true
	}
	return img, fresh || pulled, err
}

// admitPushed treats a pushed image as an archive: nothing shows that it is from the registry in its name.
func (t *tool) admitPushed() error {
	policy, err := image.LoadPolicy(t.policyFile)
	if err != nil {
		return err
	}
	return policy.CheckArchive()
}

// receive stores a pushed image, for clusterd.
func (t *tool) receive(ctx context.Context, args []string) error {
	names, err := t.parseNames(t.flags("receive"), args, 1, 1)
	if err != nil {
		return err
	}
	cfg, err := t.pullConfig(names[0], pullOptions{})
	if err != nil {
		return err
	}
	if err := t.admitPushed(); err != nil {
		return err
	}
	ref, _ := image.ParseReference(names[0]) // it was read for cfg
	ref.Tag = ""
	return parcel.Receiver{Store: cfg.Store, Pushed: true}.Receive(ctx, ref, t.stdin)
}

// keep makes the images of HOLDER=REF arguments the ones that the cluster holds here, for clusterd.
func (t *tool) keep(ctx context.Context, args []string) error {
	flags := t.flags("keep")
	var remove list
	flags.Var(&remove, "remove", "remove `REF` unless it is in use")
	args, err := t.parse(flags, args)
	if err != nil {
		return err
	}
	store, err := t.store()
	if err != nil {
		return err
	}
	held := map[string]string{}
	for _, arg := range args {
		holder, ref, _ := strings.Cut(arg, "=")
		held[holder] = ref
	}
	return errors.Join(room.Hold(ctx, store, held), room.Remove(ctx, store, remove))
}

// makeRoom removes unused images from a disk that is filling, for clusterd.
func (t *tool) makeRoom(ctx context.Context, _ []string) error {
	store, err := t.store()
	if err != nil {
		return err
	}
	removed, err := room.Make(ctx, store)
	for _, ref := range removed.Untagged {
		fmt.Fprintln(t.stdout, ref)
	}
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}
