package restic

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"time"
)

const (
	// host is the same on all machines, so that the backups of a volume that moves stay one series.
	host       = "clusterd"
	historyTag = "history="
	// exitIncomplete is restic's exit code when it has made a snapshot that lacks files.
	exitIncomplete = 3
)

// ErrNoRepository says that nothing is at the repository's location, or that it can't be reached.
var ErrNoRepository = errors.New("no repository found")

// Repository is made by Parse.
type Repository struct {
	CacheDir string
	values   map[string]string
}

// Snapshot is one backup of one volume.
type Snapshot struct {
	ID     string    `json:"id"`
	Time   time.Time `json:"time"`
	Tags   []string  `json:"tags"`
	Parent string    `json:"parent"`
}

// History tells apart volumes that have had the same name; empty: the snapshot doesn't say.
func (s Snapshot) History() string {
	for _, tag := range s.Tags {
		if history, is := strings.CutPrefix(tag, historyTag); is {
			return history
		}
	}
	return ""
}

// Unlock removes the locks of processes that have died, and no others.
func (r *Repository) Unlock(ctx context.Context) error {
	_, err := r.run(ctx, "/", "unlock")
	return err
}

// Snapshots lists a volume's backups, the oldest first.
func (r *Repository) Snapshots(ctx context.Context, volume string) (all []Snapshot, err error) {
	out, err := r.run(ctx, "/", "snapshots", "--json", "--no-lock", "--host="+host, "--tag="+volume)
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

// Backup sends dir/volume, and returns the new snapshot's ID. Files that are as in the snapshot
// parent, which may be empty, are not read.
func (r *Repository) Backup(ctx context.Context, dir, volume, history, parent string) (string, error) {
	args := []string{"backup", "--json", "--quiet", "--host=" + host, "--tag=" + volume, "--tag=" + historyTag + history}
	if parent != "" {
		args = append(args, "--parent="+parent)
	}
	out, err := r.run(ctx, dir, append(args, "--", volume)...)
	var summary struct {
		ID string `json:"snapshot_id"`
	}
	for line := range bytes.Lines(out) {
		_ = json.Unmarshal(line, &summary) // other lines don't matter
	}
	if failed := new(failure); errors.As(err, &failed) && failed.code == exitIncomplete && summary.ID != "" {
		_, left := r.run(ctx, "/", "forget", summary.ID) // or it would be restored as the latest
		return "", errors.Join(err, left)
	}
	if err == nil && summary.ID == "" {
		err = errors.New("restic named no snapshot")
	}
	return summary.ID, err
}

// Restore writes a snapshot to dir/VOLUME. Sparse files stay sparse with restic 0.15 or later.
func (r *Repository) Restore(ctx context.Context, id, dir string) error {
	help, err := r.run(ctx, "/", "restore", "--help")
	if err != nil {
		return err
	}
	args := []string{"restore", "--quiet", "--no-lock", "--target=" + dir, id}
	if bytes.Contains(help, []byte("--sparse")) {
		args = append(args, "--sparse")
	}
	_, err = r.run(ctx, "/", args...)
	return err
}

// run gives restic the lowest priority, and nothing of this process's environment but PATH.
func (r *Repository) run(ctx context.Context, dir string, args ...string) ([]byte, error) {
	program, err := exec.LookPath("restic")
	if err != nil {
		return nil, errors.New("restic is not installed; install the package restic on this machine")
	}
	cmd := exec.CommandContext(ctx, "nice", append([]string{"-n", "19", program}, args...)...)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=/root", "RESTIC_CACHE_DIR=" + r.CacheDir}
	for name, value := range r.values {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	var out, said bytes.Buffer
	cmd.Dir, cmd.Stdout, cmd.Stderr, cmd.WaitDelay = dir, &out, &said, 3*time.Second
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) } // it then removes its lock
	if err := cmd.Start(); err != nil {
		return nil, cmp.Or(context.Cause(ctx), err)
	}
	// When memory runs out, restic goes before a unit does. An error means that it has ended.
	_ = os.WriteFile(fmt.Sprintf("/proc/%d/oom_score_adj", cmd.Process.Pid), []byte("500"), 0)
	switch err := cmd.Wait(); {
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case err != nil:
		return out.Bytes(), &failure{
			code: cmd.ProcessState.ExitCode(), text: "restic " + args[0] + ": " + cmp.Or(r.cause(said.String()), err.Error()),
			missing: strings.Contains(said.String(), "Is there a repository at"),
		}
	}
	return out.Bytes(), nil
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
}

func (f *failure) Error() string        { return f.text }
func (f *failure) Is(target error) bool { return f.missing && target == ErrNoRepository }
