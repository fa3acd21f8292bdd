package builder

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// tool is the name of a program that has images.
type tool string

const (
	docker  tool = "docker"
	podman  tool = "podman"
	buildah tool = "buildah"
)

// installed returns the tools in PATH, in the order of preference.
func installed() []tool {
	return slices.DeleteFunc([]tool{docker, podman, buildah}, func(t tool) bool {
		_, err := exec.LookPath(string(t))
		return err != nil
	})
}

// stopWait is how long a tool has to clean up after an interrupt.
const stopWait = 10 * time.Second

func (t tool) command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, string(t), args...)
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(os.Interrupt) }, stopWait
	return cmd
}

// run runs the tool. An error has the last line of its messages.
func (t tool) run(ctx context.Context, args ...string) error { return t.runInto(ctx, nil, args...) }

func (t tool) runInto(ctx context.Context, stdout io.Writer, args ...string) error {
	var stderr strings.Builder
	cmd := t.command(ctx, args...)
	cmd.Stdout, cmd.Stderr = stdout, &stderr
	err := cmd.Run()
	if _, ok := errors.AsType[*exec.ExitError](err); ok && ctx.Err() == nil {
		if said := strings.TrimSpace(stderr.String()); said != "" {
			return fmt.Errorf("%s: %s", t, said[strings.LastIndexByte(said, '\n')+1:])
		}
	}
	if err != nil {
		return fmt.Errorf("%s: %w", t, errors.Join(ctx.Err(), err))
	}
	return nil
}

// Save returns an archive of a local image, from the first tool that has it, and that tool's name.
// The archive has no name in the file system.
func Save(ctx context.Context, image string) (archive *os.File, from string, _ error) {
	var answers []string
	for _, t := range installed() {
		inspect := []string{"image", "inspect", image}
		if t == buildah {
			inspect = []string{"inspect", "--type", "image", image}
		}
		err := t.run(ctx, inspect...)
		if err == nil || ctx.Err() != nil {
			// Without a tag, docker saves all tags. An image's ID takes none.
			if latest := image + ":latest"; t == docker && !strings.Contains(filepath.Base(image), ":") && t.run(ctx, "image", "inspect", latest) == nil {
				image = latest
			}
			archive, err = t.save(ctx, image)
			return archive, string(t), err
		}
		answers = append(answers, err.Error())
	}
	if answers == nil {
		return nil, "", errors.New("no such file, and no program to take an image from; install docker, podman or buildah, or give the path of an archive")
	}
	return nil, "", fmt.Errorf("no such file, and no such local image; build or pull it first\n%s", strings.Join(answers, "\n"))
}

func (t tool) save(ctx context.Context, image string) (*os.File, error) {
	dir, err := os.MkdirTemp("", "clusterctl-image-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	path := filepath.Join(dir, "image.tar")
	if t == docker {
		return t.saveThroughPipe(ctx, image, path)
	}
	args := []string{"save", "-o", path, image}
	if t == buildah {
		args = []string{"push", "--quiet", image, "docker-archive:" + path}
	}
	if err := t.run(ctx, args...); err != nil {
		return nil, err
	}
	return os.Open(path)
}

// saveThroughPipe works with docker's snap, which has a /tmp of its own, and may not inherit a file of ours.
func (t tool) saveThroughPipe(ctx context.Context, image, path string) (*os.File, error) {
	out, err := os.Create(path)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(t.runInto(ctx, struct{ io.Writer }{out}, "save", image), out.Close()); err != nil {
		return nil, err
	}
	return os.Open(path)
}

// Builder is a tool that can build an image.
type Builder struct {
	*Build
	Aliases []string // further names of the image
	tool    tool
}

// Builder returns the first tool that works, and has what the file asks for.
func (b *Build) Builder(ctx context.Context) (Builder, error) {
	if err := b.checkCredentials(); err != nil {
		return Builder{}, err
	}
	reasons := ""
	for _, t := range installed() {
		err := b.fits(ctx, t)
		if err == nil {
			return Builder{Build: b, tool: t}, nil
		}
		reasons += "\n" + err.Error()
	}
	return Builder{}, fmt.Errorf("%s: no program here can build it; install podman, buildah or docker%s", b.Path, reasons)
}

func (b *Build) fits(ctx context.Context, t tool) error {
	path, _ := exec.LookPath(string(t))
	switch real, _ := filepath.EvalSymlinks(path); {
	case filepath.Base(real) == "nsrun":
		return fmt.Errorf("%s: it is nsrun, which builds no images", t)
	case t == docker && slices.ContainsFunc(b.flags, func(flag string) bool { return strings.HasPrefix(flag, "--env=") }):
		return errors.New("docker: it has no Environment=; use BuildArg=, or ENV in the Containerfile")
	}
	return t.run(ctx, "version") // docker's fails without its daemon
}

// String is the tool's name.
func (b Builder) String() string { return string(b.tool) }

func (b *Build) unhashedFlags() (flags []string) {
	for _, c := range b.credentials {
		flags = append(flags, c.flag)
	}
	for _, key := range b.Options.SSH {
		flags = append(flags, "--ssh="+key)
	}
	for _, arg := range b.Options.Args {
		flags = append(flags, "--build-arg="+arg)
	}
	if b.Options.NoCache {
		flags = append(flags, "--no-cache")
	}
	if b.Options.Quiet {
		flags = append(flags, "--quiet")
	}
	return flags
}

// Run builds the image, and returns an archive as Save does. hash is the result of Hash.
func (b Builder) Run(ctx context.Context, architecture, hash string, progress io.Writer) (*os.File, error) {
	own := "localhost/clusterctl-build:" + hash // another build may take the image's tag meanwhile
	args := append([]string{"build", "--platform=linux/" + architecture, "--tag=" + b.Tag, "--tag=" + own, "--file=" + b.file}, b.flags...)
	for _, name := range b.Aliases {
		args = append(args, "--tag="+name)
	}
	if b.tool != docker {
		args = append(args, "--layers") // unchanged layers aren't sent again
	}
	if b.pull || b.Options.Pull {
		args = append(args, map[tool]string{docker: "--pull", podman: "--pull=always", buildah: "--pull-always"}[b.tool])
	}
	cmd := b.tool.command(ctx, slices.Concat(args, b.unhashedFlags(), []string{b.context})...)
	// The OCI format has no HEALTHCHECK. This is no flag, since a program called docker may be podman.
	cmd.Env = append(os.Environ(), "BUILDAH_FORMAT=docker")
	if len(b.credentials)+len(b.Options.SSH) > 0 {
		cmd.Env = append(cmd.Env, "DOCKER_BUILDKIT=1") // not the default before docker 23
	}
	for name, value := range b.Variables {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	cmd.Stdout, cmd.Stderr = progress, progress
	if err := cmd.Run(); err != nil {
		return nil, fmt.Errorf("%s build: %w", b.tool, errors.Join(ctx.Err(), err))
	}
	defer b.tool.run(ctx, "rmi", own) // only a tag; one that is left does no harm
	now, err := b.Hash(architecture)
	if err != nil {
		return nil, err
	}
	if now != hash {
		return nil, fmt.Errorf("files in %s have changed since the plan was made; run the command again, or list files that always change in .containerignore", b.context)
	}
	return b.tool.save(ctx, own)
}
