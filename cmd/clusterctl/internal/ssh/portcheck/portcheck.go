package portcheck

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"github.com/clusterd/clusterd/agent/network/firewall"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/ssh/sshhost"
)

// Machine is one end of a path. Paths with the same end share the pointer.
type Machine struct {
	Name string
	// Run returns the output of a script that runs there as root.
	Run func(ctx context.Context, script string) (string, error)
}

// OverSSH is a machine on which the user is logged in.
func OverSSH(name string, shell sshhost.Runner) *Machine {
	run := func(ctx context.Context, script string) (string, error) { return shell.Run(ctx, script, nil) }
	return &Machine{Name: name, Run: run}
}

// Path is a TCP connection that one machine must be able to make to another.
type Path struct {
	From, To *Machine
	Address  netip.AddrPort // of To
	// Listens says that the port is known to have a listener, so that a refusal comes from a firewall.
	// Otherwise a refusal is an answer, and a path can be tried before anything listens.
	Listens bool
}

// ClosedError lists the closed paths, and how to open them.
type ClosedError struct{ lines []string }

func (e *ClosedError) Error() string { return strings.Join(e.lines, "\n") }

// Try returns a [*ClosedError] if any path is closed. Its commands open the given ports.
func Try(ctx context.Context, paths []Path, ports []firewall.Port) error {
	const machinesMax = 10 // at a time
	sources := groupBy(paths, func(p Path) *Machine { return p.From })
	closed := make([][]Path, len(sources))
	errs := make([]error, len(sources))
	slots := make(chan struct{}, machinesMax)
	var trying sync.WaitGroup
	for i, own := range sources {
		slots <- struct{}{}
		trying.Go(func() {
			closed[i], errs[i] = tryFromOne(ctx, own)
			<-slots
		})
	}
	trying.Wait()
	all := slices.Concat(closed...)
	if err := errors.Join(errs...); err != nil || len(all) == 0 {
		return err
	}
	return explain(ctx, all, ports)
}

// groupBy keeps the order in which the machines first appear.
func groupBy(paths []Path, end func(Path) *Machine) (groups [][]Path) {
	index := map[*Machine]int{}
	for _, p := range paths {
		i, isKnown := index[end(p)]
		if !isKnown {
			i = len(groups)
			index[end(p)] = i
			groups = append(groups, nil)
		}
		groups[i] = append(groups[i], p)
	}
	return groups
}

// tryFromOne tries paths that begin at the same machine.
func tryFromOne(ctx context.Context, paths []Path) (closed []Path, _ error) {
	const pathsMax = 100 // at a time; each takes three processes
	from := paths[0].From
	for some := range slices.Chunk(paths, pathsMax) {
		out, err := from.Run(ctx, script(some))
		if err != nil {
			return nil, fmt.Errorf("try the paths from %s: %w", from.Name, err)
		}
		silent := strings.Fields(out)
		for _, p := range some {
			if slices.Contains(silent, p.Address.String()) {
				closed = append(closed, p)
			}
		}
	}
	return closed, nil
}

// script prints the addresses at which a connection gets no answer in some seconds.
func script(paths []Path) string {
	text := `try() {
	said=$(LC_ALL=C timeout 8 bash -c ': </dev/tcp/$0/$1' "$1" "$2" 2>&1) ||
		case $4$said in false*refused*) ;; *) echo "$3" ;; esac
}
`
	for _, p := range paths {
		host := sshhost.Quote(p.Address.Addr().String())
		text += fmt.Sprintf("try %s %d %s %t &\n", host, p.Address.Port(), sshhost.Quote(p.Address.String()), p.Listens)
	}
	return text + "wait"
}

func explain(ctx context.Context, closed []Path, ports []firewall.Port) *ClosedError {
	var lines, names []string
	for _, own := range groupBy(closed, func(p Path) *Machine { return p.From }) {
		line := own[0].From.Name + " gets no answer from"
		for _, p := range own {
			line += " " + p.Address.String()
		}
		lines = append(lines, line)
	}
	for _, port := range ports {
		names = append(names, port.String())
	}
	lines = append(lines, "open "+strings.Join(names, " ")+" between the machines, in your provider's firewall and in their own")
	for _, own := range groupBy(closed, func(p Path) *Machine { return p.To }) {
		first := own[0]
		if command := first.To.filters(ctx, first.Address).OpenPorts(ports); command != "" {
			lines = append(lines, "on "+first.To.Name+": "+command)
		}
	}
	return &ClosedError{lines}
}
