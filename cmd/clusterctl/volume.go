package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

const volumeLong = `

A unit stays with its named volumes. While their machine is away the unit waits, and a drain
leaves it there. With Data=fresh in [X-Cluster] it may start elsewhere, with empty volumes.`

func newVolume(p *program) *cobra.Command {
	cmd := asGroup(&cobra.Command{
		Use:     "volume",
		Aliases: []string{"volumes"},
		Short:   "List the named volumes of all machines, move and remove them",
		Long:    "List the named volumes of all machines, move and remove them." + volumeLong,
		Example: "  clusterctl volume move pgdata m2 --stop",
	})
	cmd.AddCommand(newVolumeList(p), newVolumeMove(p), newVolumeRemove(p), newVolumeProblems(p), newVolumeAcknowledge(p))
	return cmd
}

func volumeColumns(bool) []column[api.Volume] {
	return []column[api.Volume]{
		{"name", func(v api.Volume) string { return v.Name }},
		{"machine", func(v api.Volume) string {
			text := cmp.Or(v.Hostname, v.Machine.Short())
			if v.MachineIs != api.StateAlive {
				text += " (" + v.MachineIs + ")"
			}
			return text
		}},
		{"id", func(v api.Volume) string { return string(v.Machine) }},
		{"size", func(v api.Volume) string {
			if v.Bytes == 0 {
				return "-"
			}
			return size(v.Bytes)
		}},
		{"units", func(v api.Volume) string { return cmp.Or(unitNames(v.Units), "-") }},
		{"used", func(v api.Volume) string {
			if v.Used.IsZero() {
				return "-"
			}
			return v.Used.Local().Format(time.DateTime)
		}},
	}
}

func unitNames(units []unit.Name) string {
	var names []string
	for _, u := range units {
		names = append(names, string(u))
	}
	return strings.Join(names, ",")
}

// size writes bytes for people.
func size(bytes uint64) string {
	n, name := float64(bytes), "B"
	for _, next := range []string{"KiB", "MiB", "GiB", "TiB"} {
		if n < 1024 {
			break
		}
		n, name = n/1024, next
	}
	if n < 10 && name != "B" {
		return fmt.Sprintf("%.1f %s", n, name)
	}
	return fmt.Sprintf("%.0f %s", n, name)
}

func newVolumeList(p *program) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List the named volumes, where they are and which units had them",
		Long:    "List the named volumes, where they are and which units had them, the latest first; USED is since when." + volumeLong,
		Example: "  clusterctl volume list",
		Args:    withArgs(cobra.NoArgs),
	}
	flags := addTableFlags(cmd, volumeColumns, "name", "machine", "size", "units", "used")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		client, err := p.client()
		if err != nil {
			return err
		}
		defer client.Close()
		list, err := client.Volumes(cmd.Context())
		if err != nil {
			return fmt.Errorf("volume list: %w", err)
		}
		if err := printList(p.stdout, flags, volumeColumns, list.Volumes, list.Volumes); err != nil {
			return err
		}
		return p.age(list.Stale)
	}
	return cmd
}

// findVolume returns the volume that is meant, ignoring the machine passed as but.
func (p *program) findVolume(ctx context.Context, client *api.Client, verb, name, machine, but string) (api.Volume, error) {
	list, err := client.Volumes(ctx)
	if err != nil {
		return api.Volume{}, fmt.Errorf("%s: %w", verb, err)
	}
	if list.Stale > 0 {
		return api.Volume{}, failure(api.ExitNoAnswer, "%s: the registry does not answer, and nothing was changed; a majority of the control machines must be up", verb)
	}
	all := list.Volumes
	found := slices.DeleteFunc(slices.Clone(all), func(v api.Volume) bool {
		return v.Name != name || but != "" && string(v.Machine) == but || machine != "" && string(v.Machine) != machine
	})
	switch len(found) {
	case 0:
		if but != "" && slices.ContainsFunc(all, func(v api.Volume) bool { return v.Name == name }) {
			return api.Volume{}, failure(api.ExitFailed, "%s: %s is there already", verb, name)
		}
		return api.Volume{}, failure(api.ExitUnknown, "%s: no such volume %s; see clusterctl volume list", verb, name)
	case 1:
		return found[0], nil
	}
	var on []string
	for _, v := range found {
		on = append(on, cmp.Or(v.Hostname, v.Machine.Short()))
	}
	return api.Volume{}, usageError("%s: %s is on several machines: %s; say which one is meant", verb, name, strings.Join(on, ", "))
}

func newVolumeRemove(p *program) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "rm NAME",
		Aliases: []string{"remove"},
		Short:   "Remove a volume with all that is in it",
		Long:    "Remove a volume with all that is in it. One that a unit runs with is refused.",
		Example: "  clusterctl volume rm pgdata --yes",
		Args:    withArgs(cobra.ExactArgs(1)),
	}
	machine := cmd.Flags().String("machine", "", "the machine that has it, where several do")
	yes := cmd.Flags().BoolP("yes", "y", false, "don't ask")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		ctx := cmd.Context()
		client, err := p.client()
		if err != nil {
			return err
		}
		defer client.Close()
		if *machine != "" {
			m, err := findMachine(ctx, client, "volume rm", *machine)
			if err != nil {
				return err
			}
			*machine = string(m.ID)
		}
		v, err := p.findVolume(ctx, client, "volume rm", args[0], *machine, "")
		if err != nil {
			return err
		}
		on := cmp.Or(v.Hostname, v.Machine.Short())
		if !*yes {
			what := v.Name + " on " + on
			if v.Bytes > 0 {
				what += ", " + size(v.Bytes)
			}
			if len(v.Units) > 0 {
				what += ", of " + unitNames(v.Units)
			}
			if err := p.agree(ctx, "volume rm", "Remove "+what+", for good?"); err != nil {
				return err
			}
		}
		if err := client.RemoveVolume(ctx, v.Name, v.Machine); err != nil {
			return fmt.Errorf("volume rm: %w", err)
		}
		fmt.Fprintf(p.stdout, "Volume %s removed from %s\n", v.Name, on)
		return nil
	}
	return cmd
}

func newVolumeMove(p *program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "move NAME MACHINE",
		Short: "Move a volume to another machine, and the units that use it",
		Long: `Move a volume to another machine, and the units that use it.

The units must not run meanwhile; --stop stops them and starts them again there. The
data goes from machine to machine. The old copy is removed once the new one was compared
with it. If the command is interrupted, type it again: it continues where it was.` + volumeLong,
		Example: "  clusterctl volume move pgdata m2 --stop",
		Args:    withArgs(cobra.ExactArgs(2)),
	}
	stop := cmd.Flags().Bool("stop", false, "stop the units that run with it, and start them again there")
	keep := cmd.Flags().Bool("keep", false, "leave the old copy where it is")
	from := cmd.Flags().String("from", "", "the machine that has it, where several do")
	timeout := cmd.Flags().Duration("timeout", 5*time.Minute, "how long units may take to stop, and to start again")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		client, err := p.client()
		if err != nil {
			return err
		}
		defer client.Close()
		m := volumeMove{p: p, client: client, wait: &waitFlags{timeout: *timeout}, keep: *keep}
		return m.run(cmd.Context(), args[0], args[1], *from, *stop)
	}
	return cmd
}

type volumeMove struct {
	p      *program
	client *api.Client
	wait   *waitFlags
	keep   bool
}

func (m volumeMove) run(ctx context.Context, name, machine, from string, stop bool) error {
	to, err := findMachine(ctx, m.client, "volume move", machine)
	if err != nil {
		return err
	}
	if from != "" {
		had, err := findMachine(ctx, m.client, "volume move", from)
		if err != nil {
			return err
		}
		from = string(had.ID)
	}
	v, err := m.p.findVolume(ctx, m.client, "volume move", name, from, string(to.ID))
	if err != nil {
		return err
	}
	had, err := findMachine(ctx, m.client, "volume move", string(v.Machine))
	if err != nil {
		return err
	}
	for _, end := range []api.Machine{had, to} { // before units are stopped for nothing
		if outOfReach(end.State) {
			return failure(api.ExitFailed, "volume move: %s can't go from %s to %s: %s is %s; try again once it is back", name, called(had), called(to), called(end), end.State)
		}
	}
	var stopped []unit.Name
	if stop {
		if stopped, err = m.stop(ctx, v); err != nil {
			if ctx.Err() != nil && len(stopped) > 0 {
				return interruptedMove(name, machine, stopped)
			}
			return err
		}
	}
	err = m.copy(ctx, v, to)
	if err != nil && ctx.Err() != nil {
		return interruptedMove(name, machine, stopped)
	}
	if err != nil && !stop {
		if running, _ := m.running(ctx, v); len(running) > 0 { // only for the advice
			return fmt.Errorf("%w; or add --stop, which stops the units and starts them again on %s", err, called(to))
		}
	}
	if len(stopped) == 0 {
		return err
	}
	// If the copy failed, they run again where they were.
	return errors.Join(err, m.change(ctx, "start", "launched", stopped))
}

// interruptedMove says how to go on after an interruption.
func interruptedMove(name, machine string, stopped []unit.Name) error {
	next := "clusterctl volume move " + name + " " + machine
	if len(stopped) == 0 {
		return failure(api.ExitCanceled, "volume move: interrupted; to go on: %s", next)
	}
	names := strings.ReplaceAll(unitNames(stopped), ",", " ")
	return failure(api.ExitCanceled, "volume move: interrupted, with %s stopped; to go on: %s && clusterctl start %s", names, next, names)
}

// stop stops the units that run with a volume, and returns them.
func (m volumeMove) stop(ctx context.Context, v api.Volume) ([]unit.Name, error) {
	running, err := m.running(ctx, v)
	if err != nil {
		return nil, err
	}
	return running, m.change(ctx, "stop", "loaded", running)
}

// running returns the units that run with a volume.
func (m volumeMove) running(ctx context.Context, v api.Volume) ([]unit.Name, error) {
	var running []unit.Name
	for _, name := range v.Units {
		u, err := m.client.Unit(ctx, name)
		switch {
		case api.ExitCode(err) == api.ExitUnknown:
		case err != nil:
			return nil, fmt.Errorf("volume move: %w", err)
		case u.Target == "launched" && u.On(v.Machine) != nil && !unit.MakesVolume(name):
			running = append(running, name)
		}
	}
	return running, nil
}

func (m volumeMove) change(ctx context.Context, verb, target string, units []unit.Name) error {
	request := api.Apply{Why: "its volume is moved"}
	for _, name := range units {
		request.Changes = append(request.Changes, api.Change{Name: name, Target: target, Existing: true})
	}
	return m.p.apply(ctx, m.client, verb, request, units, nil, m.wait)
}

func (m volumeMove) copy(ctx context.Context, v api.Volume, to api.Machine) error {
	line := m.p.live()
	began := time.Now()
	arrived := int64(0)
	err := m.client.MoveVolume(ctx, v.Name, api.VolumeMove{Machine: string(to.ID), From: string(v.Machine), Keep: m.keep}, func(now api.VolumeProgress) {
		arrived = now.Bytes
		text := fmt.Sprintf("%s: %s", v.Name, size(uint64(now.Bytes)))
		if now.Of > 0 {
			text += fmt.Sprintf(" of %s", size(uint64(max(now.Of, now.Bytes))))
		}
		if spent := time.Since(began).Seconds(); spent > 1 {
			text += fmt.Sprintf(", %s/s", size(uint64(float64(now.Bytes)/spent)))
		}
		line.show(text)
	})
	line.clear()
	if err != nil {
		return fmt.Errorf("volume move: %w", err)
	}
	kept := ""
	if m.keep {
		kept = "; the old copy stays on " + cmp.Or(v.Hostname, v.Machine.Short())
	}
	fmt.Fprintf(m.p.stdout, "Volume %s moved to %s, %s copied%s\n", v.Name, called(to), size(uint64(arrived)), kept)
	return nil
}
