package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/image/archive"
	"github.com/clusterd/clusterd/agent/image/neighbour"
	"github.com/clusterd/clusterd/agent/image/progress"
	"github.com/clusterd/clusterd/agent/image/pull"
)

type pullOptions struct {
	quiet, pinned, dry bool
	platform           string
}

// pull fetches every image named and continues after one that can't be fetched.
func (t *tool) pull(ctx context.Context, args []string) error {
	flags := t.flags("pull")
	o := pullOptions{}
	quiet := both(flags, "quiet", "q", "print names only")
	allTags := both(flags, "all-tags", "a", "")
	flags.BoolVar(&o.pinned, "require-digest", false, "refuse a REF without digest")
	flags.BoolVar(&o.dry, "dry-run", false, "fetch nothing; print the digest that REF has at its registry")
	flags.StringVar(&o.platform, "platform", "", aboutPlatform)
	alias := flags.String("alias", "", "call the image `FILE.image`, too, as units do")
	names, err := t.parseNames(flags, args, 1, 0)
	o.quiet = *quiet
	if err != nil {
		return err
	}
	if *allTags {
		return usageError{errors.New("pull: --all-tags: not supported; name the tags that are needed")}
	}
	if *alias != "" && len(names) > 1 {
		return usageError{errors.New("pull: --alias: it can stand for one image only")}
	}
	if o.dry {
		return t.newest(ctx, names, o)
	}
	if _, err := t.policy(); err != nil {
		return err // once, not for each image
	}
	var failed []error
	var pulled []archive.Loaded
	for _, name := range names {
		img, err := t.pullOne(ctx, name, o)
		if err == nil && *alias != "" {
			err = t.alias(*alias, img.Ref)
		}
		if err != nil {
			failed = append(failed, err)
			continue
		}
		pulled = append(pulled, archive.Loaded{Image: img})
	}
	return errors.Join(append(failed, t.keepBudget(ctx, pulled...))...)
}

// askMax is how long a registry may take to say what a name stands for.
const askMax = 12 * time.Second

func withAskLimit(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, askMax, fmt.Errorf("no answer in %v; check that the image registry can be reached from here", askMax))
}

// newest prints what the images' registries have under their names.
func (t *tool) newest(ctx context.Context, names []string, o pullOptions) error {
	var failed []error
	for _, name := range names {
		if image.IsPlace(name) {
			return usageError{fmt.Errorf("pull --dry-run %s: that is a file; only a registry can be asked", name)}
		}
		cfg, err := t.pullConfig(name, o)
		if err != nil {
			return err
		}
		puller := pull.New(cfg)
		asking, cancel := withAskLimit(ctx)
		digest, err := puller.Newest(asking, name)
		cancel()
		puller.Close()
		if err != nil {
			failed = append(failed, err)
			continue
		}
		fmt.Fprintln(t.stdout, digest)
	}
	return errors.Join(failed...)
}

func (t *tool) alias(name, ref string) error {
	store, err := t.store()
	if err != nil {
		return err
	}
	return store.Alias(name, ref)
}

func (t *tool) pullOne(ctx context.Context, name string, o pullOptions) (*image.Image, error) {
	if image.IsPlace(name) {
		loaded, err := t.pullPlace(ctx, name, o.quiet, o.platform)
		if err != nil {
			return nil, err
		}
		if err := t.requireSignatures(ctx, loaded.Ref, loaded.Image); err != nil {
			return nil, fmt.Errorf("pull %s: %w", name, err)
		}
		if !o.quiet {
			fmt.Fprintf(t.stdout, "Status: %s\n", status(loaded.Fresh, name))
		}
		fmt.Fprintln(t.stdout, loaded.Ref)
		return loaded.Image, nil
	}
	cfg, err := t.pullConfig(name, o)
	if err != nil {
		return nil, err
	}
	cfg.Admit = func(ctx context.Context, img *image.Image) error { return t.requireSignatures(ctx, name, img) }
	shown := progress.New(t.stderr, o.quiet)
	cfg.Progress, cfg.Watch = shown, shown.Update
	puller := pull.New(cfg)
	defer puller.Close()
	img, fresh, err := puller.Pull(ctx, name)
	shown.Close()
	if err != nil {
		return nil, err
	}
	if err := cfg.Admit(ctx, img); err != nil { // it may have been here already
		return nil, fmt.Errorf("pull %s: %w", name, err)
	}
	if !o.quiet {
		ref, _ := image.ParseReference(name) // it was pulled by this name
		fmt.Fprintf(t.stdout, "Digest: %s\nStatus: %s\n", img.Digest, status(fresh, ref.Familiar()))
	}
	fmt.Fprintln(t.stdout, img.Ref)
	return img, nil
}

func status(fresh bool, name string) string {
	if fresh {
		return "Downloaded newer image for " + name
	}
	return "Image is up to date for " + name
}

// pullConfig reads the settings, having asked the policy about name.
func (t *tool) pullConfig(name string, o pullOptions) (cfg pull.Config, err error) {
	ref, err := image.ParseReference(name)
	if err != nil {
		return cfg, err
	}
	policy, err := t.policy()
	if err != nil {
		return cfg, err
	}
	if err := policy.Admit(ref, o.pinned); err != nil {
		return cfg, fmt.Errorf("pull %s: %w", name, err)
	}
	if o.platform != "" {
		if cfg.Platform, err = image.ParsePlatform(o.platform); err != nil {
			return cfg, usageError{err}
		}
	}
	if cfg.Registries, err = image.LoadRegistries(t.registries); err != nil {
		return cfg, err
	}
	if cfg.Policy = policy; t.root == image.Dir {
		cfg.Socket = neighbour.Socket
	}
	cfg.FreeSpace = t.room(ref.String())
	cfg.Store, err = t.store()
	return cfg, err
}
