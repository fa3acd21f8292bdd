package volumecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/await"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/unitcmd"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

func newVolumeImport(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "import NAME [FILE|-]",
		Short: "Fill a volume from a tar archive",
		Long: `Fill a volume from a tar archive, in FILE or on standard input. It may be compressed with gzip.

The archive is unpacked next to the volume, and replaces the volume's content in one step. If
that fails, the volume stays as it was. No unit may use the volume meanwhile; --stop stops the
units, and starts them again even if the import fails.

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
	flags.DurationVar(&m.wait.Timeout, "timeout", 5*time.Minute, "how long units may take to stop, and to start again")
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
}

func (m *volumeImport) run(ctx context.Context, archive io.Reader) (err error) {
	if m.request.Machine, err = machineID(ctx, m.client, "volume import", m.request.Machine); err != nil {
		return err
	}
	all, err := currentVolumes(ctx, m.client, "volume import", []string{m.name})
	if err != nil {
		return err
	}
	plan, err := api.PlanVolumeImportCall.At(m.name).Do(ctx, m.client, m.request)
	if err != nil {
		return fmt.Errorf("volume import %s: %w", m.name, err)
	}
	if err = m.change(ctx, "stop", api.TargetLoaded, plan.Stop); err == nil {
		err = m.send(ctx, plan.Volumes[0], archive, len(copiesOf(all, m.name)) == 0)
	}
	if err != nil && ctx.Err() != nil {
		err = cli.Failure(api.ExitCanceled, "volume import %s: interrupted; the volume has either its old content or the whole archive", m.name)
	}
	// The volume is whole in any case, so its units can run.
	return errors.Join(err, m.change(context.WithoutCancel(ctx), "start", api.TargetLaunched, plan.Stop))
}

func (m *volumeImport) send(ctx context.Context, v api.Volume, archive io.Reader, creates bool) error {
	m.request.Machine = string(v.Machine)
	if err := api.SendArchive(ctx, m.client, api.ImportVolumeCall.At(v.Name), m.request, archive); err != nil {
		return fmt.Errorf("volume import %s: %w", v.Name, err)
	}
	done := "imported"
	if creates {
		done = "created and imported"
	}
	fmt.Fprintf(m.p.Stdout, "Volume %s %s on %s\n", v.Name, done, v.Called())
	return nil
}

func (m *volumeImport) change(ctx context.Context, verb, target string, units []unit.Name) error {
	request := api.Apply{Why: "import of volume " + m.name}
	request.Changes = output.Map(units, func(name unit.Name) api.Change { return api.Change{Name: name, Target: target, Existing: true} })
	return unitcmd.Apply(ctx, m.p, m.client, verb, request, units, nil, m.wait)
}
