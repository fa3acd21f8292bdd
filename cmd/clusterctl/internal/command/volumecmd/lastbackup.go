package volumecmd

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/calls/unitcalls"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
)

// BackUpLast makes one backup of volumes that are about to be deleted, and waits for it.
func BackUpLast(ctx context.Context, p *cli.Program, client *api.Client, volumes []string) error {
	request := volumecalls.LastBackupRequest{Attempt: rand.Text(), Volumes: volumes}
	_, err := awaitBackups(p, func() (api.VolumeBackups, error) {
		return rpc.Do(ctx, client, volumecalls.LastBackupCall, request)
	})
	if err != nil && ctx.Err() == nil {
		return fmt.Errorf("%w; no volume was deleted; correct that, or add --%s", err, volumecalls.AllowNoBackup)
	}
	return err
}

// WithBackups returns the names of the volumes that have backups.
func WithBackups(volumes []api.Volume) (names []string) {
	for _, v := range volumes {
		if v.Backup != nil {
			names = append(names, v.Name)
		}
	}
	return names
}

// PrintLastBackups is the dry run of [BackUpLast].
func PrintLastBackups(p *cli.Program, volumes []string) {
	for _, name := range volumes {
		fmt.Fprintf(p.Stdout, "Volume %s would get a last backup\n", name)
	}
}

// removal is one run of volume rm.
type removal struct {
	p             *cli.Program
	client        *api.Client
	names         []string
	first         api.Volume // the one of names[0]
	backedUp      []string   // those of names that get a last backup
	allowNoBackup bool
}

func (r *removal) findBackedUp(all []api.Volume) {
	if !r.allowNoBackup {
		stays := func(name string) bool { return !slices.Contains(r.names, name) }
		r.backedUp = slices.DeleteFunc(WithBackups(all), stays)
	}
}

// call fills in the real call or that of the dry run.
func (r *removal) call(call rpc.Call[api.None, api.None]) rpc.Call[api.None, api.None] {
	return rpc.With(rpc.With(rpc.At(call, r.names[0]), "machine", string(r.first.Machine)), "with", r.names[1:]...)
}

// check makes the checks of the removal, and changes nothing.
func (r *removal) check(ctx context.Context) error {
	return rpc.Send(ctx, r.client, r.call(unitcalls.DryRunRemoveVolumeCall), api.None{})
}

func (r *removal) run(ctx context.Context) error {
	if len(r.backedUp) > 0 {
		if err := r.check(ctx); err != nil {
			return err
		}
		if err := BackUpLast(ctx, r.p, r.client, r.backedUp); err != nil {
			return err
		}
	}
	return rpc.Send(ctx, r.client, volumecalls.WaivingBackup(r.call(rpc.Of(api.RemoveVolumeCall)), r.allowNoBackup),
		api.None{})
}
