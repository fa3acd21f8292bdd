package operators

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/accesscalls"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
)

const (
	// machine add of release 0.5 wrote one file for each user, and spelled a dot in the name as %.
	sudoersDir    = "/etc/sudoers.d"
	sudoersPrefix = "zz-clusterd-"

	// sudoWait is how long all machines together may take to answer, and sudoAtOnce how many are asked at once.
	sudoWait   = 3 * time.Second
	sudoAtOnce = 32
)

// SudoRoutes are the calls that list the sudo rules of clusterctl machine add. The machines are asked
// each time, since the rules are files that root may delete.
func SudoRoutes(e *control.Env, remote *control.Remote) []handler.Route {
	return []handler.Route{
		handler.JSON(accesscalls.LocalSudoRulesCall, func(*handler.Request, api.None) (*accesscalls.SudoRules, error) {
			found, err := sudoRulesIn(sudoersDir)
			return &found, err
		}),
		handler.JSON(accesscalls.SudoRulesCall, func(r *handler.Request, _ api.None) (*accesscalls.SudoRules, error) {
			return askSudoRules(r.Context(), e, remote), nil
		}),
	}
}

func sudoRulesIn(dir string) (accesscalls.SudoRules, error) {
	found := accesscalls.SudoRules{Rules: []accesscalls.SudoRule{}}
	files, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return found, nil
	}
	for _, file := range files {
		user, isOurs := strings.CutPrefix(file.Name(), sudoersPrefix)
		if isOurs && !strings.Contains(user, ".") { // sudo skips a name with a dot
			rule := accesscalls.SudoRule{User: strings.ReplaceAll(user, "%", "."), File: filepath.Join(dir, file.Name())}
			found.Rules = append(found.Rules, rule)
		}
	}
	return found, err
}

// askSudoRules asks all machines but workers, which get no rule.
func askSudoRules(ctx context.Context, e *control.Env, remote *control.Remote) *accesscalls.SudoRules {
	ctx, cancel := context.WithTimeout(ctx, sudoWait)
	defer cancel()
	p := e.Cached()
	var machines []registry.MachineID
	for m := range registry.Under[registry.MachineID](p.View, registry.MachinesPrefix) {
		if !p.Machine(m).Record.IsWorker() {
			machines = append(machines, m)
		}
	}
	answers := make([]accesscalls.SudoRules, len(machines))
	errs := make([]error, len(machines))
	turns := make(chan struct{}, sudoAtOnce)
	var asking sync.WaitGroup
	for i, m := range machines {
		turns <- struct{}{}
		asking.Go(func() {
			defer func() { <-turns }()
			if m == e.Machine {
				answers[i], errs[i] = sudoRulesIn(sudoersDir)
			} else {
				answers[i], errs[i] = sudoRulesOf(ctx, remote, p, m)
			}
		})
	}
	asking.Wait()
	all := &accesscalls.SudoRules{Rules: []accesscalls.SudoRule{}}
	for i, m := range machines {
		if errs[i] != nil {
			all.Unknown = append(all.Unknown, p.Called(m))
		}
		for _, rule := range answers[i].Rules {
			rule.Machine = p.Called(m)
			all.Rules = append(all.Rules, rule)
		}
	}
	return all
}

func sudoRulesOf(
	ctx context.Context, remote *control.Remote, p *status.Snapshot, m registry.MachineID,
) (accesscalls.SudoRules, error) {
	client, err := remote.Peer(p, m)
	if err != nil {
		return accesscalls.SudoRules{}, err
	}
	return rpc.Do(ctx, client, accesscalls.LocalSudoRulesCall, api.None{})
}
