package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/backupcalls"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/server/secrets"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/volume/setbackup"
)

const (
	// repositoryWait is below the time for which clients wait for an answer. restic's cache lets a second
	// attempt go on where the first one ended.
	repositoryWait = backupcalls.ListMax + 2*time.Second
	// defaultSecret is that of a unit without BackupSecret=.
	defaultSecret = "backup"
)

// Lister lists backups, whether or not their volumes have a primary.
type Lister struct {
	Remote    *control.Remote
	Authority *pki.Authority // opens the secrets
}

// ListQuery names a repository, and says which machines may reach it.
type ListQuery struct {
	Secret  string
	Dataset status.Dataset     // its members are asked before the control machines; may be zero
	Machine registry.MachineID // the only one to ask; may be empty
}

// Routes are the calls that list backups. replicator is this machine's service; nil: it has none.
func (l Lister) Routes(e *control.Env, replicator *api.Client) []handler.Route {
	complete := func(r *handler.Request, in setbackup.Question) (*setbackup.CompleteBackups, error) {
		p, d, err := findHeld(r, e, in.Volume)
		if err != nil {
			return nil, err
		}
		return l.completeBackups(r.Context(), p, d, in.Volume)
	}
	return []handler.Route{
		handler.JSON(setbackup.CompleteCall, complete),
		handler.JSON(backupcalls.ListCall, func(r *handler.Request, _ api.None) (*backupcalls.List, error) {
			p, err := e.Recent(r.Context())
			if err != nil {
				return nil, err
			}
			return l.answer(r, p)
		}),
		handler.JSON(backupcalls.LocalListCall,
			func(r *handler.Request, in backupcalls.Repository) (*backupcalls.List, error) {
				if replicator == nil {
					return nil, control.RunsNothing()
				}
				list, err := rpc.Do(r.Context(), replicator, backupcalls.LocalListCall, in)
				return &list, err
			}),
	}
}

// List returns the backups of all volumes in a repository, the oldest first, from the first machine
// that can read it.
func (l Lister) List(ctx context.Context, p *status.Snapshot, q ListQuery) ([]backupcalls.Backup, error) {
	value, err := secrets.Current(p, l.Authority, q.Secret)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, repositoryWait)
	defer cancel()
	var causes []string
	for _, m := range q.machines(p) {
		all, err := l.listOn(ctx, p, m, value)
		if err == nil {
			for i := range all {
				all[i].Secret = q.Secret
			}
			return all, nil
		}
		if ctx.Err() != nil {
			causes = append(causes, fmt.Sprintf("machine %s: no answer in %v; check its address, and try again", p.Called(m), repositoryWait))
			break
		}
		causes = append(causes, control.MachineError(p, m, err).Error())
	}
	return nil, api.Conflict("read the repository of the secret %s: %s", q.Secret, cmp.Or(strings.Join(causes, "; "), "no machine to ask is alive"))
}

func (l Lister) listOn(ctx context.Context, p *status.Snapshot, m registry.MachineID, secret []byte) ([]backupcalls.Backup, error) {
	client, err := l.Remote.Peer(p, m)
	if err != nil {
		return nil, err
	}
	list, err := rpc.Do(ctx, client, backupcalls.LocalListCall, backupcalls.Repository{Secret: secret})
	return list.Backups, err
}

// machines are those to ask, in order. Unless one is named, they all have the data or can open the
// secret anyway.
func (q ListQuery) machines(p *status.Snapshot) (all []registry.MachineID) {
	add := func(m registry.MachineID) {
		if m != "" && p.Machine(m).Reachable() && !slices.Contains(all, m) {
			all = append(all, m)
		}
	}
	if q.Machine != "" {
		add(q.Machine)
		return all
	}
	for _, id := range q.Dataset.Members() {
		add(registry.MachineID(id))
	}
	for m := range registry.Under[registry.MachineID](p.View, registry.MachinesPrefix) {
		if p.Machine(m).Record.GetGate() != "" {
			add(m)
		}
	}
	return all
}

// queriesFor returns where to look for the backups of a volume, or of all if it is empty. Each primary
// is asked, because a directory may be another one on each machine.
func queriesFor(datasets map[string]status.Dataset, volume, secret string) (all []ListQuery) {
	if d := datasets[volume]; d.GetBackup() != nil {
		return []ListQuery{{Secret: cmp.Or(secret, d.Backup.For(volume).Secret), Dataset: d}}
	}
	for _, name := range slices.Sorted(maps.Keys(datasets)) {
		d := datasets[name]
		own := d.Backup.For(name).GetSecret()
		wanted := own != "" && cmp.Or(secret, own) == own
		same := func(q ListQuery) bool { return q.Secret == own && q.Dataset.Primary == d.Primary }
		if wanted && !slices.ContainsFunc(all, same) {
			all = append(all, ListQuery{Secret: own, Dataset: d})
		}
	}
	if len(all) == 0 {
		return []ListQuery{{Secret: cmp.Or(secret, defaultSecret)}}
	}
	return all
}

func (l Lister) answer(r *handler.Request, p *status.Snapshot) (*backupcalls.List, error) {
	asked := r.URL.Query()
	if strings.HasPrefix(asked.Get("secret"), registry.LoginSecretPrefix) { // only admins may pass those on
		return nil, api.BadRequest("the secret %s is a login for images; name one that describes a repository", asked.Get("secret"))
	}
	queries := queriesFor(status.Datasets(p.View), asked.Get("volume"), asked.Get("secret"))
	if name := asked.Get("machine"); name != "" {
		m, err := p.Find(name)
		if err != nil {
			return nil, err
		}
		bySecret := map[string]ListQuery{}
		for _, q := range queries {
			bySecret[q.Secret] = ListQuery{Secret: q.Secret, Machine: m}
		}
		queries = slices.SortedFunc(maps.Values(bySecret), func(a, b ListQuery) int { return cmp.Compare(a.Secret, b.Secret) })
	}
	found, errs := make([][]backupcalls.Backup, len(queries)), make([]error, len(queries))
	var asking sync.WaitGroup
	for i, q := range queries {
		asking.Go(func() { found[i], errs[i] = l.List(r.Context(), p, q) })
	}
	asking.Wait()
	if !slices.Contains(errs, nil) {
		return nil, errors.Join(errs...)
	}
	list := &backupcalls.List{Backups: mergeBackups(found, asked.Get("volume"))}
	for _, err := range errs {
		if err != nil {
			list.Missing = append(list.Missing, err.Error())
		}
	}
	return list, nil
}

// mergeBackups returns each backup once, by volume. If volume is not empty, others are left out.
func mergeBackups(found [][]backupcalls.Backup, volume string) []backupcalls.Backup {
	all, seen := []backupcalls.Backup{}, map[string]bool{}
	for _, b := range slices.Concat(found...) {
		if !seen[b.ID] && cmp.Or(volume, b.Volume) == b.Volume {
			all, seen[b.ID] = append(all, b), true
		}
	}
	slices.SortStableFunc(all, func(a, b backupcalls.Backup) int { return cmp.Compare(a.Volume, b.Volume) })
	return all
}
