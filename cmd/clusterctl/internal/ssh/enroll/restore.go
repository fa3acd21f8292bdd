package enroll

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/ssh/sshhost"
	"github.com/clusterd/clusterd/cmd/internal/siterestore"
	"github.com/clusterd/clusterd/registry/api"
)

// Restore makes the first machine restore a cluster's registry, instead of creating an empty one.
type Restore struct {
	siterestore.Request
	// Agree is called with the backup before it is restored. Its error ends the plan.
	Agree func(context.Context, siterestore.Backup) error
}

// restoreFile exists from before a machine restores a registry until [Plan.EndRestore]. It has one of
// these words, since a later command could no longer tell survivors from new machines.
const (
	restoreFile = "/etc/clusterd/machine-add.restore"

	wholeSite     = "site"
	withSurvivors = "survivors"
)

// ErrOtherCluster means that the machines are in another cluster than the backup's.
var ErrOtherCluster = errors.New("the backup is of another cluster")

// ErrNotRestored ends a command that a repetition would not finish.
var ErrNotRestored = errors.New("the packages are installed, but nothing is restored")

// restorer is the machine that reads the backup.
func (p *Plan) restorer() *change {
	return slices.Concat(
		p.where(func(c *change) bool { return c.Machine == p.founder }),
		p.where(func(c *change) bool { return c.restoring != "" && c.Cluster != "" }),
		p.where(func(c *change) bool { return c.control }),
		p.changes)[0]
}

// isRestoring reports whether the plan begins a restore, or finishes one.
func (p *Plan) isRestoring() bool {
	return p.Restore != nil && (p.founder != nil || p.restorer().restoring != "")
}

// checkRestore keeps a forgotten flag from ending a restore halfway.
func (p *Plan) checkRestore(m *Machine) {
	switch {
	case p.Restore != nil, m.restoring == "":
	case m == p.founder:
		p.refuse(m, "an interrupted command was restoring a cluster there; add --restore and --key, or delete %s to create an empty one", restoreFile)
	default:
		p.warn(m, "a restore is not finished there; to finish it, add --restore and --key")
	}
}

// readBackup needs the package and restic on the machine, so it can't be a part of the first plan.
func (p *Plan) readBackup(ctx context.Context, progress Progress) error {
	c := p.restorer()
	read := step{text: "read the backup", run: func(ctx context.Context) (err error) {
		p.backup, err = askClusterd(ctx, c, "", p.Restore.Request)
		return err
	}}
	switch err := runSteps(ctx, progress, c.Machine, []step{read}); {
	case err != nil && p.founder != nil:
		return fmt.Errorf("%w\nmachine add: %w", err, ErrNotRestored)
	case err != nil:
		return err
	case p.founder != nil:
		return p.Restore.Agree(ctx, p.backup)
	}
	if p.backup.Cluster != p.cluster {
		return fmt.Errorf("%s: it is in cluster %s, and %w, %s; name a new server, or give this one's cluster up there: systemctl stop clusterd && rm -r /var/lib/clusterd",
			c.Target, p.cluster, ErrOtherCluster, p.backup.Cluster)
	}
	p.backup.HasSurvivors = c.restoring == withSurvivors
	return nil
}

func (p *Plan) restoreStep(c *change) step {
	text := "restore the cluster at " + c.address.String() + "; the key is sent there, and not stored"
	return step{text: text, run: func(ctx context.Context) error {
		request := p.Restore.Request
		request.Agreed = &p.backup
		kind := wholeSite
		if p.backup.HasSurvivors {
			kind = withSurvivors
		}
		_, err := askClusterd(ctx, c, noteScript(restoreFile, kind)+"\n", request)
		return err
	}}
}

// replacementFlags lets a reinstalled server join the restored cluster, which still lists its machine ID.
// The cluster refuses that if the listed machine is alive.
func (p *Plan) replacementFlags(ctx context.Context, c *change, cluster Cluster) (string, error) {
	if !p.isRestoring() {
		return "", nil
	}
	listed, err := cluster.Machines(ctx)
	if slices.ContainsFunc(listed, func(m api.Machine) bool { return m.ID == c.MachineID }) {
		return " --replace --yes", nil
	}
	return "", err
}

func askClusterd(
	ctx context.Context, c *change, before string, request siterestore.Request,
) (found siterestore.Backup, _ error) {
	script := before + siterestore.Command
	if c.enters {
		script += c.address.flags()
	}
	input, err := json.Marshal(request)
	if err != nil {
		return found, err
	}
	answer, err := c.Shell.Run(ctx, sshhost.Locked(script), input)
	if err == nil {
		err = json.Unmarshal([]byte(answer), &found)
	}
	return found, err
}

// Restored returns the backup whose registry Apply, or an interrupted command, has restored. The caller
// restores the volumes, and then calls EndRestore. After that, isOpen is false for each later plan.
func (p *Plan) Restored() (_ siterestore.Backup, isOpen bool) { return p.backup, p.isRestoring() }

// EndRestore records that the restore is complete.
func (p *Plan) EndRestore(ctx context.Context) error {
	return scriptStep(p.restorer().Machine, "", "rm -f "+restoreFile+"; sync /etc/clusterd").run(ctx)
}
