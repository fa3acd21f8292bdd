package hook

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

// Unit is a unit as it is to be on this machine.
type Unit struct {
	Name    unit.Name
	Hash    unit.Hash         // of the file that is wanted
	Secrets Revisions         // of its secrets that the cluster has
	Digests map[string]string // that its images are to have, by name, as far as they are known
	// Pooled and Fenced are as in its assignment.
	Pooled []string
	Fenced bool
	// Held says that its assignment has a [registry.StartOrder] that is not cleared for this boot.
	Held bool
	// ClosesPorts and GuardedPorts are as in its assignment. A unit that is only adopted lacks them.
	ClosesPorts  bool
	GuardedPorts Ports
	// Carries says that its assignment has a [registry.Carry].
	Carries bool
	// KeptHostName is the name in its [registry.KeptHostName]; empty: the assignment has none.
	KeptHostName string
	// Recreate is the last generation that asked for a new container; 0: none.
	Recreate uint64
	// VolumeSeries is the number in its [registry.VolumeSeries].
	VolumeSeries uint32
	// StopSnapshot is the ID of the release that wants a snapshot at the event [Replaced]; empty: none.
	StopSnapshot string
	// Source is the file as it was submitted: the wanted one if the plan writes it, otherwise
	// the one on the machine. Loaded is how systemd gets it; its File is nil if it can't be read.
	Source []byte
	container.Loaded
}

// Revisions are those of a unit's secrets, as NAME=REVISION in the order of names, with a
// space between two.
type Revisions string

// RevisionsOf writes revisions that are given by name.
func RevisionsOf[R uint64 | string](secrets map[string]R) Revisions {
	var all []string
	for _, name := range slices.Sorted(maps.Keys(secrets)) {
		all = append(all, fmt.Sprintf("%s=%v", name, secrets[name]))
	}
	return Revisions(strings.Join(all, " "))
}

// ByName returns the revision of each secret.
func (r Revisions) ByName() map[string]string {
	names := map[string]string{}
	for one := range strings.FieldsSeq(string(r)) {
		name, revision, _ := strings.Cut(one, "=")
		names[name] = revision
	}
	return names
}

// NsrunVerb takes apart a command that is nsrun itself; the verb is empty when it
// is another program.
func NsrunVerb(command string, isNsrun func(string) bool) (program, verb string, args []string) {
	prefixes, argv, err := unit.SplitCommand(command)
	if err != nil || !isNsrun(argv[0]) {
		return "", "", nil
	}
	program, args = argv[0], argv[1:]
	if strings.Contains(prefixes, "@") && len(args) > 0 {
		args = args[1:] // the program's argv[0]
	}
	at := slices.IndexFunc(args, func(arg string) bool { return !strings.HasPrefix(arg, "-") })
	if at < 0 {
		return program, "", nil
	}
	return program, args[at], args[at+1:]
}

// AnswerMax is how long one call to the registry or a control machine may take.
const AnswerMax = 5 * time.Second

// ErrDelayed marks the error of a step that the cluster did not answer in time. The step is tried
// again like any other, but the unit does not count as failed meanwhile.
var ErrDelayed = errors.New("waits for the cluster")

// FetchFile reads a unit file and makes sure that it is the one asked for.
func FetchFile(ctx context.Context, store registry.Records, h unit.Hash) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, AnswerMax)
	defer cancel()
	snapshot, err := store.Range(ctx, registry.Single(registry.FileKey(h)))
	switch {
	case err != nil:
		return nil, fmt.Errorf("fetch unit file %s: %w", h.Short(), err)
	case len(snapshot.Records) == 0:
		return nil, fmt.Errorf("fetch unit file %s: %w; submit the unit again", h.Short(), registry.ErrNotFound)
	}
	content := snapshot.Records[0].Value
	if got := unit.HashOf(content); got != h {
		return nil, fmt.Errorf("fetch unit file %s: %w: its content has the hash %s; submit the unit again", h.Short(), registry.ErrUnreadable, got.Short())
	}
	return content, nil
}

// Clear drops pending wake-ups, before the work that serves them all.
func Clear(signals ...<-chan struct{}) {
	for _, c := range signals {
		select {
		case <-c:
		default:
		}
	}
}

// Signal wakes the goroutine that waits on c, unless a wake-up is pending.
func Signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
