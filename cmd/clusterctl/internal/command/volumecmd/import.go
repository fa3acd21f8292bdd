package volumecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/await"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
)

func newVolumeImport(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "import NAME [FILE|-]",
		Short: "Fill a volume from a tar archive",
		Long: `Fill a volume from a tar archive, in FILE or on standard input. It may be compressed with gzip.

The archive is unpacked next to the volume, and replaces the volume's content in one step. If
that fails, the volume stays as it was. No unit may use the volume meanwhile; --stop stops the
units, and starts them again even if the import fails or the command is interrupted.

With --machine, a volume that does not exist is created. Units that name it then run on that
machine. This needs the role admin.`,
		Example: "  clusterctl volume import pgdata pgdata.tar --replace --stop\n  tar -c -C ./site . | clusterctl volume import pages --machine m2",
		Args:    cli.CheckArgs(cobra.RangeArgs(1, 2)),
	}
	m := volumeImport{p: p, wait: &await.Flags{}}
	flags := cmd.Flags()
	flags.StringVar(&m.request.Machine, "machine", "", "the machine that has the volume, if several do, or on which to create it")
	flags.BoolVar(&m.request.Replace, "replace", false, "discard the content of a volume that is not empty")
	flags.BoolVar(&m.request.Stop, "stop", false, "stop the units that use the volume, and start them again afterwards")
	flags.BoolVar(&m.request.DropAttributes, "drop-attributes", false, "leave out the ACLs and extended attributes that the machine's disk can't store")
	flags.DurationVar(&m.wait.Timeout, "timeout", defaultTimeout, "how long units may take to stop, and to start again")
	flags.BoolVar(&m.dryRun, "dry-run", false, "make the checks and print the plan, but change nothing; the archive is not read")
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) error {
		m.client, m.name = client, args[0]
		archive, err := openArchive(archiveArg(args))
		if err != nil {
			return cli.UsageError("volume import %s: %v", m.name, err)
		}
		defer archive.Close()
		return m.run(cmd.Context(), archive)
	})
	return cmd
}

func openArchive(name string) (f *os.File, err error) {
	if f = os.Stdin; name != "-" {
		if f, err = os.Open(name); err != nil {
			return nil, err
		}
	}
	if info, err := f.Stat(); err == nil && info.IsDir() {
		return nil, errors.Join(fmt.Errorf("%s is a directory; send it as an archive: tar -c -C %[1]s . | clusterctl volume import NAME", name), f.Close())
	}
	if output.IsTerminal(f) {
		return nil, errors.Join(errors.New("the input is a terminal; name a file, or read from a pipe"), f.Close())
	}
	return f, nil
}

type volumeImport struct {
	p       *cli.Program
	client  *api.Client
	wait    *await.Flags
	request api.VolumeImport
	name    string // of the volume
	dryRun  bool
}

func (m *volumeImport) run(ctx context.Context, archive io.Reader) (err error) {
	if m.request.Machine, err = machineID(ctx, m.client, "volume import", m.request.Machine); err != nil {
		return err
	}
	all, err := currentVolumes(ctx, m.client, "volume import", []string{m.name})
	if err != nil {
		return err
	}
	done := "imported"
	if len(copiesOf(all, m.name)) == 0 {
		done = "created and imported"
	}
	w := watcher{p: m.p, client: m.client, verb: "volume import " + m.name, wait: m.wait, archive: archive, report: func(part volumecalls.Part) {
		reportPart(m.p, "import", part, "")
		fmt.Fprintf(m.p.Stdout, "Volume %s %s on %s\n", m.name, done, part.Machine)
	}}
	w.dryRun = m.dryRun
	return w.run(ctx, volumecalls.OperationRequest{Volumes: []string{m.name}, Stop: m.request.Stop, Import: &m.request})
}
