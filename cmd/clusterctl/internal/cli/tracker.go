package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/contexts"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/machinecalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
)

// learnWait is the longest that a command's end waits for the list of control machines.
const learnWait = 2 * time.Second

// tracker keeps the memory of a cluster up to date while a command runs.
type tracker struct {
	p        *Program
	context  contexts.Context
	isStored bool   // otherwise the memory ends with the command
	first    string // the endpoint that is tried first

	warnOfOther sync.Once

	mu          sync.Mutex
	memory      contexts.Memory
	hasAnswered bool
	hasWarned   bool
}

func (p *Program) newTracker(c contexts.Context, isStored bool) *tracker {
	t := &tracker{p: p, context: c, isStored: isStored, memory: contexts.Memory{Reached: map[string]registry.MachineID{}}}
	if isStored {
		t.memory = p.Contexts().Recall(c).Prefer(p.knownControl)
	}
	return t
}

// followsFile reports whether a hand-written file means whichever cluster its ssh endpoints have.
// Over https, the file's CA names the cluster.
func (t *tracker) followsFile() bool {
	return t.isStored && t.context.Cluster == "" && slices.ContainsFunc(t.context.Endpoints, isSSH)
}

// pins returns the cluster that all endpoints must belong to, or else that of each learned one.
func (t *tracker) pins(order []string) (all string, learned map[string]string) {
	if !t.followsFile() {
		return t.memory.Cluster, nil
	}
	learned = map[string]string{}
	for _, endpoint := range order {
		if !slices.Contains(t.context.Endpoints, endpoint) {
			learned[endpoint] = t.memory.Cluster
		}
	}
	return "", learned
}

// answered saves the endpoint at once, since a command that follows a journal may be killed.
func (t *tracker) answered(endpoint string, server api.Version) {
	t.mu.Lock()
	defer t.mu.Unlock()
	m := &t.memory
	isOther := server.Cluster != "" && m.Cluster != "" && m.Cluster != server.Cluster
	if isOther && t.followsFile() && slices.Contains(t.context.Endpoints, endpoint) {
		t.p.Warn(endpoint + " is in another cluster now, which is used since the configuration names this endpoint")
		*m = contexts.Memory{Reached: map[string]registry.MachineID{}}
	}
	isOurs := server.Cluster != "" && (m.Cluster == "" || m.Cluster == server.Cluster)
	if !isOurs {
		return
	}
	t.hasAnswered = true
	m.IsDetour = m.IsDetour || endpoint != t.first
	if m.Last != endpoint || m.Reached[endpoint] != server.Machine {
		m.Cluster, m.Last, m.Reached[endpoint] = server.Cluster, endpoint, server.Machine
		t.save()
	}
}

// storeAs makes the memory that of a context which was just saved, if it is of the same cluster.
func (t *tracker) storeAs(name string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if c, err := t.p.Contexts().Get(name); err == nil && c.Cluster == t.memory.Cluster {
		t.context, t.isStored = c, true
		t.save()
	}
}

// save never fails the command. It warns only when the next command will wait again.
func (t *tracker) save() {
	if !t.isStored {
		return
	}
	err := t.p.Contexts().Remember(t.context, t.memory)
	matters := t.memory.Last != t.first || t.p.Debug
	if err != nil && matters && !t.hasWarned {
		t.hasWarned = true
		t.p.Warn(fmt.Sprintf("remember that %s answers: %v; set XDG_STATE_HOME to a directory that you can write", t.memory.Last, err))
	}
}

// learn asks for the control machines. After a failure the known ones stay, and the next command asks again.
func (t *tracker) learn(client *api.Client) {
	t.mu.Lock()
	isWanted := t.isStored && t.hasAnswered
	t.mu.Unlock()
	if !isWanted {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), learnWait)
	defer cancel()
	list, err := rpc.Do(ctx, client, machinecalls.ListLoginsCall, api.None{})
	machines := machinecalls.LoginCandidates(list.Machines)
	if err != nil || len(machines) == 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.memory = t.context.Learn(t.memory, machines)
	t.save()
}

func (t *tracker) loginsOf(machines []machinecalls.MachineLogin) map[registry.MachineID][]machinecalls.Login {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := map[registry.MachineID][]machinecalls.Login{}
	memory := t.context.Learn(t.memory, machines)
	for _, m := range machines {
		all[m.ID] = t.context.LoginsOf(m, memory)
	}
	return all
}

// asked warns once of a machine that is in another cluster now, also if another machine answers.
func (t *tracker) asked(request string, took time.Duration, err error) {
	if t.p.Debug {
		t.p.noteRequest(request, took, err)
	}
	other, is := errors.AsType[*api.OtherClusterError](err)
	if !is {
		return
	}
	fix := "clusterctl context add NAME --endpoint '" + other.Endpoint + "'"
	if t.context.Cluster == "" {
		fix = "clusterctl context forget"
	}
	t.warnOfOther.Do(func() {
		t.p.Warn(other.Endpoint + " is in another cluster now, and is skipped; if the new cluster is meant: " + fix)
	})
}
