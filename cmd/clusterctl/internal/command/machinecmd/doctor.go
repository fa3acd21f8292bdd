package machinecmd

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/agent/doctor"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/remote"
	"github.com/clusterd/clusterd/registry/api"
)

// checkResult is a finding, and on which machine.
type checkResult struct {
	Machine string `json:"machine"`
	doctor.Finding
}

func checkupColumns(bool) []output.Column[checkResult] {
	return []output.Column[checkResult]{
		{Name: "machine", Cell: func(c checkResult) string { return c.Machine }},
		{Name: "grade", Cell: func(c checkResult) string { return string(c.Grade) }},
		{Name: "about", Cell: func(c checkResult) string { return c.About }},
		{Name: "is", Cell: func(c checkResult) string { return c.Is }},
		{Name: "fix", Cell: func(c checkResult) string { return c.Fix }},
	}
}

// NewDoctor builds the command doctor.
func NewDoctor(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:        "doctor [MACHINE...]",
		SuggestFor: []string{"check", "diagnose"},
		Short:      "Check machines, and name the fix for each problem",
		Long: `Check systemd, kernel, cgroups, paths, SELinux, firewall, clock, disks, names, certificate and
versions, and whether machines reach each other. Each finding has its fix. Without a name, all
machines are checked. With --here it is only this machine, which may be in no cluster yet.

The grade is bad or doubt. A doubt is a warning: it works now, but may fail later. The exit
code is 1 if something is bad.`,
		Example: "  clusterctl doctor\n  clusterctl doctor --here      before clusterd init or join",
	}
	flags := output.AddTableFlags(cmd, checkupColumns, "machine", "grade", "about", "is", "fix")
	here := cmd.Flags().Bool("here", false, "check this machine only, without the cluster")
	all := cmd.Flags().BoolP("all", "a", false, "also show the checks that passed")
	reach := cmd.Flags().StringSlice("reach", nil, "host:port that this machine has to reach, with --here")
	raw := cmd.Flags().Bool("raw", false, "print the raw results for another clusterctl, with --here")
	cmd.Flags().Lookup("raw").Hidden = true
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		var found []checkResult
		switch {
		case *here && len(args) > 0:
			return cli.UsageError("doctor: --here checks only this machine; leave out %s", strings.Join(args, " "))
		case *here:
			seen, err := checkHere(cmd.Context(), *reach)
			if err != nil {
				return err
			}
			if *raw {
				return json.NewEncoder(p.Stdout).Encode(seen)
			}
			found = output.Map(seen.Findings, func(f doctor.Finding) checkResult { return checkResult{"this one", f} })
		default:
			client, err := p.Client()
			if err != nil {
				return err
			}
			if found, err = checkAll(cmd.Context(), client, args); err != nil {
				return err
			}
		}
		if flags.Output == "table" && !flags.Full && !cmd.Flags().Changed("fields") {
			return printCheckups(p, flags, found, *all, output.WidthOf(p.Stdout))
		}
		return printCheckups(p, flags, found, *all, 0)
	}
	return cmd
}

// printCheckups prints what isn't good, or all, and fails if something is bad. Unless width
// is 0, lines are wrapped to it.
func printCheckups(p *cli.Program, flags *output.TableFlags, found []checkResult, all bool, width int) error {
	bad := 0
	shown := []checkResult{}
	for _, c := range found {
		if c.Grade == doctor.Bad {
			bad++
		}
		if all || c.Grade != doctor.Good {
			shown = append(shown, c)
		}
	}
	if len(shown) == 0 && flags.Output == "table" {
		_, err := fmt.Fprintf(p.Stdout, "All is well: %d checks passed. To see them: --all\n", len(found))
		return err
	}
	rows := shown
	if width > 0 {
		flags.Fields, flags.Full = []string{"machine", "grade", "about", "is"}, true
		rows = wrapCheckups(shown, width)
	}
	if err := output.PrintList(p.Stdout, flags, checkupColumns, rows, shown); err != nil {
		return err
	}
	if bad > 0 {
		return cli.Failure(api.ExitFailed, "doctor: %d of %d checks failed", bad, len(found))
	}
	return nil
}

// wrapCheckups lays findings out for a terminal: the last column has the finding and below it the
// fix, both wrapped, since a fix that is cut off is of no use.
func wrapCheckups(found []checkResult, width int) []checkResult {
	const widthMin = 20
	machine, about := len("MACHINE"), len("ABOUT")
	for _, c := range found {
		machine, about = max(machine, len(c.Machine)), max(about, len(c.About))
	}
	width = max(width-machine-len("GRADE")-about-3*output.Gap, widthMin)
	var rows []checkResult
	for _, c := range found {
		lines := wrapWords(c.Is, width)
		if c.Fix != "" {
			lines = append(lines, wrapWords("fix: "+c.Fix, width)...)
		}
		for _, line := range lines {
			rows = append(rows, checkResult{c.Machine, doctor.Finding{About: c.About, Grade: c.Grade, Is: line}})
			c.Machine, c.About, c.Grade = " ", " ", " " // an empty cell would be printed as a dash
		}
	}
	return rows
}

// wrapWords breaks a text at blanks into lines of at most width characters. A longer word, such
// as a path, stays whole.
func wrapWords(text string, width int) []string {
	lines := []string{""}
	for _, word := range strings.Fields(text) {
		switch last := &lines[len(lines)-1]; {
		case *last == "":
			*last = word
		case utf8.RuneCountInString(*last+" "+word) <= width:
			*last += " " + word
		default:
			lines = append(lines, word)
		}
	}
	return lines
}

// checkAll asks machines to check themselves, and compares them.
func checkAll(ctx context.Context, client *api.Client, args []string) ([]checkResult, error) {
	list, err := client.Machines(ctx)
	if err != nil {
		return nil, fmt.Errorf("doctor: %w; clusterctl doctor --here checks only this machine", err)
	}
	chosen := list.Machines
	if len(args) > 0 {
		if chosen, err = cli.ChooseMachines(list.Machines, "doctor", args); err != nil {
			return nil, err
		}
	}
	awaitSuspects(ctx, chosen, client.MachinesUncounted)
	found := make([][]checkResult, len(chosen))
	var looking sync.WaitGroup
	slots := make(chan struct{}, checksAtOnce)
	for i, m := range chosen {
		if list.Stale > 0 && m.Member && m.State != api.StateAlive { // no machine can be removed without a quorum
			found[i] = []checkResult{{output.MachineName(m), doctor.Finding{About: "machine", Grade: doctor.Bad, Is: m.State,
				Fix: "bring it back; if most control machines are permanently lost: clusterd recover --help"}}}
			continue
		}
		slots <- struct{}{}
		looking.Go(func() {
			found[i] = checkOne(ctx, client, m, toReach(m, list.Machines))
			<-slots
		})
	}
	looking.Wait()
	return append(slices.Concat(found...), otherVersions(list.Machines)...), ctx.Err()
}

const (
	// checksAtOnce is how many machines check themselves at a time.
	checksAtOnce = 64
	// neighboursMost is how many machines, besides control machines, each tries to reach.
	neighboursMost = 16
)

// toReach are the addresses that a machine tries: those of control machines, which all
// need, and of the machines that follow it in the list. So each machine is tried by some,
// and a cluster ten times as large has ten times as many connections, not a hundred times.
func toReach(m api.Machine, all []api.Machine) []string {
	var addresses []string
	at := slices.IndexFunc(all, func(o api.Machine) bool { return o.ID == m.ID })
	neighbours := 0
	for i := 1; i < len(all); i++ {
		o := &all[(at+i)%len(all)]
		if o.State != "alive" || o.Gate == "" && neighbours == neighboursMost {
			continue
		}
		if o.Gate == "" {
			neighbours++
		}
		for _, address := range []string{o.API, o.Gate} {
			if _, _, err := net.SplitHostPort(address); err == nil {
				addresses = append(addresses, address)
			}
		}
	}
	return addresses
}

// checkOne asks a machine to check itself, and whether it can reach these addresses.
func checkOne(ctx context.Context, client *api.Client, m api.Machine, reach []string) []checkResult {
	report := func(all ...doctor.Finding) []checkResult {
		return output.Map(all, func(f doctor.Finding) checkResult { return checkResult{output.MachineName(m), f} })
	}
	if m.State != "alive" {
		return report(ofUnreached(m, nil)...)
	}
	argv := []string{"clusterctl", "doctor", "--here", "--raw"}
	for _, address := range reach {
		argv = append(argv, "--reach="+address)
	}
	ctx, cancel := context.WithTimeout(ctx, doctor.MeasureMax+10*time.Second)
	defer cancel()
	before := time.Now()
	var (
		out  bytes.Buffer
		exit int
		said string
		seen doctor.Seen
	)
	s, err := client.ExecOn(ctx, m.ID, api.Exec{Argv: argv})
	if err == nil {
		exit, said, err = remote.Capture(ctx, s, nil, &out)
	}
	switch {
	case err != nil:
		return report(ofUnreached(relisted(ctx, client, m), err)...)
	case exit != 0 || json.Unmarshal(out.Bytes(), &seen) != nil:
		said, _, _ = strings.Cut(said, "\n")
		if exit == api.ExitFailed { // the service did not start; a missing clusterctl has another code
			return report(doctor.Finding{About: "machine", Grade: doctor.Bad,
				Is:  "it can't run the checks, so exec and pulls may fail, too: " + said,
				Fix: "run there: clusterctl doctor --here"})
		}
		return report(doctor.Finding{About: "machine", Grade: doctor.Doubt, Is: "its clusterctl can't run the checks: " + said, Fix: "install this version there"})
	}
	return report(append(seen.Findings, doctor.Clocks(seen.Time, before, time.Now()))...)
}

// otherVersions names the machines whose version of clusterd is not that of more than half
// of all, and says which versions there are. It doesn't judge which is newer: a version may
// be the name of a commit.
func otherVersions(machines []api.Machine) []checkResult {
	by := map[string]int{}
	for _, m := range machines {
		by[m.Software]++
	}
	if len(by) == 1 {
		return []checkResult{{"all", doctor.Finding{About: "version", Grade: doctor.Good, Is: "clusterd " + machines[0].Software}}}
	}
	counts := output.Map(slices.Sorted(maps.Keys(by)), func(version string) string { return fmt.Sprintf("%d with %s", by[version], cmp.Or(version, "unknown")) })
	var found []checkResult
	for _, m := range machines {
		if 2*by[m.Software] <= len(machines) {
			is := fmt.Sprintf("clusterd %s; machines: %s", cmp.Or(m.Software, "unknown"), strings.Join(counts, ", "))
			found = append(found, checkResult{output.MachineName(m), doctor.Finding{About: "version", Grade: doctor.Doubt, Is: is, Fix: "bring all machines to one version: clusterctl help upgrade"}})
		}
	}
	return found
}
