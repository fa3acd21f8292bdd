package restic

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"time"
)

const (
	// host is the same on all machines, so that the backups of a volume that moves stay one series.
	host = "clusterd"
	// exitIncomplete is restic's exit code when it has made a snapshot that lacks files.
	exitIncomplete = 3
)

// ErrNoRepository says that nothing is at the repository's location, or that it can't be reached.
var ErrNoRepository = errors.New("no repository found")

// Repository is made by Parse.
type Repository struct {
	CacheDir string // empty: no cache
	Urgent   bool   // restic runs at the normal CPU priority
	// Progress may be nil. During a backup, it learns each second how much of the volume restic has read.
	Progress func(bytes, of int64)
	values   map[string]string
}

// Snapshot is one backup of one volume.
type Snapshot struct {
	ID     string    `json:"id"`
	Time   time.Time `json:"time"`
	Tags   []string  `json:"tags"`
	Parent string    `json:"parent"`
}

// Unlock removes the locks of processes that have died, and no others.
func (r *Repository) Unlock(ctx context.Context) error {
	_, err := r.run(ctx, "/", "unlock")
	return err
}

// Snapshots lists a volume's backups, the oldest first; those of all volumes if volume is empty.
func (r *Repository) Snapshots(ctx context.Context, volume string) (all []Snapshot, err error) {
	args := []string{"snapshots", "--json", "--no-lock", "--host=" + host}
	if volume != "" {
		args = append(args, "--tag="+volume)
	}
	return r.list(ctx, args)
}

func (r *Repository) list(ctx context.Context, args []string) (all []Snapshot, err error) {
	out, err := r.run(ctx, "/", args...)
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(out, &all); err != nil {
		return nil, fmt.Errorf("read restic's list of snapshots: %w", err)
	}
	sortSnapshots(all)
	return all, nil
}

// sortSnapshots sorts by time, but puts each snapshot after its parent. Otherwise one that was made
// while the clock was ahead would stay the latest.
func sortSnapshots(all []Snapshot) {
	byID, times := map[string]Snapshot{}, map[string]time.Time{}
	for _, s := range all {
		byID[s.ID] = s
	}
	var timeOf func(Snapshot) time.Time
	timeOf = func(s Snapshot) time.Time {
		if _, known := times[s.ID]; !known {
			times[s.ID] = s.Time
			if parent, has := byID[s.Parent]; has && !timeOf(parent).Before(s.Time) {
				times[s.ID] = timeOf(parent).Add(time.Nanosecond)
			}
		}
		return times[s.ID]
	}
	slices.SortStableFunc(all, func(a, b Snapshot) int { return timeOf(a).Compare(timeOf(b)) })
}

// Backup sends dir/volume, and returns the new snapshot. Files that are as in the snapshot
// parent, which may be empty, are not read.
func (r *Repository) Backup(ctx context.Context, dir, volume string, labels Labels, parent string) (Snapshot, error) {
	sent, err := r.backup(ctx, dir, volume, labels, parent)
	if failed, exited := errors.AsType[*failure](err); exited && failed.code == exitIncomplete && parent != "" {
		// After a repair, restic stores again what the parent has lost, and calls that an error.
		return r.backup(ctx, dir, volume, labels, parent)
	}
	return sent, err
}

func (r *Repository) backup(ctx context.Context, dir, volume string, labels Labels, parent string, flags ...string) (Snapshot, error) {
	used, err := measure(ctx, dir+"/"+volume)
	if err != nil {
		return Snapshot{}, err
	}
	tags := append([]string{volume}, labels.tags(used)...)
	args := []string{"backup", "--json", "--quiet", "--host=" + host, "--tag=" + strings.Join(tags, ",")}
	args = append(args, flags...)
	if parent != "" {
		args = append(args, "--parent="+parent)
	}
	var out []byte
	err = r.whenUnlocked(ctx, func() (err error) {
		out, err = r.runWithProgress(ctx, dir, append(args, "--", volume), used.lengthBytes)
		return err
	})
	id := snapshotID(out)
	if failed := new(failure); errors.As(err, &failed) && failed.code == exitIncomplete && id != "" {
		return Snapshot{}, errors.Join(err, r.whenUnlocked(ctx, func() error {
			_, err := r.run(ctx, "/", "forget", id) // or it would be restored as the latest
			return err
		}))
	}
	if err == nil && id == "" {
		err = errors.New("restic named no snapshot")
	}
	return Snapshot{ID: id, Time: labels.Instant, Tags: tags, Parent: parent}, err
}

// Restore writes a snapshot to dir/VOLUME, which must not exist.
func (r *Repository) Restore(ctx context.Context, id, dir string) error {
	return r.restore(ctx, id, dir, nil)
}

func (r *Repository) restore(ctx context.Context, id, dir string, started func(pid int)) error {
	args := []string{"restore", "--quiet", "--no-lock", "--target=" + dir, id}
	if r.KeepsHoles(ctx) {
		args = append(args, "--sparse")
	}
	before, _ := os.ReadDir(dir) // restic makes dir, or says why it can't
	err := r.despitePrune(ctx, invocation{dir: "/", args: args, started: started}, func() (err error) {
		now, _ := os.ReadDir(dir)
		for _, e := range now {
			if !slices.ContainsFunc(before, func(old os.DirEntry) bool { return old.Name() == e.Name() }) {
				err = errors.Join(err, os.RemoveAll(dir+"/"+e.Name()))
			}
		}
		return err
	})
	return explainDamage(err)
}

// snapshotID reads the output of restic backup.
func snapshotID(out []byte) string {
	var summary struct {
		ID string `json:"snapshot_id"`
	}
	for line := range bytes.Lines(out) {
		_ = json.Unmarshal(line, &summary) // other lines don't matter
	}
	return summary.ID
}

// invocation is one run of restic. Only dir and args are needed.
type invocation struct {
	dir     string
	args    []string
	stdin   io.Reader
	stdout  io.Writer
	started func(pid int)
	// endsAtVanished ends the run with errVanished, where restic would ask for the same file for minutes.
	endsAtVanished bool
}

// run returns restic's output, also with an error.
func (r *Repository) run(ctx context.Context, dir string, args ...string) (_ []byte, err error) {
	var out bytes.Buffer
	in := invocation{dir: dir, args: args, stdout: &out}
	if slices.Contains(args, "--no-lock") {
		err = r.despitePrune(ctx, in, func() error { out.Reset(); return nil })
	} else {
		err = r.execute(ctx, in)
	}
	return out.Bytes(), err
}

// execute gives restic the lowest priority, and nothing of this process's environment but PATH.
func (r *Repository) execute(ctx context.Context, in invocation) error {
	program, err := exec.LookPath("restic")
	if err != nil {
		return errors.New("restic is not installed; install the package restic on this machine")
	}
	caller := ctx
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	said := messages{giveUp: func(last retry) { cancel(r.failureAt(in.args[0], last)) }}
	if in.endsAtVanished {
		said.vanished = func(file string) {
			cancel(fmt.Errorf("restic %s: %w: %s; see restic check", in.args[0], errVanished, file))
		}
	}
	niceness := "19"
	if r.Urgent {
		niceness = "0"
	}
	cmd := exec.CommandContext(ctx, "nice", append([]string{"-n", niceness, program}, in.args...)...)
	if r.CacheDir == "" {
		cmd.Args = slices.Insert(cmd.Args, len(cmd.Args)-len(in.args)+1, "--no-cache")
	}
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=/root", "RESTIC_CACHE_DIR=" + r.CacheDir}
	for name, value := range r.values {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	cmd.Dir, cmd.Stdin, cmd.Stdout, cmd.Stderr, cmd.WaitDelay = in.dir, in.stdin, in.stdout, &said, 3*time.Second
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) } // it then removes its lock
	if err := startWithUniqueHostname(cmd); err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	// When memory runs out, restic goes before a unit does. An error means that it has ended.
	_ = os.WriteFile(fmt.Sprintf("/proc/%d/oom_score_adj", cmd.Process.Pid), []byte("500"), 0)
	if in.started != nil {
		in.started(cmd.Process.Pid)
	}
	switch err := cmd.Wait(); {
	case caller.Err() != nil && said.last.reason != "":
		return fmt.Errorf("%w; the last error: %s", context.Cause(caller), r.cause(said.last.reason))
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case err != nil:
		text := said.text.String()
		missing := strings.Contains(text, "Is there a repository at")
		return &failure{
			code: cmd.ProcessState.ExitCode(), text: "restic " + in.args[0] + ": " + cmp.Or(r.cause(text), err.Error()),
			missing: missing, absent: missing && saysMissing(text), locked: strings.Contains(text, "repository is already locked"),
			damaged: saysDamaged(text), said: text,
		}
	}
	return nil
}

// cause picks the line of restic's messages that says most. Viewers see it, so it has no keys.
func (r *Repository) cause(said string) string {
	for name, value := range r.values {
		if strings.HasPrefix(name, "AWS_") && name != "AWS_DEFAULT_REGION" && value != "" || name == repositoryVariable && strings.HasPrefix(value, "s3:") && strings.Contains(value, "@") {
			said = strings.ReplaceAll(said, strings.TrimPrefix(value, "s3:"), "$"+name)
		}
	}
	lines := strings.Split(strings.TrimSpace(said), "\n")
	line := lines[max(0, slices.IndexFunc(lines, func(l string) bool { return strings.Contains(l, "Fatal: ") }))]
	line = fromJSON(line)
	if strings.Contains(line, "There were ") {
		line += firstFileError(lines)
	}
	if where, _, is := strings.Cut(line, "unable to start the sftp session"); is {
		why := "ssh has ended" // restic sometimes exits before it has passed ssh's message on
		for _, l := range lines {
			if text, is := strings.CutPrefix(l, "subprocess ssh: "); is {
				why = strings.TrimRight(text, ".\r")
			}
		}
		line = where + why + "; check that root on this machine can log in there with sftp, without a prompt"
	}
	return strings.ToValidUTF8(fmt.Sprintf("%.300s", strings.ReplaceAll(line, "Fatal: ", "")), "?")
}

// fromJSON makes text of a message that restic has written for --json. Others stay as they are.
func fromJSON(line string) string {
	var m struct {
		Message, Item string
		Error         struct {
			Message string
			Err     syscall.Errno // older versions have only this
		}
	}
	_ = json.Unmarshal([]byte(line), &m) // a field of another type stays empty
	switch {
	case m.Message != "":
		line, _, _ = strings.Cut(m.Message, "\n")
	case m.Item != "":
		line = fmt.Sprintf("read %.150s", m.Item)
		if m.Error.Err != 0 {
			line += ": " + m.Error.Err.Error()
		} else if i := strings.LastIndex(m.Error.Message, ": "); i >= 0 { // before it, the path is repeated
			line += m.Error.Message[i:]
		}
	}
	return line
}

// failure is an exit of restic with an error.
type failure struct {
	code    int
	text    string
	missing bool
	absent  bool
	locked  bool
	damaged bool
	said    string // all of restic's messages; they may have keys
}

func (f *failure) Error() string { return f.text }
func (f *failure) Is(target error) bool {
	return target == ErrNoRepository && f.missing || target == ErrLocked && f.locked
}
