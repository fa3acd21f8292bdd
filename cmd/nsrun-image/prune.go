package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"golang.org/x/term"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/image/archive"
	"github.com/clusterd/clusterd/agent/image/dockerview"
)

// remove takes images' names away, and what nothing needs any more with them.
func (t *tool) remove(ctx context.Context, args []string) error {
	flags := t.flags("rmi")
	force := both(flags, "force", "f", "also remove an image that a container uses (its content stays while in use); ignore missing images")
	flags.Bool("no-prune", false, "")
	names, err := t.parseNames(flags, args, 1, 0)
	if err != nil {
		return err
	}
	store, err := t.store()
	if err != nil {
		return err
	}
	var failed []error
	for _, name := range names {
		removed, err := store.Remove(ctx, name, *force)
		t.removed(removed)
		if errors.Is(err, image.ErrNoImage) && *force { // as docker does
			t.say("%v", err)
			err = nil
		}
		failed = append(failed, err)
	}
	return errors.Join(failed...)
}

// prune removes what isn't used.
func (t *tool) prune(ctx context.Context, args []string) error {
	flags := t.flags("prune")
	all := both(flags, "all", "a", "all images that no container uses, not only those without a name")
	force := both(flags, "force", "f", "don't ask")
	keep := flags.String("keep-storage", "", "like --all, least recently used first, until `SIZE` is left: 10G, 500M")
	var filters list
	flags.Var(&filters, "filter", "only images that match `NAME=VALUE`; may be given several times")
	if rest, err := t.parse(flags, args); err != nil || len(rest) > 0 {
		return errors.Join(err, tooMany("prune", rest))
	}
	o, err := dockerview.Collection(*all, filters, *keep)
	if err != nil {
		return usageError{fmt.Errorf("prune: %w", err)}
	}
	store, err := t.store()
	if err != nil {
		return err
	}
	named := *all || *keep != ""
	what := "all images without a name"
	if named {
		what = "all images that no container uses"
	}
	if yes, err := t.sure(*force, named, "WARNING! This will remove "+what+"."); err != nil || !yes {
		return err
	}
	removed, err := store.Collect(ctx, o)
	t.removed(removed)
	fmt.Fprintln(t.stdout, "Total reclaimed space:", image.FormatSize(removed.Bytes))
	return err
}

// sure asks, on a terminal, whether to go on. Without one, what has a name is
// removed only with --force.
func (t *tool) sure(force, named bool, warning string) (bool, error) {
	file, ok := t.stdin.(*os.File)
	switch terminal := ok && term.IsTerminal(int(file.Fd())); {
	case force || !terminal && !named:
		return true, nil
	case !terminal:
		return false, errors.New("prune: removes images that have a name, and there is no terminal to ask for confirmation; add --force")
	}
	fmt.Fprintf(t.stderr, "%s\nAre you sure you want to continue? [y/N] ", warning)
	answer, err := bufio.NewReader(t.stdin).ReadString('\n')
	if err != nil && answer == "" {
		return false, err
	}
	answer = strings.ToLower(strings.TrimSpace(answer))
	return answer == "y" || answer == "yes", nil
}

func (t *tool) removed(r image.Removed) {
	for _, ref := range r.Untagged {
		if parsed, err := image.ParseReference(ref); err == nil {
			ref = parsed.Familiar()
		}
		fmt.Fprintln(t.stdout, "Untagged:", ref)
	}
	for _, d := range append(r.Blobs, r.Layers...) {
		fmt.Fprintln(t.stdout, "Deleted:", d)
	}
	if r.Later {
		t.say("a pull is in progress; unused data is deleted by the next removal or %s prune", t.name)
	}
}

// keepBudget removes what policy.conf says is too old or too much. What was just
// brought in stays, and so does what another process is busy with.
func (t *tool) keepBudget(ctx context.Context, keep ...archive.Loaded) error {
	policy, err := t.policy()
	if err != nil {
		return err
	}
	store, err := t.store()
	if err != nil && len(keep) == 0 {
		return nil // the caller has failed for the same reason
	} else if err != nil {
		return err
	}
	var ids []image.Digest
	for _, one := range keep {
		ids = append(ids, one.ConfigID)
	}
	removed, err := store.KeepBudget(ctx, policy, time.Now(), ids...)
	for _, ref := range removed.Untagged {
		t.say("removed %s: %s keeps no more", ref, t.policyFile)
	}
	if err != nil { // the requested image is here anyway
		t.say("warning: %v", err)
	}
	return nil
}
