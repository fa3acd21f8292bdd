package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/image/unpack"
	"github.com/clusterd/clusterd/agent/image/verifier"
)

const differencesMax = 20

// verify compares layers with the lists written when they were unpacked. Those
// that differ are marked, so that the next pull makes them again.
func (t *tool) verify(ctx context.Context, args []string) error {
	flags := t.flags("verify")
	signatures := flags.Bool("signatures", false, "check the signatures that rules require, not the layers")
	offline := flags.Bool("offline", false, "with --signatures: ask no image registry")
	try := flags.Bool("try-rules", false, "") // for clusterd
	refs, err := t.parseNames(flags, args, 0, 0)
	if err != nil {
		return err
	}
	store, err := t.store()
	if err != nil {
		return err
	}
	session, err := store.Begin(ctx) // so that nobody removes what is being read
	if err != nil {
		return err
	}
	defer session.Close()
	check := verifier.Verifier{Store: store, PolicyFile: t.policyFile, RegistriesFile: t.registries, Offline: *offline}
	if *try {
		return check.Try(ctx, t.stdin, t.stdout)
	}
	var images []*image.Image
	var failed []error
	if len(refs) == 0 {
		images, err = store.List()
		if err != nil {
			failed = append(failed, err)
		}
	}
	for _, ref := range refs {
		img, err := store.Find(ref)
		if err != nil {
			failed = append(failed, err)
			continue
		}
		images = append(images, img)
	}
	for _, img := range images {
		result := "as it was pulled"
		if *signatures {
			result, err = check.Describe(ctx, img)
		} else {
			err = t.verifyOne(ctx, store, session, img)
		}
		if err != nil {
			failed = append(failed, fmt.Errorf("image %s: %w", img.Ref, err))
			continue
		}
		fmt.Fprintf(t.stdout, "%s %s: %s\n", img.Ref, img.Digest, result)
	}
	return errors.Join(failed...)
}

// requireSignatures refuses img, which was found by name, unless it has the signatures that rules require.
func (t *tool) requireSignatures(ctx context.Context, name string, img *image.Image) error {
	store, err := t.store()
	if err != nil {
		return err
	}
	return verifier.Verifier{Store: store, PolicyFile: t.policyFile, RegistriesFile: t.registries}.Require(ctx, name, img)
}

func (t *tool) verifyOne(ctx context.Context, store *image.Store, session *image.Session, img *image.Image) error {
	for _, d := range []image.Digest{img.Digest, img.Manifest} {
		if _, err := store.Blob(d); err != nil {
			return err
		}
	}
	if err := store.CheckBlueprint(img); err != nil {
		return err
	}
	damaged := ""
	for i, id := range img.DiffIDs {
		differences, err := unpack.CheckSums(ctx, store.SumsPath(id), img.Layers[i], differencesMax)
		if errors.Is(err, fs.ErrNotExist) { // the list is missing, or something is removed while we look
			differences, err = []string{err.Error()}, nil
		}
		if err != nil {
			return fmt.Errorf("layer %s: %w", id.Short(), err)
		}
		for _, d := range differences {
			fmt.Fprintf(t.stdout, "layer %s: %s\n", id.Short(), d)
		}
		if len(differences) == 0 {
			continue
		}
		if err := session.MarkDamaged(id); err != nil {
			return err
		}
		damaged += " " + id.Short()
	}
	if damaged != "" {
		return fmt.Errorf("%w: not what was unpacked: layer%s; repair it: nsrun pull %s", image.ErrDamaged, damaged, img.Ref)
	}
	return nil
}
