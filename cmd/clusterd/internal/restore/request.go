package restore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"strings"
	"time"

	"filippo.io/age"

	"github.com/clusterd/clusterd/agent/volume/restic"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/config"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/identity"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/offsite"
	"github.com/clusterd/clusterd/cmd/internal/prompt"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/store/backup"
	"github.com/clusterd/clusterd/registry/version"
	"github.com/clusterd/clusterd/unit/bundle"
	"github.com/clusterd/clusterd/unit/lib/phrase"
	"github.com/clusterd/clusterd/unit/lib/smallfile"
)

// Request is what a user asks of clusterd restore. Call Open, and then Check or Run.
type Request struct {
	File               string // the backup, or the text of a repository's secret
	Repository         bool   // File describes a repository
	BackupID           string // empty: the latest
	Drill              bool
	AllowMissingImages bool
	LeaveStopped       []string // patterns of units
	Stdout, Stderr     io.Writer
	// ReceiveImage stores a pushed image on this machine. Only Run needs it.
	ReceiveImage func(ctx context.Context, name string, parcel io.Reader) error

	repositoryText []byte // nil: it is in File
	alone          bool   // the backup's machines count as lost; Run sets it before it asks
	stored         *offsite.Stored
	staleSecret    string   // the schedule's secret, if it differs from File
	dependents     []string // the starting units that need a job or timer of LeaveStopped
}

// Open reads the backup's registry into memory.
func (r *Request) Open(ctx context.Context, keys []age.Identity) (err error) {
	r.stored, err = prompt.Interruptible(ctx, func() (*offsite.Stored, error) {
		if r.Repository {
			return r.openRepository(ctx, keys)
		}
		file, err := os.Open(r.File)
		if err != nil {
			return nil, err
		}
		defer file.Close()
		saved, err := backup.Open(file, keys...)
		return &offsite.Stored{Cluster: saved}, err
	})
	if err == nil {
		err = version.Check(version.Current, minVersionOf(r.stored.Cluster))
	}
	if err != nil || len(r.LeaveStopped) == 0 {
		return err
	}
	before := returningOf(r.stored.Cluster)
	err = leaveStopped(r.stored.Cluster, r.LeaveStopped)
	r.dependents = dependentsOfStopped(r.stored.Cluster, before)
	return err
}

func (r *Request) openRepository(ctx context.Context, keys []age.Identity) (_ *offsite.Stored, err error) {
	text := r.repositoryText
	if text == nil {
		text, err = smallfile.Read(r.File)
	}
	if err != nil {
		return nil, err
	}
	repo, err := restic.Parse(text)
	if err != nil {
		return nil, err
	}
	repo.Urgent = true
	if r.repositoryText != nil { // a client sees no output meanwhile, and can't stop restic's retries
		if err := repo.Try(ctx, time.Minute); err != nil {
			return nil, err
		}
	}
	stored, err := offsite.Find(ctx, repo, r.BackupID, keys)
	if err != nil {
		return nil, err
	}
	if schedule := lookup[registry.BackupSchedule](stored.Cluster, registry.BackupScheduleKey); schedule != nil {
		if old, err := restic.Parse(secretOf(stored.Cluster, schedule.Secret)); err != nil || !old.IsSame(repo) {
			r.staleSecret = schedule.Secret
		}
	}
	return stored, nil
}

// Check reads all of the backup, and changes nothing.
func (r *Request) Check(ctx context.Context) error {
	for _, i := range r.stored.Images {
		if err := r.stored.ReadImage(ctx, i, i.Verify); err != nil {
			return fmt.Errorf("image %s: %w", i.Name, err)
		}
	}
	if err := Check(ctx, r.stored.Cluster, r.Stdout, r.Stderr); err != nil {
		return err
	}
	r.printContents(r.Stderr, r.stored.Cluster)
	return nil
}

func (r *Request) printContents(w io.Writer, saved backup.Cluster) {
	var images []string
	for _, i := range r.stored.Images {
		images = append(images, i.Name)
	}
	back := returningOf(saved)
	printNames(w, "Units that start, even if they were stopped or destroyed since", back.units)
	printNames(w, "Jobs that run, even if they have finished since", back.jobs)
	printNames(w, "Timers that start, and may repeat or skip the runs since", back.timers)
	if flag := back.stopFlag(); flag != "" {
		fmt.Fprintf(w, "To leave these jobs and timers stopped, repeat the command with:\n  %s\n", flag)
	}
	printNames(w, "Units that need a stopped job or timer, and may start it or wait for it", r.dependents)
	printNames(w, "Pushed images", images)
}

func printNames(w io.Writer, heading string, names []string) {
	if len(names) > 0 {
		fmt.Fprintf(w, "%s:\n  %s\n", heading, strings.Map(phrase.Printable, strings.Join(names, " ")))
	}
}

// Run shows the plan, calls confirm, and makes this machine the cluster's only control machine.
func (r *Request) Run(ctx context.Context, c config.Config, confirm func() error) error {
	id, err := identity.New(c, false)
	if err != nil {
		return err
	}
	alone, err := r.isAlone(ctx, id.Machine)
	if err != nil {
		return err
	}
	r.alone = alone
	saved := r.stored.Cluster
	if r.Drill {
		saved = asDrill(saved)
	}
	r.printPlan(saved, id, alone)
	if err := confirm(); err != nil {
		return err
	}
	images, err := r.loadImages(ctx, func(i offsite.Image, parcel io.Reader) error {
		return r.ReceiveImage(ctx, i.Name, parcel)
	})
	if err != nil {
		return err
	}
	added := keepOrders(saved, id.Machine, images)
	if alone {
		doubtOwnDisks(saved, id.Machine)
		added = append(added, replaceMachines(saved, id.Machine, time.Now())...)
	}
	if err := Restore(ctx, c, id, saved, added...); err != nil {
		return err
	}
	r.printNextSteps(saved, alone)
	NoteQuota(r.Stderr, c, saved)
	return nil
}

// isAlone reports whether the backup's machines count as lost. Otherwise units wait for them.
func (r *Request) isAlone(ctx context.Context, own registry.MachineID) (bool, error) {
	if r.Drill || !r.Repository {
		return r.Drill, nil
	}
	alive, err := survivors(ctx, r.stored.Cluster, own)
	if controls := alive[pki.Control]; len(controls) > 0 {
		return false, fmt.Errorf("the cluster still has a control machine (%s); to try the backup beside it, use clusterd restore --drill; if it has lost its quorum, run clusterd recover there; to replace it, stop its clusterd", phrase.SomeOf(controls))
	}
	return len(alive) == 0, err
}

func (r *Request) printPlan(saved backup.Cluster, id *identity.Identity, alone bool) {
	fmt.Fprintf(r.Stdout, "This machine, %s at %s, becomes the only control machine of cluster %s, as it was at %s (%d records).\n",
		id.Machine.Short(), id.Address, saved.ID, saved.Taken.Local().Format(time.DateTime), len(saved.Records))
	switch {
	case r.Drill:
		fmt.Fprintf(r.Stdout, "It is a drill: a copy of cluster %s, without its machines, receivers, floating addresses and ACME server. It reads backups, and never makes any. Its units have the real secrets.\n", r.stored.Cluster.ID)
	case alone:
		var lost []string
		for _, m := range under[registry.Machine](saved, registry.MachinesPrefix) {
			lost = append(lost, m.Hostname)
		}
		printNames(r.Stdout, "None of its machines answers. They must be off, or lost, since their units start here", lost)
	default:
		fmt.Fprintln(r.Stdout, "All its former control machines must be off, or lost.")
	}
	r.printContents(r.Stdout, saved)
	if len(r.LeaveStopped) > 0 && !alone {
		fmt.Fprintln(r.Stdout, "--leave-stopped does not stop a unit or timer that still runs on a machine; use clusterctl stop for that.")
	}
}

// loadImages returns the names of the images that receive has taken.
func (r *Request) loadImages(ctx context.Context, receive func(offsite.Image, io.Reader) error) (loaded []string, _ error) {
	for n, i := range r.stored.Images {
		fmt.Fprintf(r.Stderr, "Restoring image %d of %d\n", n+1, len(r.stored.Images))
		err := errors.New("it is made for " + i.Architecture)
		if i.Architecture == runtime.GOARCH || bundle.IsProgramImage(i.Name) { // any machine can store a program
			err = r.stored.ReadImage(ctx, i, func(parcel io.Reader) error { return receive(i, parcel) })
		}
		switch {
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case err == nil:
			loaded = append(loaded, i.Name)
		case r.AllowMissingImages:
			fmt.Fprintf(r.Stderr, "clusterd: warning: image %s is not restored: %v; push it again\n", i.Name, err)
		default:
			return nil, fmt.Errorf("image %s: %w; try again, or go on without it: --allow-missing-images", i.Name, err)
		}
	}
	return loaded, nil
}

func (r *Request) printNextSteps(saved backup.Cluster, alone bool) {
	step := r.printStep
	fmt.Fprintf(r.Stdout, "cluster %s is restored here\n", saved.ID)
	step("start it", "systemctl enable --now clusterd")
	if r.staleSecret != "" {
		step("its repository", "had another address or password; first: clusterctl secret set "+r.staleSecret+" "+phrase.ShellWord(r.File))
	}
	if alone {
		step("its volumes", "clusterctl restore --all")
		step("its lost machines", "clusterctl machine remove NAME")
	} else {
		step("its other machines", "find this one by themselves, if they are up; nothing is to be done there")
		step("units not in backup", "clusterctl list-units shows them as unclaimed; clusterctl adopt keeps them")
	}
	if _, scheduled := find(saved, registry.BackupScheduleKey); scheduled {
		step("its backups", "are paused; unless this is a drill: clusterctl backup --take-over")
	}
	if alone && !r.Drill {
		step("its volumes' backups", "once they are restored: clusterctl volume backup --all --take-over")
	}
	r.printCautions(saved)
}

func (r *Request) printStep(label, text string) {
	fmt.Fprintf(r.Stdout, "  %-21s %s\n", label+":", text)
}

// printCautions is about changes since the backup, which the restored cluster can't know.
func (r *Request) printCautions(saved backup.Cluster) {
	step := r.printStep
	if i := lookup[registry.Ingress](saved, registry.IngressKey); i.GetMetadata() != "" || len(i.GetAddresses()) > 0 {
		step("its ingress", "has metadata or addresses of the old site; check clusterctl ingress show")
	}
	if ports := lookup[registry.Ingress](saved, registry.IngressKey).Ports(); ports.IsLocal() {
		const text = "listens only on 127.0.0.1:%d; set up the web server in front again, or run: clusterctl ingress enable --local-ports="
		step("its ingress", fmt.Sprintf(text, ports[0]))
	}
	if _, enabled := find(saved, registry.IngressKey); enabled {
		step("access rules added since", "are lost if no ingress machine survives; apply your files before visitors reach this machine")
		step("its root for HTTPS", "has the domains of the backup; check clusterctl ingress ca before you give it to new clients")
	}
	step("destroyed since", "these units start again, and so may stopped ones; destroy or stop them again")
	step("signature rules since", "are kept only by machines that had them; check clusterctl image trust")
	step("people revoked since", "have access again until a machine that knows of the revocation becomes a control machine; to be sure: clusterctl operator revoke NAME")
}
