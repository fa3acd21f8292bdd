package node

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"github.com/clusterd/clusterd/agent/systemd/tools"
	"github.com/clusterd/clusterd/agent/volume/restic"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/identity"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/offsite"
	"github.com/clusterd/clusterd/cmd/release"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/policy/rotation"
	"github.com/clusterd/clusterd/registry/server"
	"github.com/clusterd/clusterd/registry/server/secrets"
	"github.com/clusterd/clusterd/registry/store/backup"
	"github.com/clusterd/clusterd/registry/store/snapshot"
	"github.com/clusterd/clusterd/registry/volume/repository"
)

// BackupVerb is the command of clusterd that calls [ServeBackup].
const BackupVerb = "backup-job"

// backupOrder is what that command reads.
type backupOrder struct {
	Job     offsite.Job
	DataDir string
	Machine registry.MachineID
	API     string // this machine's host:port
}

// backupLine is what that command writes: lines with Progress, and at last one with the outcome.
type backupLine struct {
	offsite.Outcome
	Progress string `json:",omitempty"`
}

func (c *controller) backupScheduler(copied *registry.Cache, store registry.Records, leader registry.Precondition) offsite.Scheduler {
	return offsite.Scheduler{
		Cache: copied, Store: store, Leader: leader, Log: c.log, Next: restic.Next, Write: c.writeBackup, Do: c.runBackup,
		Secret: func(view registry.View, name string) ([]byte, error) {
			authority, err := c.id.PKI.Authority()
			if err != nil {
				return nil, err
			}
			return secrets.ForClusterBackup(view, authority, name)
		},
	}
}

func (c *controller) writeBackup(w io.Writer, view registry.View) error {
	records, err := rotation.ForBackup(view, c.id.Cluster, c.held.Authority)
	if err != nil {
		return err
	}
	keys, err := c.held.PEM()
	if err != nil {
		return err
	}
	header := snapshot.Header{ID: c.id.Cluster, Taken: time.Now(), Revision: view.Revision(), Version: release.Version(), AwayLimit: c.AwayLimit}
	return backup.Write(w, keys, header, records)
}

// runBackup runs a job in a service, where restic can write to a directory and its memory is not the daemon's.
func (c *controller) runBackup(ctx context.Context, job offsite.Job) (outcome offsite.Outcome, err error) {
	self, err := os.Executable()
	if err != nil {
		return outcome, err
	}
	service := tools.Service{Prefix: "clusterd-backup-", Description: "Backup of the cluster", StopWait: 5 * time.Second,
		Flags: []string{"--uid=0", "--nice=10", "--property=KillMode=mixed"}}
	cmd := service.Command(ctx, self, BackupVerb)
	var said bytes.Buffer
	lines, out := io.Pipe()
	defer out.Close()
	cmd.Stdout = out
	cmd.Stderr = &said
	cmd.WaitDelay = time.Second
	stdin, err := cmd.StdinPipe() // open until the job or this process ends
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return outcome, err
	}
	_ = json.NewEncoder(stdin).Encode(backupOrder{job, c.DataDir, c.id.Machine, c.id.HostPort(c.APIPort)}) // Wait says why it doesn't read
	var reading sync.WaitGroup
	var unread error
	reading.Go(func() { outcome, unread = readOutcome(lines, job.Progress) })
	err = cmd.Wait()
	out.Close()
	reading.Wait()
	if err != nil {
		return outcome, fmt.Errorf("run clusterd %s on %s: %w: %s", BackupVerb, identity.Hostname(), err, bytes.TrimSpace(said.Bytes()))
	}
	return outcome, unread
}

// readOutcome reads the output of [ServeBackup] to its end. progress may be nil.
func readOutcome(from io.Reader, progress func(string)) (offsite.Outcome, error) {
	for lines := json.NewDecoder(from); ; {
		var line backupLine
		if err := lines.Decode(&line); err != nil || line.Progress == "" {
			_, _ = io.Copy(io.Discard, from) // the command must be able to end
			return line.Outcome, err
		}
		if progress != nil {
			progress(line.Progress)
		}
	}
}

// ServeBackup carries out the job on stdin. It gives up when stdin ends, as when the daemon dies.
func ServeBackup(ctx context.Context, stdin io.Reader, stdout io.Writer) error {
	var order backupOrder
	if err := json.NewDecoder(stdin).Decode(&order); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		defer cancel()
		_, _ = io.Copy(io.Discard, stdin) // an error is an end, too
	}()
	order.Job.Progress = func(what string) {
		_ = json.NewEncoder(stdout).Encode(backupLine{Progress: what}) // without a reader, stdin ends too
	}
	outcome, err := order.run(ctx)
	if err != nil {
		outcome.Failure = fmt.Sprintf("on %s: %v", identity.Hostname(), err)
	}
	if errors.Is(err, repository.ErrUnknown) {
		outcome.Failure += "; if it is lost: clusterctl backup --now --new-repository"
	}
	return json.NewEncoder(stdout).Encode(outcome)
}

func (o backupOrder) run(ctx context.Context) (outcome offsite.Outcome, err error) {
	repo, err := restic.Parse(o.Job.Secret)
	if err != nil {
		return outcome, fmt.Errorf("read the secret: %w", err)
	}
	credentials, err := identity.PKI(o.DataDir).Machine()
	if err != nil {
		return outcome, err
	}
	peers := server.NewPeers(credentials)
	own, err := peers.Client(o.Machine, o.API)
	if err != nil {
		return outcome, err
	}
	err = repo.Open(ctx, restic.Opening{Machine: string(o.Machine), Program: BackupVerb, Replace: o.Job.NewRepository,
		Ask: func(ctx context.Context, s repository.Sighting) (repository.Answer, error) {
			return rpc.Do(ctx, own, repository.SightCall, s)
		}})
	if err != nil {
		return outcome, err
	}
	outcome.Local = repo.IsLocal()
	outcome.Snapshot, err = o.Job.Run(ctx, repo, offsite.FetchWith(peers.Client))
	return outcome, err
}
