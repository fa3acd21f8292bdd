package volumecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

func newVolumeExport(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "export NAME [FILE|-]",
		Short: "Save the content of a volume as a tar archive",
		Long: `Save the content of a volume as a tar archive, in FILE or on standard output.

The archive keeps owners, modes, modification times, links and extended attributes. An existing
FILE is replaced only by a complete archive. This needs the role admin.

The archive is of one instant. A volume with Copies= or Backup= is read from a snapshot, while its
units keep running. Any other needs --stop if a running unit can write to it.`,
		Example: "  clusterctl volume export pgdata pgdata.tar --stop\n  clusterctl volume export pgdata | gzip >pgdata.tar.gz",
		Args:    cli.CheckArgs(cobra.RangeArgs(1, 2)),
	}
	machine := cmd.Flags().String("machine", "", "the machine to export it from, if several have it")
	snapshot := cmd.Flags().String("snapshot", "", "export the volume as it is in this snapshot, of any kind")
	stop := cmd.Flags().Bool("stop", false, "stop the units that use the volume, and start them again afterwards")
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) error {
		ctx, file := cmd.Context(), archiveArg(args)
		if err := p.CheckDataFile(file); err != nil {
			return fmt.Errorf("volume export %s: %w", args[0], err)
		}
		m, err := machineID(ctx, client, "volume export", *machine)
		if err != nil {
			return err
		}
		if cmd.Flags().Changed("snapshot") {
			return exportSnapshot(ctx, p, client, args, *snapshot, m)
		}
		all, err := currentVolumes(ctx, client, "volume export", args[:1])
		if err != nil {
			return err
		}
		v, err := findVolume(all, "volume export", args[0], m, "")
		if err != nil {
			return err
		}
		to := &archiveWriter{name: file}
		export := func() error {
			_, err := api.ExportVolumeCall.At(v.Name).With("machine", string(v.Machine)).Copy(ctx, client, api.None{}, to)
			return cmp.Or(to.err, err) // Copy would blame the connection for a full disk
		}
		pause := unitPause{p: p, client: client}
		err = to.fill(ctx, p, func() error {
			if *stop {
				if err := pause.begin(ctx, v); err != nil {
					return err
				}
			}
			return export()
		})
		err = errors.Join(err, pause.end(ctx))
		if err != nil {
			return fmt.Errorf("volume export %s: %w", v.Name, err)
		}
		p.Report.Set(exportResult{Volume: v.Name, File: file, Bytes: to.bytes})
		if file != "-" {
			p.Note("Volume %s on %s exported to %s, %s", v.Name, v.Called(), file, phrase.Size(to.bytes))
		}
		return nil
	})
	return cmd
}

func exportSnapshot(ctx context.Context, p *cli.Program, client *api.Client, args []string, snapshot, machine string) error {
	volume, file := args[0], archiveArg(args)
	if err := checkSnapshotName("volume export", volume, snapshot); err != nil {
		return err
	}
	to := &archiveWriter{name: file}
	err := to.fill(ctx, p, func() error {
		_, err := api.ExportVolumeSnapshotCall.At(volume).At(snapshot).With("machine", machine).Copy(ctx, client, api.None{}, to)
		return cmp.Or(to.err, err)
	})
	if err != nil {
		return fmt.Errorf("volume export %s: %w", volume, err)
	}
	p.Report.Set(exportResult{Volume: volume, File: file, Bytes: to.bytes})
	if file != "-" {
		p.Note("Snapshot %s of %s exported to %s, %s", snapshot, volume, file, phrase.Size(to.bytes))
	}
	return nil
}

// archiveArg returns the FILE of NAME [FILE|-].
func archiveArg(args []string) string {
	if len(args) < 2 {
		return "-"
	}
	return args[1]
}

// machineID resolves --machine; empty stays empty.
func machineID(ctx context.Context, client *api.Client, verb, machine string) (string, error) {
	if machine == "" {
		return "", nil
	}
	m, err := cli.FindMachine(ctx, client, verb, machine)
	return string(m.ID), err
}

// archiveWriter is the FILE of an export.
type archiveWriter struct {
	name  string
	to    io.Writer
	bytes uint64
	err   error // of the last write
}

// fill opens the file, and calls write. A pipe gets the data as it comes, because an archive
// may be too large for a temporary file.
func (w *archiveWriter) fill(ctx context.Context, p *cli.Program, write func() error) error {
	switch {
	case w.name == "-":
		w.name, w.to = "standard output", p.Stdout
	case cli.IsSpecialFile(w.name):
		f, err := os.OpenFile(w.name, os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		defer f.Close()
		w.to = f
	default:
		var failed error
		err := p.WriteFile(ctx, w.name, func(f *os.File) error {
			w.to = f
			failed = write()
			return failed
		})
		if err != nil && failed == nil {
			return fmt.Errorf("write %s: %w", w.name, err)
		}
		return err
	}
	if output.IsTerminal(w.to) {
		return cli.UsageError("%s is a terminal; name a file, or write to a pipe", w.name)
	}
	return write()
}

func (w *archiveWriter) Write(p []byte) (int, error) {
	n, err := w.to.Write(p)
	if w.bytes += uint64(n); err != nil {
		w.err = fmt.Errorf("write %s: %w", w.name, cli.FileError(err))
	}
	return n, err
}
