package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/image/starttimeout"
	"github.com/clusterd/clusterd/agent/runtime"
	"github.com/clusterd/clusterd/unit/lib/escape"
)

// imageFinder finds the images that a container needs, by the machine's policy, and pulls the missing ones.
type imageFinder struct {
	*console
	store *image.Store
}

func (a *app) images() imageFinder { return imageFinder{console: &a.console, store: a.store} }

// toRun returns the image to run, with the signatures that the machine's policy requires.
func (f imageFinder) toRun(o *runOptions) (*image.Image, error) {
	if err := o.checkPull(); err != nil {
		return nil, err
	}
	policy, err := image.PolicyInForce(image.SettingsFile(image.PolicyFile), f.store.Dir())
	if err != nil {
		return nil, err
	}
	if policy.Mistake != nil {
		fmt.Fprintf(f.stderr, "%s: warning: %v\n", f.name, policy.Mistake)
	}
	img, err := f.find(o, policy)
	if err != nil || o.explain {
		return img, err
	}
	names, err := policy.Unverified(f.store, o.spec.Image, img)
	if err == nil && len(names) > 0 {
		if err := f.verifySignatures(names); err != nil {
			return nil, err
		}
		// Only a verdict counts: the name may have moved to another image meanwhile.
		if names, err = policy.Unverified(f.store, o.spec.Image, img); len(names) > 0 {
			err = errors.New("it or its rules changed while its signature was verified; try again")
		}
	}
	if err != nil {
		return nil, fmt.Errorf("image %s: %w", o.spec.Image, err)
	}
	return img, nil
}

// verifySignatures makes nsrun-image verify the signatures of images.
func (f imageFinder) verifySignatures(images []*image.Image) error {
	program, err := imageProgram()
	if err != nil {
		return err
	}
	cmd := exec.Command(program, "--root", f.store.Dir(), "verify", "--signatures")
	cmd.Args[0], cmd.Stderr = f.name, escape.Bypass(f.stderr)
	for _, img := range images {
		cmd.Args = append(cmd.Args, img.Ref)
	}
	err = starttimeout.Run(cmd)
	if failed, ok := errors.AsType[*exec.ExitError](err); ok && failed.Exited() {
		return exitError(runtime.ExitFailed) // it has said why
	}
	if err != nil {
		return fmt.Errorf("verify the signature of %s: %w", images[0].Ref, err)
	}
	return nil
}

// find finds the image to run; one that isn't here is pulled, as docker does. What
// the machine's policy refuses is not even looked for.
func (f imageFinder) find(o *runOptions, policy *image.Policy) (_ *image.Image, err error) {
	if image.IsPlace(o.spec.Image) {
		return f.loadFromPlace(o, policy)
	}
	if o.spec.Image, err = f.store.Aliased(o.spec.Image); err != nil {
		return nil, err
	}
	ref, err := image.ParseReference(o.spec.Image)
	if err != nil {
		return nil, err
	}
	if o.pull != "always" || o.explain {
		img, err := f.store.Find(o.spec.Image)
		if err == nil && o.platform != "" && !img.Platform.Fits(o.wanted) {
			err = fmt.Errorf("image %s: %w for %s, only for %s; pull it: nsrun pull --platform %s %s", o.spec.Image, image.ErrNoImage, o.wanted, img.Platform, o.wanted, o.spec.Image)
		}
		if err == nil && byID(o.spec.Image, img) {
			if ref, err = image.ParseReference(img.Ref); err != nil {
				return nil, err
			}
			ref.Digest = img.Digest // an id pins an image, too
		}
		if refused := policy.Admit(ref, o.pinned); refused != nil {
			return nil, fmt.Errorf("image %s: %w", o.spec.Image, refused)
		}
		if !errors.Is(err, image.ErrNoImage) || o.explain || o.pull == "never" {
			return img, err
		}
	}
	if err := policy.Admit(ref, o.pinned); err != nil {
		return nil, fmt.Errorf("image %s: %w", o.spec.Image, err)
	}
	if _, err := f.pull(o, false); err != nil {
		return nil, err
	}
	img, err := f.store.Resolve(o.spec.Image)
	if err == nil && o.platform != "" && !img.Platform.Fits(o.wanted) {
		return nil, fmt.Errorf("image %s: there is none for --platform=%s, only for %s", o.spec.Image, o.wanted, img.Platform)
	}
	return img, err
}

// workDir is where an image's program begins. Not all builders write the slash in front.
func workDir(config image.Config) string {
	if config.WorkingDir == "" {
		return ""
	}
	return filepath.Join("/", config.WorkingDir)
}

// byID says whether img was found by its id.
func byID(name string, img *image.Image) bool {
	return strings.HasPrefix(img.ConfigID.Hex(), strings.TrimPrefix(name, "sha256:"))
}

// checkPull reads --pull and --platform.
func (o *runOptions) checkPull() (err error) {
	switch o.pull {
	case "", "missing", "always", "never":
	default:
		return usageError{fmt.Errorf("--pull=%s: use missing, always or never", o.pull)}
	}
	if o.platform != "" {
		if o.wanted, err = image.ParsePlatform(o.platform); err != nil {
			return usageError{fmt.Errorf("--platform: %w", err)}
		}
	}
	return nil
}

// loadFromPlace loads the image of an archive or a layout unless it is here. It is read
// each time: a file may be another one by now.
func (f imageFinder) loadFromPlace(o *runOptions, policy *image.Policy) (*image.Image, error) {
	switch {
	case o.explain || o.pull == "never":
		return nil, usageError{fmt.Errorf("%s: the archive would have to be read, which --explain and --pull=never forbid; load it first (nsrun load), and name the image", o.spec.Image)}
	case policy.RequireDigest || o.pinned:
		return nil, fmt.Errorf("image %s: %w", o.spec.Image, policy.CheckPinned(image.Reference{Registry: "docker.io", Repository: "NAME"}, o.pinned))
	}
	name, err := f.pull(o, true)
	if err != nil {
		return nil, err
	}
	return f.store.Resolve(name)
}

// pull makes nsrun-image pull the image, quietly if only its name is wanted.
func (f imageFinder) pull(o *runOptions, quiet bool) (name string, err error) {
	program, err := imageProgram()
	if err != nil {
		return "", err
	}
	args := []string{"--root", f.store.Dir(), "pull"}
	if o.platform != "" {
		args = append(args, "--platform", o.platform)
	}
	var out bytes.Buffer
	cmd := exec.Command(program, append(args, o.spec.Image)...)
	cmd.Args[0] = f.name
	cmd.Stdout, cmd.Stderr = escape.Bypass(f.stderr), escape.Bypass(f.stderr)
	if quiet || o.quiet {
		cmd.Args = append(cmd.Args, "--quiet")
		cmd.Stdout = &out
	}
	err = starttimeout.Run(cmd)
	var failed *exec.ExitError
	if errors.As(err, &failed) && failed.Exited() {
		return "", exitError(runtime.ExitFailed) // it has said why
	}
	if err != nil {
		return "", fmt.Errorf("pull %s: %w", o.spec.Image, err)
	}
	return strings.TrimSpace(out.String()), nil
}

// leases ties containers to the image store.
type leases struct {
	store *image.Store
	img   *image.Image // what Hold holds
}

func (l leases) Hold(holder string) error {
	return l.store.Hold(context.Background(), holder, l.img)
}

func (l leases) Release(holder string) error { return l.store.Release(holder) }

func (l leases) Holders() ([]string, error) { return l.store.Holders() }

// imageVerb hands a verb over to nsrun-image.
func imageVerb(verb string) func(*app, []string) error {
	return func(a *app, args []string) error {
		program, err := imageProgram()
		if err != nil {
			return err
		}
		return fmt.Errorf("run %s: %w", program, syscall.Exec(program, append([]string{a.name, "--root", a.dir.Images(), verb}, args...), os.Environ()))
	}
}

// removesImages is imageVerb for a verb that removes images: a container that was to be
// removed at its end needs no image any more, even if nobody was there to remove it.
func removesImages(verb string) func(*app, []string) error {
	return func(a *app, args []string) error {
		a.reap(verb)
		return imageVerb(verb)(a, args)
	}
}

func imageProgram() (string, error) { return sibling("nsrun-image") }

// sibling finds a program of ours: next to this one, or in PATH.
func sibling(name string) (string, error) {
	if self, err := os.Executable(); err == nil {
		if real, err := filepath.EvalSymlinks(self); err == nil {
			beside := filepath.Join(filepath.Dir(real), name)
			if unix.Access(beside, unix.X_OK) == nil {
				return beside, nil
			}
		}
	}
	program, err := exec.LookPath(name)
	if err != nil {
		return "", fmt.Errorf("find %s: not in nsrun's directory or in PATH; install it there", name)
	}
	return program, nil
}

// toMount finds the images of --mount=type=image as it finds the one that runs: by the
// same policy, and pulled if need be.
func (f imageFinder) toMount(o *runOptions) (all []*image.Image, err error) {
	for i, m := range o.spec.Images {
		other := &runOptions{pull: o.pull, explain: o.explain, pinned: o.pinned, quiet: o.quiet}
		other.spec.Image = m.Image
		img, err := f.toRun(other)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", m.Flag(), err)
		}
		o.spec.Images[i].Layers, all = img.Layers, append(all, img)
	}
	return all, nil
}

// mountLeases makes a container hold the images that it mounts, besides its own.
type mountLeases struct {
	leases
	mounted []*image.Image
}

func (l mountLeases) Hold(holder string) error {
	if err := l.store.HoldMounted(context.Background(), holder, l.mounted); err != nil || l.img == nil {
		return err
	}
	return l.leases.Hold(holder)
}
