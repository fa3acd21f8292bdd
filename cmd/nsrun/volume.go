package main

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/clusterd/clusterd/agent/runtime"
	"github.com/clusterd/clusterd/agent/runtime/store"
)

// namedVolumes creates, shows and prunes the machine's volumes.
type namedVolumes struct {
	*console
	dir *runtime.Dir
}

func (a *app) volumes() namedVolumes { return namedVolumes{console: &a.console, dir: a.dir} }

// volume is docker volume create, ls, rm, inspect and prune.
func (a *app) volume(args []string) error {
	if len(args) == 0 {
		return errors.New("which of create, ls, rm, inspect and prune?")
	}
	verb, args := args[0], args[1:]
	if slices.Contains(args, "--help") || slices.Contains(args, "-h") {
		return a.help([]string{"volume", verb})
	}
	switch verb {
	case "create":
		return a.volumes().create(args)
	case "ls", "list":
		return a.volumes().list(args)
	case "rm", "remove":
		force := false
		names, err := parse(volumeRmFlags(&force), args, true)
		if err != nil {
			return err
		}
		a.reap("volume rm")
		return a.each(names, func(name string) error {
			real, err := a.dir.Volumes().Find(name)
			if err == nil {
				err = a.dir.Volumes().Remove(real)
			}
			if force && errors.Is(err, store.ErrNoVolume) {
				return errNothing
			}
			return err
		})
	case "inspect":
		return a.volumes().inspect(args)
	case "prune":
		return a.volumes().prune(args)
	case "help", "--help", "-h":
		return a.help([]string{"volume"})
	}
	return usageError{fmt.Errorf("%s: no such command%s", verb, didYouMean(verb, "volume ", slices.Values([]string{"create", "ls", "rm", "inspect", "prune"})))}
}

func volumeRmFlags(force *bool) []flag {
	return []flag{{long: "force", short: 'f', set: boolean(force), about: "ignore networks that don't exist"}}
}

// volumeOptions is what the flags of volume create say.
type volumeOptions struct {
	name     string
	ignore   bool
	about    store.VolumeInfo
	uid, gid int
}

func volumeCreateFlags(o *volumeOptions) []flag {
	return []flag{
		{long: "name", text: text(&o.name), arg: "NAME", about: "another way to write the name"},
		{long: "ignore", set: boolean(&o.ignore), about: "no effect: an existing volume is always left unchanged"},
		{long: "alias", text: list(&o.about.Aliases), arg: "FILE.volume", about: "the name by which units refer to it"},
		{long: "label", short: 'l', text: list(&o.about.Labels), arg: "NAME[=VALUE]", about: "set a label on the volume"},
		{long: "opt", short: 'o', text: volumeOption(&o.about.Options), arg: "NAME=VALUE", about: "type=, device= and o=: mount this file system, as with mount(8)"},
		{long: "uid", text: id(&o.uid), arg: "NUMBER", about: "the directory belongs to this user in the container"},
		{long: "gid", text: id(&o.gid), arg: "NUMBER", about: "the directory belongs to this group in the container"},
		{long: "driver", short: 'd', text: func(v string) error {
			if v != "local" {
				return fmt.Errorf("%s: volumes are directories of this machine; mount the driver's storage with options: --opt type=… --opt device=… --opt o=…", v)
			}
			return nil
		}},
	}
}

func id(at *int) func(string) error {
	return func(v string) error {
		n, err := strconv.ParseInt(v, 10, 32)
		if err != nil || n < 0 {
			return fmt.Errorf("%s: write a number; names are known in the container only", v)
		}
		*at = int(n)
		return nil
	}
}

// volumeOption reads an option of docker's driver local.
func volumeOption(at *[]string) func(string) error {
	return func(v string) error {
		switch key, value, _ := strings.Cut(v, "="); {
		case key != "type" && key != "device" && key != "o":
			return fmt.Errorf("%s: there are type=, device= and o=", v)
		case value != "":
			*at = append(*at, v)
		}
		return nil
	}
}

func (vs namedVolumes) create(args []string) error {
	o := volumeOptions{}
	names, err := parse(volumeCreateFlags(&o), args, true)
	switch {
	case err != nil:
		return err
	case len(names) > 1 || len(names) == 1 && o.name != "":
		return usageError{errors.New("write one name")}
	case len(names) == 1:
		o.name = names[0]
	case o.name == "":
		o.name = store.NewID()
	}
	if !store.ValidName(o.name) {
		return usageError{fmt.Errorf("%q: letters, digits, _ . and - only, two at least, a letter or digit first", o.name)}
	}
	o.about.Created = time.Now().UTC().Truncate(time.Second)
	if err := vs.dir.Volumes().Create(o.name, o.about, o.uid, o.gid); err != nil {
		return err
	}
	fmt.Fprintln(vs.stdout, o.name)
	return nil
}

func volumeLsFlags(quiet *bool, filters *[]string) []flag {
	return []flag{
		{long: "quiet", short: 'q', set: boolean(quiet), about: "print names only"},
		{long: "filter", short: 'f', text: list(filters), arg: "KEY=VALUE", about: "name=, label=NAME[=VALUE], dangling=true"},
		{long: "format", takes: true, why: "not implemented; leave it out"},
	}
}

// volumeFits says whether a volume is among those that filters ask for. For one key any
// value will do.
func volumeFits(v store.NamedVolume, filters []string) (bool, error) {
	fits := map[string]bool{}
	for _, f := range filters {
		key, value, _ := strings.Cut(f, "=")
		is := false
		switch key {
		case "name":
			is = strings.Contains(v.Name, value) || slices.Contains(v.Aliases, value)
		case "label":
			is = labelled(v.Labels, value)
		case "label!":
			is = !labelled(v.Labels, value)
		case "dangling":
			is = (len(v.Users) == 0) == (value == "true" || value == "1")
		default:
			return false, usageError{fmt.Errorf("--filter=%s: the filters are name=, label=, label!= and dangling=", f)}
		}
		fits[key] = fits[key] || is
	}
	for _, is := range fits {
		if !is {
			return false, nil
		}
	}
	return true, nil
}

func (vs namedVolumes) list(args []string) error {
	quiet, filters := false, []string(nil)
	if _, err := parse(volumeLsFlags(&quiet, &filters), args, false); err != nil {
		return err
	}
	all, err := vs.dir.Volumes().List()
	if err != nil {
		return err
	}
	w := tabwriter.NewWriter(vs.stdout, 0, 8, 4, ' ', 0)
	if !quiet {
		fmt.Fprintln(w, "DRIVER\tVOLUME NAME")
	}
	for _, v := range all {
		if v.Unreadable != nil {
			fmt.Fprintf(vs.stderr, "%s: volume: warning: %v\n", vs.name, v.Unreadable)
		}
		fits, err := volumeFits(v, filters)
		if err != nil {
			return err
		}
		if !fits {
			continue
		}
		if quiet {
			fmt.Fprintln(w, v.Name)
		} else {
			fmt.Fprintf(w, "local\t%s\n", v.Name)
		}
	}
	return w.Flush()
}

func (vs namedVolumes) inspect(args []string) error {
	format := ""
	names, err := parse(formatFlags(&format), args, true)
	if err != nil {
		return err
	}
	if len(names) == 0 {
		return errors.New("which volume? write its name")
	}
	all, err := vs.dir.Volumes().List()
	if err != nil {
		return err
	}
	var found []any
	var errs []error
	for _, name := range names {
		err := fmt.Errorf("%s: %w", name, store.ErrNoVolume)
		for _, v := range all {
			if v.Name == name || slices.Contains(v.Aliases, name) {
				found, err = append(found, aboutVolume(v)), v.Unreadable
			}
		}
		errs = append(errs, err)
	}
	return errors.Join(append(errs, vs.show(format, found))...)
}

// aboutVolume is what inspect shows.
func aboutVolume(v store.NamedVolume) map[string]any {
	shown := map[string]any{
		"Name": v.Name, "Driver": "local", "Mountpoint": v.Dir, "Scope": "local", "Labels": nil, "Options": nil,
		"Aliases": v.Aliases, // not docker's
	}
	if len(v.Labels) > 0 {
		shown["Labels"] = pairs(v.Labels)
	}
	if len(v.Options) > 0 {
		shown["Options"] = pairs(v.Options)
	}
	if !v.Created.IsZero() {
		shown["CreatedAt"] = v.Created
	}
	return shown
}
