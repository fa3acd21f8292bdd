package inspect

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit/lib/backoff"
	"github.com/clusterd/clusterd/unit/lib/escape"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

const (
	topEach = 2 * time.Second // how often the screen is written again
	topOnce = time.Second     // how long a single measurement takes
)

// used is what a unit uses on a machine, or with no unit all that is there.
type used struct {
	Unit     string  `json:"unit,omitempty"`
	Machine  string  `json:"machine"`
	CPU      float64 `json:"cpuPercent"` // of one processor
	Memory   uint64  `json:"memoryBytes"`
	Total    uint64  `json:"memoryTotalBytes,omitempty"` // of a machine
	CPUs     int     `json:"cpus,omitempty"`             // likewise
	Tasks    int     `json:"tasks,omitempty"`
	Restarts uint32  `json:"restarts"`
}

func usedColumns(bool) []output.Column[used] {
	return []output.Column[used]{
		{Name: "unit", Cell: func(u used) string { return u.Unit }},
		{Name: "machine", Cell: func(u used) string { return u.Machine }},
		{Name: "cpu", Cell: func(u used) string { return fmt.Sprintf("%.1f%%", u.CPU) }},
		{Name: "memory", Cell: func(u used) string { return phrase.Size(u.Memory) }},
		{Name: "tasks", Cell: func(u used) string { return strconv.Itoa(u.Tasks) }},
		{Name: "restarts", Cell: func(u used) string { return strconv.FormatUint(uint64(u.Restarts), 10) }},
	}
}

func machineUseColumns(bool) []output.Column[used] {
	return []output.Column[used]{
		{Name: "machine", Cell: func(u used) string { return u.Machine }},
		{Name: "cpu", Cell: func(u used) string { return fmt.Sprintf("%.1f%% of %d", u.CPU, u.CPUs*100) }},
		{Name: "memory", Cell: func(u used) string { return phrase.Size(u.Memory) + " of " + phrase.Size(u.Total) }},
	}
}

// NewTop builds the command top.
func NewTop(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:        "top [PATTERN...]",
		SuggestFor: []string{"stats"},
		Short:      "Show what units and machines use: CPU, memory, restarts",
		Long: `Show how much CPU and memory units and machines use. On a terminal the screen is updated
every 2 seconds until you press Ctrl-C. Elsewhere, and with --once, it is a list of the
units. 100% of CPU is one processor. RESTARTS is how often systemd restarted the unit since
it was started.

With --since it lists the mean and the peak of each unit over that time, on each machine
where it ran. Machines keep a day of samples, until their clusterd restarts.`,
		Example: "  clusterctl top\n  clusterctl top --once --sort memory 'web@*'\n  clusterctl top --since 1h",
	}
	flags := output.AddTableFlags(cmd, usedColumns, "unit", "machine", "cpu", "memory", "tasks", "restarts")
	once := cmd.Flags().Bool("once", false, "print one list and exit")
	since := cmd.Flags().String("since", "", "list the mean and the peak over this time, such as 1h; at most 24h")
	by := cmd.Flags().String("sort", "cpu", "sort by cpu, memory, tasks, restarts, unit or machine")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if _, ok := usedOrders[*by]; !ok {
			return cli.UsageError("top: --sort %s: write cpu, memory, tasks, restarts, unit or machine", *by)
		}
		globs, err := cli.NameGlobs(args)
		if err != nil {
			return fmt.Errorf("top: %w", err)
		}
		if cmd.Flags().Changed("since") {
			return printPast(cmd, p, flags, globs, *since, *by)
		}
		client, err := p.Client()
		if err != nil {
			return err
		}
		if len(args) > 0 {
			if _, err := cli.ResolveUnits(cmd.Context(), client, "top", args); err != nil {
				return err
			}
		}
		t := &sampler{client: client, globs: globs, by: *by}
		if err := t.measure(cmd.Context(), 0); err != nil {
			return err
		}
		if output.IsTerminal(p.Stdout) && !*once && flags.Output == "table" {
			return watchTop(cmd.Context(), p, t, flags)
		}
		if err := t.measure(cmd.Context(), topOnce); err != nil {
			return err
		}
		for _, silent := range t.silent {
			p.Note("clusterctl: note: %s", silent)
		}
		return output.PrintList(p.Stdout, flags, usedColumns, t.units, map[string]any{"units": t.units, "machines": t.machines})
	}
	return cmd
}

// watchTop writes the screen again and again.
func watchTop(ctx context.Context, p *cli.Program, t *sampler, flags *output.TableFlags) error {
	fmt.Fprint(p.Stdout, escape.Own("\x1b[?1049h\x1b[?25l")) // another screen, without a cursor
	defer fmt.Fprint(p.Stdout, escape.Own("\x1b[?25h\x1b[?1049l"))
	for pauseFor := topOnce; ; pauseFor = topEach {
		err := t.measure(ctx, pauseFor)
		if ctx.Err() != nil {
			return nil // the normal way to quit
		}
		var text bytes.Buffer
		if err != nil {
			fmt.Fprintf(&text, "%v\n", err)
		} else {
			machines := &output.TableFlags{Output: "table", Fields: []string{"machine", "cpu", "memory"}}
			if err := output.PrintList(&text, machines, machineUseColumns, t.machines, nil); err != nil {
				return err
			}
			for _, silent := range t.silent {
				fmt.Fprintln(&text, silent)
			}
			fmt.Fprintln(&text)
			if err := output.PrintList(&text, flags, usedColumns, t.units, nil); err != nil {
				return err
			}
		}
		fmt.Fprint(p.Stdout, escape.Own("\x1b[H")+screenful(text.String())+escape.Own("\x1b[J"))
	}
}

// screenful cuts a text so that the terminal need not scroll.
func screenful(text string) string {
	width, height, err := term.GetSize(int(os.Stdout.Fd()))
	if err != nil || width < 20 || height < 4 {
		width, height = 80, 24
	}
	lines := strings.Split(strings.TrimRight(text, "\n"), "\n")
	lines = output.Map(output.FitRows(lines, height), func(line string) string { return output.CutTo(line, width) + escape.Own("\x1b[K") })
	return strings.Join(lines, "\r\n")
}

// sampler is what was used between the last two answers.
type sampler struct {
	client *api.Client
	globs  []string
	by     string
	before map[registry.MachineID]api.Usage

	units, machines []used
	silent          []string
}

// measure asks again after a while.
func (t *sampler) measure(ctx context.Context, after time.Duration) error {
	backoff.Sleep(ctx, after)
	answers, err := t.client.Usage(ctx)
	if err != nil {
		return fmt.Errorf("top: %w", err)
	}
	t.units, t.machines, t.silent = []used{}, []used{}, nil
	last := t.before
	t.before = map[registry.MachineID]api.Usage{}
	for _, now := range answers {
		if now.Error != "" {
			t.silent = append(t.silent, fmt.Sprintf("machine %s: %s", api.NameOfMachine(now.Machine, now.Hostname), now.Error))
			continue
		}
		t.before[now.Machine] = now
		machine, units := usedSince(last[now.Machine], now)
		t.machines = append(t.machines, machine)
		t.units = append(t.units, slices.DeleteFunc(units, func(u used) bool {
			return len(t.globs) > 0 && !slices.ContainsFunc(t.globs, func(glob string) bool {
				fits, _ := path.Match(glob, u.Unit)
				return fits
			})
		})...)
	}
	slices.SortStableFunc(t.units, usedOrders[t.by])
	slices.SortFunc(t.machines, usedOrders["machine"])
	return nil
}

// usedSince is what a machine and its units used between two answers of it.
func usedSince(before, now api.Usage) (machine used, units []used) {
	name := api.NameOfMachine(now.Machine, now.Hostname)
	percent := func(from, to time.Duration) float64 {
		if took := now.Uptime - before.Uptime; took > 0 && to > from && before.Uptime > 0 {
			return 100 * float64(to-from) / float64(took)
		}
		return 0
	}
	machine = used{Machine: name, CPU: percent(before.CPU, now.CPU), CPUs: now.CPUs, Memory: now.Memory, Total: now.MemoryTotal}
	for _, u := range now.Units {
		from := u.CPU // a unit that is new has used nothing yet
		for _, old := range before.Units {
			if old.Unit == u.Unit {
				from = old.CPU
			}
		}
		units = append(units, used{Unit: string(u.Unit), Machine: name, CPU: percent(from, u.CPU), Memory: u.Memory, Tasks: u.Tasks, Restarts: u.Restarts})
	}
	return machine, units
}

// usedOrders are the ways to sort.
var usedOrders = map[string]func(a, b used) int{
	"cpu":      func(a, b used) int { return cmp.Compare(b.CPU, a.CPU) },
	"memory":   func(a, b used) int { return cmp.Compare(b.Memory, a.Memory) },
	"tasks":    func(a, b used) int { return cmp.Compare(b.Tasks, a.Tasks) },
	"restarts": func(a, b used) int { return cmp.Compare(b.Restarts, a.Restarts) },
	"unit":     func(a, b used) int { return cmp.Compare(a.Unit, b.Unit) },
	"machine":  func(a, b used) int { return cmp.Compare(a.Machine, b.Machine) },
}
