package remote

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry/api"
)

// NewCp builds the command cp.
func NewCp(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "cp FROM TO",
		Short: "Copy files between this machine and a unit",
		Long: `Copy a file or directory out of a unit or into one, with its modes. Write the unit's side
as UNIT:PATH, as the unit sees it, and the other side as a local path. If the target is a
directory that exists, the copy goes into it. DIRECTORY/. means the contents of the
directory. With - the copy is a tar archive on standard output or input.

A target that is a device or a pipe, such as /dev/stdout, is written to. So is a link or a
mounted file in the unit. Any other target that is not a plain file is refused.

Files copied into a unit belong to its root user. The unit needs a tar program, and
sync for the copy to survive a power cut.`,
		Example: `  clusterctl cp web:/etc/nginx.conf .
  clusterctl cp ./site web:/srv
  clusterctl cp db:/var/lib/data - | gzip >data.tgz`,
		Args: cli.ArgsOr(cobra.ExactArgs(2), "cp: give a source and a target; usage: clusterctl cp UNIT:PATH PATH, or PATH UNIT:PATH"),
	}
	machine := cmd.Flags().String("machine", "", "which machine, if the unit is on several: its id, an id prefix, or its host name")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		from, inFrom, comes := inUnit(args[0])
		to, inTo, goes := inUnit(args[1])
		if comes == goes {
			return cli.UsageError("cp: one path must be in a unit, and the other local: write the unit's path as UNIT:PATH")
		}
		client, err := p.Client()
		if err != nil {
			return err
		}
		at, err := oneTarget(cmd, client, from+to, *machine)
		if err != nil {
			return err
		}
		c := &copying{p: p, client: client, at: at}
		if comes {
			err = c.out(cmd.Context(), inFrom, args[1])
		} else if err = c.in(cmd.Context(), args[0], inTo); err == nil {
			err = c.sync(cmd.Context(), path.Clean(inTo))
		}
		if err != nil {
			return fmt.Errorf("cp %s %s: %w", args[0], args[1], err)
		}
		return nil
	}
	return cmd
}

// inUnit takes UNIT:PATH apart. A local path that contains a colon needs a slash before the
// colon.
func inUnit(arg string) (unit, file string, ok bool) {
	unit, file, ok = strings.Cut(arg, ":")
	if !ok || unit == "" || strings.Contains(unit, "/") || unit == "." {
		return "", "", false
	}
	clean := path.Join("/", file)
	if clean == "/" || strings.HasSuffix(file, "/.") {
		clean = strings.TrimSuffix(clean, "/") + "/." // the directory's contents
	}
	return unit, clean, true
}

// copying is one copy between this machine and a unit.
type copying struct {
	p      *cli.Program
	client *api.Client
	at     Target
}

// run runs a program in the unit, as root.
func (c *copying) run(ctx context.Context, in io.Reader, out io.Writer, argv ...string) (exit int, said string, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s, err := c.client.Exec(ctx, c.at.Name, c.at.Machine, api.Exec{Argv: argv, User: "0:0", WorkDir: "/", Stdin: in != nil})
	if err != nil {
		return 0, "", err
	}
	return Capture(ctx, s, in, out)
}

// test runs the unit's test program.
func (c *copying) test(ctx context.Context, expression ...string) (bool, error) {
	exit, said, err := c.run(ctx, nil, io.Discard, append([]string{"test"}, expression...)...)
	// The unit was not entered. Taken for a no, that would put the copy in the wrong place.
	if err == nil && exit == 1 && strings.Contains(said, "nsrun: exec-") {
		err = cli.Failure(api.ExitFailed, "%s", said)
	}
	return exit == 0, err
}

func (c *copying) skipped(file string) {
	fmt.Fprintf(c.p.Stderr, "clusterctl: warning: %q is left out: it is a device, a pipe or a socket\n", file)
}

// tool runs a program of the unit's that has to succeed.
func (c *copying) tool(ctx context.Context, in io.Reader, out io.Writer, program string, args ...string) error {
	exit, said, err := c.run(ctx, in, out, append([]string{program}, args...)...)
	switch {
	case err != nil:
		return err
	case exit == 127:
		return cli.Failure(api.ExitFailed, "%s has no %s program, which cp runs there", c.at, program)
	case exit != 0:
		return cli.Failure(api.ExitFailed, "%s", said)
	}
	return nil
}

// out copies from the unit to a local path.
func (c *copying) out(ctx context.Context, from, to string) error {
	dir, name := path.Split(from)
	if to == "-" {
		return c.tool(ctx, nil, c.p.Stdout, "tar", "-cf", "-", "-C", dir, "--", name)
	}
	as, err := localTarget(to, name)
	if err != nil {
		return err
	}
	read, write := io.Pipe()
	packed := make(chan error, 1)
	go func() {
		err := c.tool(ctx, nil, write, "tar", "-cf", "-", "-C", dir, "--", name)
		write.CloseWithError(err)
		packed <- err
	}()
	err = unpack(read, name, as, c.skipped)
	read.CloseWithError(err)
	if there := <-packed; there != nil && !errors.Is(there, err) { // otherwise the failure is local
		return there
	}
	return err
}

// localTarget is where a copy called name goes: into to, if that is a directory, else in its place.
func localTarget(to, name string) (string, error) {
	info, err := os.Stat(to)
	switch {
	case err == nil && info.IsDir() && name != ".":
		return filepath.Join(to, name), nil
	case err != nil && strings.HasSuffix(to, "/"):
		return "", cli.UsageError("%s is not a directory", to)
	}
	return to, nil
}

// in copies from a local path into the unit.
func (c *copying) in(ctx context.Context, from, to string) error {
	isDir, err := c.test(ctx, "-d", to)
	if err != nil {
		return err
	}
	if !isDir && strings.HasSuffix(to, "/.") {
		return cli.UsageError("%s is not a directory in the unit", strings.TrimSuffix(to, "."))
	}
	if from == "-" {
		if !isDir {
			return cli.UsageError("%s is not a directory in the unit, which an archive needs", to)
		}
		return c.tool(ctx, os.Stdin, io.Discard, "tar", "-xpf", "-", "-C", to)
	}
	info, err := os.Lstat(from)
	if err != nil {
		return cli.UsageError("%v", err)
	}
	whole, err := filepath.Abs(from) // .. has a name, too
	if err != nil {
		return err
	}
	name, into := filepath.Base(whole), to
	switch content := strings.HasSuffix(from, "/.") || from == "."; {
	case isDir && content:
		name = "."
	case !isDir:
		into, name = path.Split(to)
	}
	target := path.Join(into, name)
	special, err := c.test(ctx, "-L", target, "-o", "-e", target, "-a", "!", "-f", target, "-a", "!", "-d", target)
	switch {
	case err != nil:
		return err
	case special && name != ".":
		return c.writeInPlace(ctx, from, info, target)
	}
	err = c.send(ctx, from, name, into)
	if api.ExitCode(err) == api.ExitFailed && info.Mode().IsRegular() && ctx.Err() == nil {
		if there, _ := c.test(ctx, "-f", target); there { // tar can't replace a file that is mounted
			return c.writeInPlace(ctx, from, info, target)
		}
	}
	return err
}

// writeInPlace writes a local file's content to a target in the unit that is not to be replaced.
// The target keeps its owner and mode.
func (c *copying) writeInPlace(ctx context.Context, from string, info fs.FileInfo, target string) error {
	if link, err := os.Readlink(from); err == nil {
		var is strings.Builder
		if c.tool(ctx, nil, &is, "readlink", target) == nil && is.String() == link+"\n" {
			return nil // it was copied before
		}
	}
	if !info.Mode().IsRegular() {
		return notReplaced(target, "a link, a device or a pipe")
	}
	f, err := os.Open(from)
	if err != nil {
		return err
	}
	defer f.Close()
	return c.tool(ctx, f, io.Discard, "dd", "bs=65536", "of="+target)
}

// send unpacks a local file or directory in a directory of the unit, under a name.
func (c *copying) send(ctx context.Context, from, name, into string) error {
	read, write := io.Pipe()
	packed := make(chan error, 1)
	go func() {
		err := pack(ctx, write, from, name, c.skipped)
		write.CloseWithError(err)
		packed <- err
	}()
	err := c.tool(ctx, read, io.Discard, "tar", "-xpf", "-", "-C", into)
	read.Close()
	if here := <-packed; here != nil && !errors.Is(here, io.ErrClosedPipe) {
		return here
	}
	return err
}
