package main

import (
	"cmp"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/runtime"
	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/unit/lib/escape"
)

// pruneOptions is what the flags of the prune verbs say.
type pruneOptions struct {
	all, force, volumes bool
	filters             []string
}

func pruneFlags(o *pruneOptions) []flag {
	return []flag{
		{long: "all", short: 'a', set: boolean(&o.all), about: "all images that no container uses; also named volumes"},
		{long: "force", short: 'f', set: boolean(&o.force), about: "don't ask"},
		{long: "filter", text: list(&o.filters), arg: "KEY=VALUE", about: "until=24h, label=NAME[=VALUE], label!=NAME[=VALUE]"},
	}
}

// volumesFlag is system prune's own.
func volumesFlag(o *pruneOptions) flag {
	return flag{long: "volumes", set: boolean(&o.volumes), about: "volumes without a name that no container uses, too"}
}

func (o *pruneOptions) parse(args []string, more ...flag) error {
	rest, err := parse(append(pruneFlags(o), more...), args, true)
	if err == nil && len(rest) > 0 {
		err = usageError{fmt.Errorf("%q is one argument too many", rest[0])}
	}
	return err
}

// toPrune reads the flags of a prune, asks, and returns what the filters let through.
func (con *console) toPrune(args []string, what string) (fits func(*runtime.Container) bool, err error) {
	o := &pruneOptions{}
	if err := o.parse(args); err != nil {
		return nil, err
	}
	if fits, err = o.filter(time.Now()); err != nil {
		return nil, err
	}
	return fits, con.confirm(o, what)
}

// pruneContainers removes containers that have ended.
func (a *app) pruneContainers(args []string) error {
	fits, err := a.toPrune(args, "This will remove all stopped containers.")
	if err != nil {
		return err
	}
	bytes, err := a.removeStopped(fits)
	fmt.Fprintln(a.stdout, "Total reclaimed space:", image.FormatSize(bytes))
	return err
}

func (a *app) removeStopped(fits func(*runtime.Container) bool) (bytes int64, err error) {
	all, err := a.dir.List()
	if err != nil {
		return 0, err
	}
	var errs []error
	title := "Deleted Containers:\n"
	for _, c := range all {
		if c.Live != nil || !fits(c) {
			continue
		}
		own := a.dir.OwnBytes(c.Name)
		switch err := a.dir.Remove(c.Name); {
		case err == nil:
			fmt.Fprintf(a.stdout, "%s%s\n", title, c.ID)
			title, bytes = "", bytes+own
		case !errors.Is(err, store.ErrUnknown): // somebody was faster
			errs = append(errs, err)
		}
	}
	if title == "" {
		fmt.Fprintln(a.stdout)
		errs = append(errs, a.dir.SyncRemovals())
	}
	return bytes, errors.Join(errs...)
}

// filter reads until= and label=.
func (o *pruneOptions) filter(now time.Time) (func(*runtime.Container) bool, error) {
	var tests []func(*runtime.Container) bool
	for _, f := range o.filters {
		key, value, ok := strings.Cut(f, "=")
		switch {
		case ok && key == "until":
			until, err := image.ParseUntil(value, now)
			if err != nil {
				return nil, usageError{fmt.Errorf("--filter=%s: %w", f, err)}
			}
			tests = append(tests, func(c *runtime.Container) bool { return cmp.Or(c.Ended, c.Created).Before(until) })
		case ok && (key == "label" || key == "label!"):
			tests = append(tests, func(c *runtime.Container) bool { return labelled(c.Labels, value) == (key == "label") })
		default:
			return nil, usageError{fmt.Errorf("--filter=%s: the filters are until=, label= and label!=", f)}
		}
	}
	return func(c *runtime.Container) bool {
		return !slices.ContainsFunc(tests, func(test func(*runtime.Container) bool) bool { return !test(c) })
	}, nil
}

// labelled says whether one of labels is NAME or NAME=value.
func labelled(labels []string, want string) bool {
	for _, l := range labels {
		if name, _, _ := strings.Cut(l, "="); l == want || name == want {
			return true
		}
	}
	return false
}

// prune removes volumes no container has: those without a name of their
// own, as docker does, and with --all the others. What a unit made stays, as its networks
// do: the unit may only be stopped, and then no container has it.
func (vs namedVolumes) prune(args []string) error {
	o := &pruneOptions{}
	if err := o.parse(args); err != nil {
		return err
	}
	which := "all volumes without a name that no container uses"
	if o.all {
		which = "all volumes that no container uses and no unit made"
	}
	if err := vs.confirm(o, "This will remove "+which+", with their data, and the partial copies of interrupted moves."); err != nil {
		return err
	}
	bytes, err := vs.removeUnused(o.all, o.filters)
	more, partialErr := vs.removePartialCopies(o)
	fmt.Fprintln(vs.stdout, "Total reclaimed space:", image.FormatSize(bytes+more))
	return errors.Join(err, partialErr)
}

// removePartialCopies removes what interrupted moves of volumes have left. No filter selects them.
func (vs namedVolumes) removePartialCopies(o *pruneOptions) (bytes int64, err error) {
	if len(o.filters) > 0 {
		return 0, nil
	}
	names, err := vs.dir.PartialCopies().List()
	for _, name := range names {
		own := store.DiskBytes(vs.dir.PartialCopies().Dir(name))
		switch failed := vs.dir.PartialCopies().Remove(name); {
		case failed == nil:
			fmt.Fprintf(vs.stdout, "Deleted partial copy: %s%s\n", store.PartialPrefix, name)
			bytes += own
		case !errors.Is(failed, store.ErrReceiving):
			err = errors.Join(err, failed)
		}
	}
	return bytes, err
}

func (vs namedVolumes) removeUnused(all bool, filters []string) (bytes int64, err error) {
	volumes, err := vs.dir.Volumes().List()
	if err != nil {
		return 0, err
	}
	var errs []error
	title := "Deleted Volumes:\n"
	for _, v := range volumes {
		if v.Unreadable != nil { // a label or an alias may protect it
			errs = append(errs, v.Unreadable)
			continue
		}
		fits, err := volumeFits(v, filters)
		if err != nil {
			return bytes, err
		}
		if !fits || len(v.Users)+len(v.Aliases) > 0 || !all && !store.Anonymous(v.Name) {
			continue
		}
		own := store.DiskBytes(v.Dir)
		if err := vs.dir.Volumes().Remove(v.Name); err != nil {
			errs = append(errs, err)
			continue
		}
		fmt.Fprintf(vs.stdout, "%s%s\n", title, v.Name)
		title, bytes = "", bytes+own
	}
	if title == "" {
		fmt.Fprintln(vs.stdout)
	}
	return bytes, errors.Join(errs...)
}

// pruneSystem removes stopped containers, then images, and with --volumes volumes.
func (a *app) pruneSystem(args []string) error {
	o := &pruneOptions{}
	if err := o.parse(args, volumesFlag(o)); err != nil {
		return err
	}
	fits, err := o.filter(time.Now())
	if err != nil {
		return err
	}
	what := "This will remove:\n  - all stopped containers\n  - all networks that no container uses\n  - all images without a name"
	if o.all {
		what = "This will remove:\n  - all stopped containers\n  - all networks that no container uses\n  - all images that no container uses"
	}
	what += "\n  - all partial copies of interrupted volume moves"
	if o.volumes {
		what += "\n  - all volumes without a name that no container uses, with their data"
	}
	if err := a.confirm(o, what); err != nil {
		return err
	}
	bytes, err := a.removeStopped(fits)
	partial, partialErr := a.volumes().removePartialCopies(o)
	bytes += partial
	err = errors.Join(err, partialErr, a.networks().removeUnused(fits))
	if o.volumes {
		more, volumesErr := a.volumes().removeUnused(false, nil)
		bytes, err = bytes+more, errors.Join(err, volumesErr)
	}
	program, lookErr := imageProgram()
	if lookErr != nil {
		return errors.Join(err, lookErr)
	}
	images := []string{"--root", a.dir.Images(), "prune", "--force", fmt.Sprintf("--all=%t", o.all)}
	for _, f := range o.filters {
		images = append(images, "--filter", f)
	}
	fmt.Fprintf(a.stdout, "Containers and volumes: %s\nImages:\n", image.FormatSize(bytes))
	cmd := exec.Command(program, images...)
	cmd.Args[0] = a.name
	cmd.Stdout, cmd.Stderr = a.stdout, escape.Bypass(a.stderr)
	return errors.Join(err, cmd.Run())
}
