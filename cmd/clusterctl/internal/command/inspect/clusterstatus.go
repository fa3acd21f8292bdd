package inspect

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/journalcmd"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/machinecmd"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/status/attention"
	"github.com/clusterd/clusterd/registry/volume/verification"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// problemsShown is how many fit on one screen with the rest.
const problemsShown = 5

// clusterJSON is the cluster's status for programs.
type clusterJSON struct {
	Verdict  string              `json:"verdict"`
	Problems []attention.Problem `json:"problems"`
	Survives survives            `json:"survives"`
	// Acknowledged are not among the Problems.
	Acknowledged []attention.Problem `json:"acknowledged,omitempty"`
	// Repositories are those that backups go to.
	Repositories []verification.Repository `json:"repositories,omitempty"`
	Backups      *api.BackupCoverage       `json:"backups,omitempty"`
}

// clusterStatus shows the whole cluster on one screen.
func clusterStatus(ctx context.Context, p *cli.Program, client *api.Client, full, asJSON bool) error {
	list, err := client.Machines(ctx)
	if err != nil {
		return fmt.Errorf("status: %w", err)
	}
	units, err := client.Units(ctx)
	if err != nil {
		return fmt.Errorf("status: %w", err)
	}
	survives := askSurvives(ctx, client, list, full)
	if survives.AnyOneMachine && hasBareQuorum(list.Machines) { // a control machine has come since
		if list, err = client.Machines(ctx); err != nil {
			return fmt.Errorf("status: %w", err)
		}
	}
	p.Warn(cmp.Or(list.Notice, units.Notice))
	report, err := attention.Ask(ctx, client)
	if err != nil {
		return fmt.Errorf("status: %w", err)
	}
	all, acknowledged := attention.Split(report.Problems)
	repositories := askRepositories(ctx, client)
	coverage := askCoverage(ctx, client)
	colour := p.Colours()
	dot, groups := output.Green, attention.Groups(all, problemsShown)
	if len(groups) > 0 {
		dot = cli.ColourOf(groups[0].Problem)
	}
	if asJSON {
		open := append([]attention.Problem{}, all...)
		document := clusterJSON{attention.Verdict(groups), open, survives, acknowledged, repositories, coverage}
		err := output.PrintJSON(p.Stdout, document)
		return cmp.Or(err, p.NoteStale(max(list.Stale, units.Stale, report.Stale)))
	}
	fmt.Fprintf(p.Stdout, "%s cluster: %s\n", colour.In(dot, "●"), attention.Verdict(groups))
	fmt.Fprint(p.Stdout, countLines(list, units.Units))
	fmt.Fprint(p.Stdout, backupLines(coverage, time.Now()))
	fmt.Fprint(p.Stdout, verifiedLines(repositories, time.Now()))
	fmt.Fprintf(p.Stdout, "   Survives: %s\n", survives.Text)
	if shared := survives.SharedLine(); shared != "" {
		fmt.Fprintf(p.Stdout, "   Replicas: %s\n", shared)
	}
	for _, q := range survives.Quorums {
		fmt.Fprintf(p.Stdout, "    Members: %s\n", strings.Map(phrase.Printable, q.Warning))
	}
	fmt.Fprint(p.Stdout, releasesLine(list.Machines))
	printMutes(ctx, p, client)
	outages, others := attention.CutOutages(groups)
	printFirst(p, outages)
	printFirst(p, others)
	offerRestoreOfAll(ctx, p, client, all)
	printFirst(p, attention.Groups(acknowledged, 0))
	journalcmd.PrintLastEvents(ctx, p, client)
	return p.NoteStale(max(list.Stale, units.Stale, report.Stale))
}

// countLines sums up machines and units. It presents nothing in a stale list as the present state.
func countLines(list api.Machines, units []api.Unit) string {
	control, when := controlText(list.Machines), ""
	if list.Stale > 0 {
		control, when = "the cluster store doesn't answer", "last known: "
		if members := machinecmd.MachineNames(list.Machines, machinecmd.IsControlMachine); members != "" {
			control = "no quorum answers (" + members + ")"
		}
	}
	return fmt.Sprintf("   Machines: %s\n    Control: %s\n      Units: %s\n", when+machineCounts(list.Machines), control, when+unitCounts(units))
}

// printFirst prints the groups that fit, and says where to see the rest.
func printFirst(p *cli.Program, groups []attention.Group) {
	for _, g := range groups[:min(len(groups), problemsShown)] {
		p.PrintGroup(g)
	}
	if more := len(groups) - problemsShown; more > 0 {
		fmt.Fprintf(p.Stdout, "\nand %d more: clusterctl is-system-running lists all\n", more)
	}
}

func printMutes(ctx context.Context, p *cli.Program, client *api.Client) {
	list, _ := rpc.Do(ctx, client, monitorcalls.ListReceiversCall, api.None{}) // its failure is among the problems
	for _, r := range list.Receivers {
		if !r.MutedUntil.IsZero() {
			fmt.Fprintf(p.Stdout, "      Muted: %s until %s\n", r.Name, output.LocalTime(r.MutedUntil, time.DateTime))
		}
	}
}

// tally counts words and lists them, the most frequent first.
func tally(words []string) string {
	counts := map[string]int{}
	for _, w := range words {
		counts[w]++
	}
	sorted := slices.SortedFunc(maps.Keys(counts), func(a, b string) int {
		return cmp.Or(counts[b]-counts[a], strings.Compare(a, b))
	})
	for i, w := range sorted {
		sorted[i] = fmt.Sprintf("%d %s", counts[w], w)
	}
	return cmp.Or(strings.Join(sorted, ", "), "none")
}

func machineCounts(machines []api.Machine) string {
	text := tally(output.Map(machines, func(m api.Machine) string { return m.State }))
	for _, is := range []struct {
		word string
		ok   func(api.Machine) bool
	}{
		{"cordoned", func(m api.Machine) bool { return m.Cordon && !m.Drain }},
		{"drained", func(m api.Machine) bool { return m.Drain && m.Units == 0 }},
		{"drained, but with units", func(m api.Machine) bool { return m.Drain && m.Units > 0 }},
	} {
		if names := machinecmd.MachineNames(machines, is.ok); names != "" {
			text += "; " + is.word + ": " + names
		}
	}
	return text
}

// countMembers counts the members of etcd, and those of them that can vote.
func countMembers(machines []api.Machine) (members, living int) {
	for _, m := range machines {
		if m.Member {
			members++
		}
		if m.Member && m.MemberFault == "" && !deploy.OutOfReach(m.State) {
			living++
		}
	}
	return members, living
}

// hasBareQuorum reports whether etcd has several members, and needs each one that is alive.
func hasBareQuorum(machines []api.Machine) bool {
	members, living := countMembers(machines)
	return members > 1 && living == members/2+1
}

// controlText says which machines control the cluster, and whether enough of them are there.
func controlText(machines []api.Machine) string {
	members, living := countMembers(machines)
	leader := cmp.Or(machinecmd.MachineNames(machines, func(m api.Machine) bool { return m.Leader }), "nobody")
	if members == 0 {
		return leader + " leads; etcd is external"
	}
	text := fmt.Sprintf("%d of %d alive (%s); %s leads", living, members, machinecmd.MachineNames(machines, machinecmd.IsControlMachine), leader)
	switch {
	case living <= members/2:
		text += "; too few for a quorum"
	case hasBareQuorum(machines):
		text += "; one more failure loses the quorum"
	}
	return text
}

// unitCounts counts units by their state on their machines.
func unitCounts(units []api.Unit) string {
	var words []string
	for _, r := range unitRows(units, false) {
		switch is := r.states(); {
		case slices.Contains(is, "pending") && r.State == nil:
			words = append(words, "pending")
		case r.State != nil && r.State.Sub == "auto-restart":
			words = append(words, "restarting")
		default:
			words = append(words, cmp.Or(r.active(), "on the way"))
		}
	}
	return tally(words)
}

// showMachine shows one machine, and which of its units have problems.
func (s *statusPrinter) showMachine(ctx context.Context, m api.Machine) error {
	units, err := s.client.MachineUnits(ctx, m.ID)
	if err != nil {
		return fmt.Errorf("status %s: %w", output.MachineName(m), err)
	}
	for i := range units.Units { // only their state on this machine counts
		u := &units.Units[i]
		u.States = slices.DeleteFunc(slices.Clone(u.States), func(at api.UnitState) bool { return at.Machine != m.ID })
	}
	dot, role := output.Green, "ordinary machine"
	if deploy.OutOfReach(m.State) {
		dot, s.exit = output.Red, cmp.Or(s.exit, api.ExitInactive)
	}
	if m.Member {
		role = "control machine"
	}
	if m.Choice != "" {
		role += ", " + m.Choice
	}
	if m.Leader {
		role += ", leads the cluster"
	}
	m.Units = len(units.Units)
	fmt.Fprintf(s.Stdout, "%s %s - %s\n", s.Colours().In(dot, "●"), output.MachineName(m), machinecmd.MachineState(m))
	fmt.Fprintf(s.Stdout, "    Machine: %s\n    Address: %s\n       Role: %s\n   Software: clusterd %s, systemd %s\n",
		m.ID, cmp.Or(m.Address, "not known"), role, cmp.Or(m.Software, "?"), cmp.Or(m.Facts["systemd"], "?"))
	if m.Floor != "" {
		fmt.Fprintf(s.Stdout, "      Min version: %s\n", m.Floor)
	}
	if m.Memory > 0 {
		fmt.Fprintf(s.Stdout, "        Has: %s, %s of memory\n", output.Plural(int(m.CPUs), "CPU", "CPUs"), phrase.Size(m.Memory))
	}
	if text := machinecmd.MetadataText(m.Metadata); text != "" {
		fmt.Fprintf(s.Stdout, "   Metadata: %s\n", text)
	}
	fmt.Fprintf(s.Stdout, "      Units: %s\n", unitCounts(units.Units))
	found := attention.Mark(ctx, s.client, attention.List([]api.Machine{m}, units.Units, time.Now()))
	s.result.Machines = append(s.result.Machines, m)
	s.result.Units = append(s.result.Units, units.Units...)
	s.result.Problems = append(s.result.Problems, found...)
	for _, g := range attention.Groups(found, len(units.Units)) {
		s.PrintGroup(g)
	}
	journalcmd.PrintLastEvents(ctx, s.Program, s.client, string(m.ID))
	return nil
}
