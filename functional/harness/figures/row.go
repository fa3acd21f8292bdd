package figures

import (
	"fmt"
	"slices"
	"strings"
)

// Row is a quantity of which less is better.
type Row struct {
	// Name is TRIAL/QUANTITY. One trial measures all of its rows.
	Name        string
	Title, Unit string
	// Peer is the product for this row's ratio; empty if only releases are compared.
	Peer Product
	// Goal is the highest wanted ratio to Peer; 0 is none.
	Goal float64
	// Floor marks a row that measures systemd alone, so that no build can be worse in it.
	Floor bool
}

// Trial names the trial that measures r.
func (r Row) Trial() string {
	trial, _, _ := strings.Cut(r.Name, "/")
	return trial
}

// Rows returns all rows, in the order of the tables.
func Rows() []Row {
	return []Row{
		{Name: "update-all/run", Title: "update of five services, until all run", Unit: "s", Peer: Swarm, Goal: 0.85},
		{Name: "update-all/complete", Title: "update of five services, until complete", Unit: "s", Peer: Swarm, Goal: 1},
		{Name: "update-replicas/run", Title: "update of three replicas, until all run", Unit: "s", Peer: Swarm, Goal: 0.75},
		{Name: "update-replicas/complete", Title: "update of three replicas, until complete", Unit: "s", Peer: Swarm, Goal: 0.95},
		{Name: "update-one/run", Title: "update of one service, until it runs", Unit: "s", Peer: Compose, Goal: 0.6},
		{Name: "update-one/complete", Title: "update of one service, until complete", Unit: "s", Peer: Compose},
		{Name: "deploy/run", Title: "first deployment, until all run", Unit: "s", Peer: Swarm, Goal: 0.85},
		{Name: "deploy/complete", Title: "first deployment, until complete", Unit: "s", Peer: Swarm},
		{Name: "100/run", Title: "100 containers run", Unit: "s", Peer: Swarm, Goal: 0.22},
		{Name: "100/memory", Title: "memory with 100 containers", Unit: "MiB", Peer: Swarm, Goal: 0.17}, // the ratio of release 0.3
		{Name: "300/run", Title: "300 containers run", Unit: "s", Peer: Swarm},
		{Name: "300/end", Title: "300 containers end", Unit: "s", Peer: Swarm, Goal: 0.8},
		{Name: "rest/cpu", Title: "CPU at rest, of one core", Unit: "%", Peer: Swarm, Goal: 1.5},
		{Name: "rest/rss", Title: "RSS of a control machine, no units", Unit: "MiB"},
		{Name: "cut-follower/run", Title: "failover after a follower's power cut", Unit: "s", Peer: Swarm},
		{Name: "cut-leader/run", Title: "failover after the leader's power cut", Unit: "s"},
		{Name: "version/return", Title: "clusterctl version", Unit: "ms"},
		{Name: "start/active", Title: "a new file, until the unit is active", Unit: "ms"},
		{Name: "start/return", Title: "a new file, until start returns", Unit: "ms"},
		{Name: "start/systemctl", Title: "a new file, by systemctl", Unit: "ms", Floor: true},
		{Name: "start-ready/active", Title: "with readiness, until the unit is active", Unit: "ms"},
		{Name: "start-ready/return", Title: "with readiness, until start returns", Unit: "ms"},
		{Name: "start-ready/systemctl", Title: "with readiness, by systemctl", Unit: "ms", Floor: true},
		{Name: "1000/start", Title: "1,000 units start", Unit: "s"},
		{Name: "1000/systemctl", Title: "1,000 units start by systemctl", Unit: "s", Floor: true},
		{Name: "1000/rss", Title: "RSS of a control machine, 1,000 units", Unit: "MiB"},
		{Name: "1000/cpu", Title: "CPU of a control machine at rest, 1,000 units", Unit: "%"},
		{Name: "1000/list", Title: "1,000 units are listed", Unit: "ms"},
		{Name: "1000/destroy", Title: "1,000 units are destroyed", Unit: "s"},
	}
}

// PeerRows returns the rows that have a peer.
func PeerRows() []Row {
	return slices.DeleteFunc(Rows(), func(r Row) bool { return r.Peer == "" })
}

// SelectRows reads a list of rows and trials. An empty list selects defaults.
func SelectRows(list string, defaults []Row) ([]Row, error) {
	names := splitList(list)
	if len(names) == 0 {
		return defaults, nil
	}
	var selected []Row
	var rows, trials []string
	for _, r := range Rows() {
		rows, trials = append(rows, r.Name), append(trials, r.Trial())
		if slices.Contains(names, r.Name) || slices.Contains(names, r.Trial()) {
			selected = append(selected, r)
		}
	}
	for _, name := range names {
		if !slices.Contains(rows, name) && !slices.Contains(trials, name) {
			return nil, fmt.Errorf("select row %q: there is none; name one of %v, or its part before the slash", name, rows)
		}
	}
	return selected, nil
}

func splitList(list string) []string { return strings.Fields(strings.ReplaceAll(list, ",", " ")) }
